//! A connection to a host, and error messages for its failures.

mod tls;

use std::error::Error;
use std::future::poll_fn;
use std::path::Path;

use http::{Request, Response, StatusCode};
use prost::Message;
use stead_proto::google::rpc::RpcStatus;
use tonic::body::Body;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::{Channel, Endpoint};
use tower_service::Service as _;

use crate::args::{AdminPort, ServicesUrl};
use crate::failed::Failed;
use crate::limits;
use crate::remote::tls::Tls;
use stead_common::Code;

/// A port of the host. Messages name it by the flag that sets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostPort {
    Services,
    Admin,
}

impl HostPort {
    fn flag(self) -> &'static str {
        match self {
            HostPort::Services => "--url",
            HostPort::Admin => "--admin-url",
        }
    }
}

#[derive(Clone, Debug)]
pub struct Remote {
    pub channel: Channel,
    pub url: String,
    pub port: HostPort,
}

impl Remote {
    pub async fn services(at: &ServicesUrl, trusted: &Path) -> Result<Self, Failed> {
        Self::connect(&at.url, HostPort::Services, trusted).await
    }

    pub async fn admin(port: &AdminPort) -> Result<Self, Failed> {
        Self::connect(&port.admin_url, HostPort::Admin, &port.trusted.ca).await
    }

    async fn connect(url: &str, port: HostPort, trusted: &Path) -> Result<Self, Failed> {
        let url = normalize(url, port)?;
        let tls = url.starts_with("https:").then(|| Tls::trusting(trusted)).transpose()?;
        let endpoint = Endpoint::from_shared(url.clone())
            .map_err(|error| bad_url(&url, port, &error.to_string()))?
            .connect_timeout(limits::CLIENT_CONNECT_TIMEOUT)
            .user_agent(concat!("stead/", env!("CARGO_PKG_VERSION")))
            .map_err(|error| Failed::local(error.to_string()))?;
        let channel = match tls {
            Some(tls) => endpoint.connect_with_connector(tls).await,
            None => endpoint.connect().await,
        };
        match channel {
            Ok(channel) => Ok(Self { channel, url, port }),
            Err(error) => Err(unreachable_host(&url, port, &error)),
        }
    }

    /// Sends a request that is not gRPC.
    pub async fn send(&self, request: Request<Body>) -> Result<Response<Body>, Failed> {
        let mut channel = self.channel.clone();
        let sent = async {
            poll_fn(|cx| channel.poll_ready(cx)).await?;
            channel.call(request).await
        };
        sent.await.map_err(|error: tonic::transport::Error| self.broken(&error))
    }

    /// The error for an answer that cannot come from a stead.
    pub fn is_no_host(&self, status: StatusCode) -> Failed {
        Failed::unreachable(format!(
            "the server at {} is not a stead: it answered {status}; name a stead with {}",
            self.url,
            self.port.flag()
        ))
    }

    /// The error for a gRPC status. If the connection broke, the status is not from the host.
    pub fn failed(&self, status: &tonic::Status) -> Failed {
        if let Some(cause) = status.source() {
            return self.broken(cause);
        }
        let code = Code::from_u32(status.code() as u32).unwrap_or(Code::Unknown);
        if status.message().starts_with("grpc-status header missing") {
            return Failed::unreachable(format!(
                "the server at {} does not speak gRPC; name a stead with {}",
                self.url,
                self.port.flag()
            ));
        }
        let message = match status.message() {
            "" => "the host gave no reason",
            message => message,
        };
        Failed { detail_types: detail_types(status), ..Failed::status(code, message) }
    }

    fn broken(&self, cause: &(dyn Error + 'static)) -> Failed {
        let reason = innermost(cause);
        let tls =
            if self.url.starts_with("http:") { " If the port has TLS, write https://" } else { "" };
        Failed::unreachable(format!(
            "the connection to {} broke: {reason}; if the host has not stopped, is this the address to give with {}?{tls}",
            self.url,
            self.port.flag()
        ))
    }
}

/// The header value for an admin token.
pub fn bearer(token: &str) -> Result<MetadataValue<Ascii>, Failed> {
    let mut value: MetadataValue<Ascii> = format!("Bearer {token}")
        .parse()
        .map_err(|_| Failed::usage("the admin token may only hold visible ASCII characters"))?;
    value.set_sensitive(true);
    Ok(value)
}

fn normalize(url: &str, port: HostPort) -> Result<String, Failed> {
    let url = url.trim();
    match url.split_once("://") {
        Some(("http" | "https", host)) if !host.is_empty() => Ok(url.trim_end_matches('/').into()),
        None if !url.is_empty() => Ok(format!("http://{}", url.trim_end_matches('/'))),
        _ => Err(bad_url(url, port, "write it like http://127.0.0.1:7832")),
    }
}

fn bad_url(url: &str, port: HostPort, reason: &str) -> Failed {
    Failed::usage(format!("{} {url:?} is not a valid URL of a host: {reason}", port.flag()))
}

fn unreachable_host(url: &str, port: HostPort, error: &(dyn Error + 'static)) -> Failed {
    let reason = innermost(error);
    if reason.contains("onnection refused") {
        return Failed::unreachable(format!(
            "no stead answers at {url}; start one with `stead serve`, or name another with {}",
            port.flag()
        ));
    }
    if reason.contains("InvalidContentType") {
        let plain = url.replacen("https:", "http:", 1);
        return Failed::unreachable(format!("{url} speaks plain HTTP; use {plain}"));
    }
    if reason.contains("certificate") {
        return Failed::unreachable(format!(
            "cannot trust {url}: {reason}; name a certificate to trust with --ca"
        ));
    }
    Failed::unreachable(format!(
        "cannot reach {url}: {reason}; name another host with {}",
        port.flag()
    ))
}

fn detail_types(status: &tonic::Status) -> Vec<String> {
    let details = RpcStatus::decode(status.details()).unwrap_or_default().details;
    let names = details.iter().filter_map(|detail| detail.type_url.rsplit('/').next());
    names.map(str::to_owned).collect()
}

fn innermost(error: &(dyn Error + 'static)) -> String {
    let mut error = error;
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failed::Exit;

    #[test]
    fn urls_may_leave_the_scheme_out() {
        assert_eq!(
            normalize("127.0.0.1:7832", HostPort::Services).unwrap(),
            "http://127.0.0.1:7832"
        );
        assert_eq!(normalize("http://h:1/", HostPort::Services).unwrap(), "http://h:1");
        assert_eq!(normalize("https://h/", HostPort::Services).unwrap(), "https://h");
        for url in ["", "http://", "ftp://h"] {
            let failed = normalize(url, HostPort::Admin).unwrap_err();
            assert_eq!(failed.exit, Exit::Usage);
            assert!(failed.message.starts_with("--admin-url"), "{failed}");
        }
    }

    #[tokio::test]
    async fn a_refused_connection_says_how_to_start_a_host() {
        // Nothing listens there, and no other test can get the port.
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let free = socket.local_addr().unwrap();
        let port = AdminPort { admin_url: format!("http://{free}"), ..AdminPort::default() };
        let failed = Remote::admin(&port).await.unwrap_err();
        assert_eq!(failed.exit, Exit::Unreachable);
        assert_eq!(
            failed.message,
            format!(
                "no stead answers at http://{free}; start one with `stead serve`, or name another with --admin-url"
            )
        );
    }

    #[test]
    fn tokens_that_cannot_be_a_header_are_refused() {
        assert!(bearer("secret").unwrap().is_sensitive());
        assert_eq!(bearer("line\nbreak").unwrap_err().exit, Exit::Usage);
    }
}
