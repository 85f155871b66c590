//! Requests to a test host in HTTP/1.0, where a body has no chunks and ends with its connection.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use crate::call::Metadata;
use crate::http::{HttpRequest, HttpResponse};

/// A test that waits for a message that never comes fails after this time.
const WAIT_MAX: Duration = Duration::from_secs(120);

pub fn fetch(host_url: &str, request: &HttpRequest) -> io::Result<HttpResponse> {
    let mut stream = send(host_url, request)?;
    let mut response = read_head(&mut stream)?;
    match stream.read_to_end(&mut response.body) {
        // A host that has not read all of the request resets the connection after its response.
        Err(error) if error.kind() != io::ErrorKind::ConnectionReset => Err(error),
        _ => Ok(response),
    }
}

pub fn send(host_url: &str, request: &HttpRequest) -> io::Result<BufReader<TcpStream>> {
    let HttpRequest { method, url, headers, body, timeout } = request;
    let address = host_url.trim_start_matches("http://");
    let mut head =
        format!("{method} {url} HTTP/1.0\r\nhost: {address}\r\ncontent-length: {}\r\n", body.len());
    for (name, value) in headers.iter() {
        if name.contains(char::is_control) || value.contains(char::is_control) {
            return Err(io::Error::other(format!("the metadata {name:?} has a control character")));
        }
        head.push_str(&format!("{name}: {value}\r\n"));
    }
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(timeout.or(Some(WAIT_MAX)))?;
    // A host that refuses a request need not read all of it, and its response says why.
    let _ = stream.write_all(&[head.as_bytes(), b"\r\n", body].concat());
    Ok(BufReader::new(stream))
}

/// The response without its body.
pub fn read_head(stream: &mut BufReader<TcpStream>) -> io::Result<HttpResponse> {
    let lines = stream.lines().take_while(|line| !line.as_ref().is_ok_and(String::is_empty));
    let lines = lines.collect::<io::Result<Vec<_>>>()?;
    let status = lines.first().and_then(|line| line.split(' ').nth(1)?.parse().ok());
    Ok(HttpResponse {
        status: status.ok_or_else(|| io::Error::other("the response has no status"))?,
        headers: Metadata::new(lines.iter().filter_map(|line| field(line)).collect()),
        body: Vec::new(),
    })
}

pub fn field(line: &str) -> Option<(String, String)> {
    let (name, value) = line.split_once(':')?;
    Some((name.to_ascii_lowercase(), value.trim().to_owned()))
}
