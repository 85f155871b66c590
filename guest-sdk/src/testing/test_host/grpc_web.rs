//! Calls of a test host. In gRPC-Web, single and streamed messages look alike.

use std::collections::HashMap;
use std::io::{self, BufReader, Read};
use std::net::TcpStream;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use prost::Message;

use super::plain_http::{self, field};
use super::process::percent_decoded;
use crate::http::HttpRequest;
use crate::message::EncodedMessage;
use crate::rejection::{Code, Rejection};

const TRAILERS: u8 = 0x80;

/// `google.rpc.Status`
#[derive(Clone, PartialEq, Message)]
struct Status {
    #[prost(message, repeated, tag = "3")]
    details: Vec<prost_types::Any>,
}

pub struct Exchange {
    response: BufReader<TcpStream>,
    /// Headers and trailers. None until the head is read.
    fields: Option<HashMap<String, String>>,
    has_ended: bool,
}

impl Exchange {
    pub fn send(
        url: &str,
        path: &str,
        headers: &[(&str, String)],
        payloads: &[Vec<u8>],
    ) -> io::Result<Self> {
        let mut body = Vec::new();
        for payload in payloads {
            body.push(0);
            body.extend(u32::try_from(payload.len()).map_err(io::Error::other)?.to_be_bytes());
            body.extend(payload);
        }
        let mut request =
            HttpRequest::post(path, body).header("content-type", "application/grpc-web+proto");
        headers.iter().for_each(|(name, value)| request.headers.push(name, value));
        Ok(Self { response: plain_http::send(url, &request)?, fields: None, has_ended: false })
    }

    /// None after the last one.
    pub fn next_reply(&mut self) -> io::Result<Option<Result<Vec<u8>, Rejection>>> {
        if self.has_ended {
            return Ok(None);
        }
        let fields = match &mut self.fields {
            Some(fields) => fields,
            None => self.fields.insert(read_head(&mut self.response)?),
        };
        while !fields.contains_key("grpc-status") {
            let mut head = [0; 5];
            self.response.read_exact(&mut head)?;
            let [flags, length @ ..] = head;
            let mut data = vec![0; u32::from_be_bytes(length) as usize];
            self.response.read_exact(&mut data)?;
            if flags & TRAILERS == 0 {
                return Ok(Some(Ok(data)));
            }
            fields.extend(String::from_utf8_lossy(&data).lines().filter_map(field));
        }
        self.has_ended = true;
        Ok(rejection(fields).map(Err))
    }
}

fn read_head(response: &mut BufReader<TcpStream>) -> io::Result<HashMap<String, String>> {
    let head = plain_http::read_head(response)?;
    match head.headers.get("content-type").is_some_and(|kind| kind.starts_with("application/grpc"))
    {
        true => Ok(head.headers.iter().map(|(name, value)| (name.into(), value.into())).collect()),
        false => Err(io::Error::other(format!("the response is no gRPC: {head:?}"))),
    }
}

fn rejection(fields: &HashMap<String, String>) -> Option<Rejection> {
    let text = |name| fields.get(name).map_or("", String::as_str);
    let code = text("grpc-status").parse().ok().filter(|code| *code != 0)?;
    let status = STANDARD_NO_PAD.decode(text("grpc-status-details-bin").trim_end_matches('='));
    let details = Status::decode(&*status.unwrap_or_default()).unwrap_or_default().details;
    let details = details.into_iter().map(|any| EncodedMessage {
        type_name: any.type_url.rsplit('/').next().unwrap_or_default().to_owned(),
        data: any.value,
    });
    let message = percent_decoded(text("grpc-message"));
    Some(Rejection { code: Code::from_number(code), message, details: details.collect() })
}
