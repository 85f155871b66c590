//! A connection to a collector, kept for as long as it lasts.

use std::sync::Arc;

use bytes::Bytes;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE, HOST, TE, USER_AGENT};
use http::response::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Request, StatusCode, Uri};
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;
use prost::Message as _;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;

use stead_codec::compression;
use stead_codec::frame::{GRPC_ENCODING, GRPC_MESSAGE, GRPC_STATUS, GZIP, frame};
use stead_common::config::{OtlpProtocol, OtlpSignal, OtlpTarget};
use stead_common::tls::{self, TlsError};
use stead_common::{Code, limits};

pub(super) struct CollectorClient {
    config: OtlpTarget,
    /// Only for https.
    tls: Option<TlsConnector>,
    connection: Option<CollectorConnection>,
}

/// One type for both schemes, so that the HTTP clients are compiled once.
type CollectorStream = Either<TcpStream, TlsStream<TcpStream>>;

enum CollectorConnection {
    Http1(http1::SendRequest<Full<Bytes>>),
    Http2(http2::SendRequest<Full<Bytes>>),
}

/// Why the collector has not taken a request.
#[derive(Debug)]
pub(super) struct CollectorFault {
    pub(super) reason: String,
    /// Whether the collector may take it later.
    pub(super) may_pass: bool,
}

impl CollectorClient {
    pub(super) fn new(config: &OtlpTarget) -> Result<Self, TlsError> {
        let tls = match config.endpoint.scheme_str() {
            Some("https") => Some(connector(config)?),
            _ => None,
        };
        Ok(Self { config: config.clone(), tls, connection: None })
    }

    /// Returns how many of the items the collector has refused for good.
    pub(super) async fn export(&mut self, message: &Bytes) -> Result<u64, CollectorFault> {
        let exported = tokio::time::timeout(self.config.try_max, self.exchange(message)).await;
        let result =
            exported.unwrap_or_else(|_| Err(CollectorFault::passing("it did not answer in time")));
        if result.is_err() {
            self.connection = None;
        }
        result
    }

    async fn exchange(&mut self, message: &Bytes) -> Result<u64, CollectorFault> {
        let request = self.request(message)?;
        let response = match self.ready().await? {
            CollectorConnection::Http1(client) => client.send_request(request).await,
            CollectorConnection::Http2(client) => client.send_request(request).await,
        };
        let response = response.map_err(CollectorFault::passing)?;
        let (head, body) = response.into_parts();
        let body = Limited::new(body, limits::OTLP_ANSWER_BYTES_MAX).collect().await;
        let body = body.map_err(CollectorFault::passing)?;
        let trailers = body.trailers().cloned();
        let answer = match self.config.protocol {
            OtlpProtocol::Http => of_http(&head, body.to_bytes())?,
            OtlpProtocol::Grpc => of_grpc(&head, trailers.as_ref(), body.to_bytes())?,
        };
        // The answers for all signals have the same fields under other names.
        let answer = ExportTraceServiceResponse::decode(answer).unwrap_or_default();
        let refused = answer.partial_success.map_or(0, |partial| partial.rejected_spans);
        Ok(u64::try_from(refused).unwrap_or_default())
    }

    fn request(&self, message: &Bytes) -> Result<Request<Full<Bytes>>, CollectorFault> {
        let config = &self.config;
        let (uri, body, is_packed, kind) = match config.protocol {
            OtlpProtocol::Http => {
                let packed = if config.gzip { compression::gzip(message) } else { None };
                let is_packed = packed.is_some();
                let body = packed.map_or_else(|| message.clone(), Bytes::from);
                (config.endpoint.clone(), body, is_packed, "application/x-protobuf")
            }
            OtlpProtocol::Grpc => {
                let (framed, is_packed) = frame(message, config.gzip, 0);
                let uri = with_path(&config.endpoint, grpc_path(config.signal));
                (uri, framed.freeze(), is_packed, "application/grpc")
            }
        };
        let authority = uri.authority().map_or("", |authority| authority.as_str()).to_owned();
        let mut request = Request::new(Full::new(body));
        *request.method_mut() = http::Method::POST;
        let headers = request.headers_mut();
        for (name, value) in &config.headers {
            headers.insert(name, value.clone());
        }
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(kind));
        let agent = concat!("OTel-OTLP-Exporter-Rust/", env!("CARGO_PKG_VERSION"), " stead");
        headers.insert(USER_AGENT, HeaderValue::from_static(agent));
        match config.protocol {
            OtlpProtocol::Http => {
                let host = HeaderValue::try_from(authority).map_err(CollectorFault::final_)?;
                headers.insert(HOST, host);
                if is_packed {
                    headers.insert(CONTENT_ENCODING, GZIP);
                }
                let path = uri.path_and_query().map_or("/", |path| path.as_str());
                *request.uri_mut() = path.parse().map_err(CollectorFault::final_)?;
            }
            OtlpProtocol::Grpc => {
                headers.insert(TE, HeaderValue::from_static("trailers"));
                if is_packed {
                    headers.insert(GRPC_ENCODING, GZIP);
                }
                *request.uri_mut() = uri;
            }
        }
        Ok(request)
    }

    /// The connection, or a new one if it has ended.
    async fn ready(&mut self) -> Result<&mut CollectorConnection, CollectorFault> {
        let is_ready = match &mut self.connection {
            Some(CollectorConnection::Http1(client)) => client.ready().await.is_ok(),
            Some(CollectorConnection::Http2(client)) => client.ready().await.is_ok(),
            None => false,
        };
        let connection = match self.connection.take().filter(|_| is_ready) {
            Some(connection) => connection,
            None => handshake(self.connect().await?, self.config.protocol).await?,
        };
        Ok(self.connection.insert(connection))
    }

    async fn connect(&self) -> Result<CollectorStream, CollectorFault> {
        let endpoint = &self.config.endpoint;
        let host = endpoint.host().unwrap_or_default();
        let name = host.trim_start_matches('[').trim_end_matches(']');
        let port = endpoint.port_u16().unwrap_or(if self.tls.is_some() { 443 } else { 80 });
        let stream = TcpStream::connect((name, port)).await.map_err(CollectorFault::passing)?;
        let Some(tls) = &self.tls else { return Ok(Either::Left(stream)) };
        let server = ServerName::try_from(name.to_owned()).map_err(CollectorFault::final_)?;
        tls.connect(server, stream).await.map(Either::Right).map_err(CollectorFault::passing)
    }
}

