//! Gets a small document from a web server.

use std::sync::Arc;

use bytes::Bytes;
use http::{Request, StatusCode, Uri, header};
use http_body_util::{BodyExt, Empty, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;

use stead_common::{limits, tls};

/// Errors are half a sentence.
pub(super) async fn get(url: &Uri) -> Result<Bytes, String> {
    let fetched = tokio::time::timeout(limits::TOKEN_KEYS_FETCH_MAX, fetch(url)).await;
    fetched.unwrap_or_else(|_| Err("the server did not answer in time".into()))
}

/// One type for both schemes, so that the HTTP client is compiled once.
async fn connect(url: &Uri) -> Result<Either<TcpStream, TlsStream<TcpStream>>, String> {
    let host = url.host().ok_or("the URL has no host")?;
    let name = host.trim_start_matches('[').trim_end_matches(']');
    let is_https = url.scheme_str() == Some("https");
    let port = url.port_u16().unwrap_or(if is_https { 443 } else { 80 });
    let stream = TcpStream::connect((name, port)).await.map_err(|error| error.to_string())?;
    if !is_https {
        return Ok(Either::Left(stream));
    }
    let server = ServerName::try_from(name.to_owned()).map_err(|error| error.to_string())?;
    let config = tls::client(None).map_err(|error| error.to_string())?.with_no_client_auth();
    let connector = TlsConnector::from(Arc::new(config));
    connector.connect(server, stream).await.map(Either::Right).map_err(|error| error.to_string())
}

async fn fetch(url: &Uri) -> Result<Bytes, String> {
    let stream = connect(url).await?;
    let text = |error: hyper::Error| error.to_string();
    let (mut client, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(text)?;
    let request = Request::get(url.path_and_query().map_or("/", |path| path.as_str()))
        .header(header::HOST, url.authority().map_or("", |authority| authority.as_str()))
        .header(header::ACCEPT, "application/json")
        .header(header::USER_AGENT, concat!("stead/", env!("CARGO_PKG_VERSION")))
        .body(Empty::<Bytes>::new())
        .map_err(|error| error.to_string())?;
    // It ends with the client, or with an error that the answer has too.
    stead_common::spawn(async { drop(connection.await) });
    let response = client.send_request(request).await.map_err(text)?;
    if response.status() != StatusCode::OK {
        return Err(format!("the server answered {}", response.status()));
    }
    let body = Limited::new(response.into_body(), limits::TOKEN_KEYS_BYTES_MAX).collect().await;
    Ok(body.map_err(|error| error.to_string())?.to_bytes())
}