/// The task of the connection ends with its client.
async fn handshake(
    stream: CollectorStream,
    protocol: OtlpProtocol,
) -> Result<CollectorConnection, CollectorFault> {
    let io = TokioIo::new(stream);
    match protocol {
        OtlpProtocol::Http => {
            let (client, connection) =
                http1::handshake(io).await.map_err(CollectorFault::passing)?;
            stead_common::spawn(connection);
            Ok(CollectorConnection::Http1(client))
        }
        OtlpProtocol::Grpc => {
            let (client, connection) = http2::handshake(TokioExecutor::new(), io)
                .await
                .map_err(CollectorFault::passing)?;
            stead_common::spawn(connection);
            Ok(CollectorConnection::Http2(client))
        }
    }
}

fn of_http(head: &Parts, body: Bytes) -> Result<Bytes, CollectorFault> {
    let status = head.status;
    if status.is_success() {
        return Ok(body);
    }
    let may_pass = matches!(
        status,
        StatusCode::TOO_MANY_REQUESTS
            | StatusCode::BAD_GATEWAY
            | StatusCode::SERVICE_UNAVAILABLE
            | StatusCode::GATEWAY_TIMEOUT
    );
    Err(CollectorFault { reason: format!("it answered {status}"), may_pass })
}

fn of_grpc(
    head: &Parts,
    trailers: Option<&HeaderMap>,
    body: Bytes,
) -> Result<Bytes, CollectorFault> {
    if head.status != StatusCode::OK {
        return of_http(head, body);
    }
    let text = |name: HeaderName| {
        let found = trailers.and_then(|trailers| trailers.get(&name));
        found.or_else(|| head.headers.get(&name))?.to_str().ok()
    };
    let code = text(GRPC_STATUS).and_then(|code| Code::from_u32(code.parse().ok()?));
    match code.unwrap_or(Code::Unknown) {
        // The message follows the five bytes of its frame.
        Code::Ok => Ok(body.get(5..).map(|message| body.slice_ref(message)).unwrap_or_default()),
        code => {
            let message = text(GRPC_MESSAGE).unwrap_or_default();
            let may_pass = matches!(
                code,
                Code::Cancelled
                    | Code::DeadlineExceeded
                    | Code::ResourceExhausted
                    | Code::Aborted
                    | Code::OutOfRange
                    | Code::Unavailable
                    | Code::DataLoss
            );
            Err(CollectorFault {
                reason: format!("it answered {}: {message}", code.name()),
                may_pass,
            })
        }
    }
}

fn grpc_path(signal: OtlpSignal) -> &'static str {
    match signal {
        OtlpSignal::Traces => "/opentelemetry.proto.collector.trace.v1.TraceService/Export",
        OtlpSignal::Metrics => "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export",
        OtlpSignal::Logs => "/opentelemetry.proto.collector.logs.v1.LogsService/Export",
    }
}

fn with_path(uri: &Uri, path: &'static str) -> Uri {
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(http::uri::PathAndQuery::from_static(path));
    Uri::from_parts(parts).unwrap_or_else(|_| uri.clone())
}

fn connector(config: &OtlpTarget) -> Result<TlsConnector, TlsError> {
    let builder = tls::client(config.certificate.as_deref())?;
    let mut client = match config.identity.as_ref().map(tls::identity).transpose()? {
        Some((chain, key)) => {
            builder.with_client_auth_cert(chain, key).map_err(TlsError::Client)?
        }
        None => builder.with_no_client_auth(),
    };
    client.alpn_protocols = match config.protocol {
        OtlpProtocol::Http => vec![b"http/1.1".to_vec()],
        OtlpProtocol::Grpc => vec![b"h2".to_vec()],
    };
    Ok(TlsConnector::from(Arc::new(client)))
}

impl CollectorFault {
    fn passing(reason: impl ToString) -> Self {
        Self { reason: reason.to_string(), may_pass: true }
    }

    fn final_(reason: impl ToString) -> Self {
        Self { reason: reason.to_string(), may_pass: false }
    }
}
