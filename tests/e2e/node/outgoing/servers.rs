//! Servers on loopback that answer as a test tells them, and keep what they are asked.

use std::convert::Infallible;
use std::io::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use bytes::Bytes;
use http::{HeaderMap, Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use stead_tests::eventually::eventually;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

/// A name that only the proxies of these tests know.
pub const SHOP: &str = "shop.test";

pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// Has `serve` take each connection to a new port.
pub async fn listen<F: Future<Output: Send> + Send + 'static>(
    tls: Option<TlsAcceptor>,
    serve: impl Fn(Box<dyn Stream>) -> F + Clone + Send + 'static,
) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (tls, serve) = (tls.clone(), serve.clone());
            tokio::spawn(async move {
                let stream: Box<dyn Stream> = match tls {
                    Some(tls) => Box::new(tls.accept(stream).await.ok()?),
                    None => Box::new(stream),
                };
                serve(stream).await;
                Some(())
            });
        }
    });
    address
}

#[derive(Clone, Debug)]
pub struct Seen {
    pub head: http::request::Parts,
    pub body: Bytes,
    pub at: Instant,
}

impl Seen {
    pub fn header(&self, name: &str) -> Option<&str> {
        self.head.headers.get(name).map(|value| value.to_str().expect("text"))
    }
}

/// Speaks HTTP/1.1 and HTTP/2.
pub struct Server {
    pub address: SocketAddr,
    pub origin: String,
    seen: Arc<Mutex<Vec<Seen>>>,
}

impl Server {
    /// Answers 200 without a body.
    pub async fn empty(tls: Option<TlsAcceptor>) -> Self {
        Self::start(tls, |_, _| response(200, &[], "")).await
    }

    /// `answer` gets the request and the number of those before it. A `HeaderMap` in the extensions of a response is
    /// sent as its trailers.
    pub async fn start(
        tls: Option<TlsAcceptor>,
        answer: impl Fn(&Seen, usize) -> Response<Bytes> + Send + Sync + 'static,
    ) -> Self {
        let scheme = if tls.is_some() { "https" } else { "http" };
        let seen = Arc::<Mutex<Vec<Seen>>>::default();
        let shared = Arc::new((seen.clone(), answer));
        let service = hyper::service::service_fn(move |request: Request<Incoming>| {
            let shared = shared.clone();
            async move {
                let (head, body) = request.into_parts();
                let body = body.collect().await.map(|all| all.to_bytes()).unwrap_or_default();
                let request = Seen { head, body, at: Instant::now() };
                let mut seen = shared.0.lock().expect("no panic");
                let (mut head, body) = shared.1(&request, seen.len()).into_parts();
                seen.push(request);
                let body = match head.extensions.remove::<HeaderMap>() {
                    Some(trailers) => {
                        Full::new(body).with_trailers(async { Some(Ok(trailers)) }).boxed()
                    }
                    None => Full::new(body).boxed(),
                };
                Ok::<_, Infallible>(Response::from_parts(head, body))
            }
        });
        let address = listen(tls, move |stream| {
            let builder = auto::Builder::new(TokioExecutor::new());
            builder.serve_connection(TokioIo::new(stream), service.clone()).into_owned()
        })
        .await;
        Self { address, origin: format!("{scheme}://{address}"), seen }
    }

    pub fn seen(&self) -> Vec<Seen> {
        self.seen.lock().expect("no panic").clone()
    }

    pub fn last(&self) -> Seen {
        self.seen().pop().expect("a request")
    }

    /// The first requests, once they are there.
    pub async fn first<const N: usize>(&self) -> [Seen; N] {
        eventually("requests arrive", async || {
            self.seen().first_chunk().cloned().ok_or_else(|| format!("there are fewer than {N}"))
        })
        .await
    }
}

pub fn response(status: u16, headers: &[(&str, &str)], body: impl Into<Bytes>) -> Response<Bytes> {
    let begun = Response::builder().status(status);
    let begun = headers.iter().fold(begun, |it, (name, value)| it.header(*name, value.as_bytes()));
    begun.body(body.into()).expect("a response")
}

pub fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).expect("memory");
    encoder.finish().expect("memory")
}

pub fn acceptor(certificate: &Path, key: &Path) -> TlsAcceptor {
    let chain = vec![CertificateDer::from_pem_file(certificate).expect("PEM")];
    let provider = Arc::new(stead_common::tls::provider());
    let mut config = rustls::ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("versions")
        .with_no_client_auth()
        .with_single_cert(chain, PrivateKeyDer::from_pem_file(key).expect("PEM"))
        .expect("a certificate");
    config.alpn_protocols = vec![b"h2".into(), b"http/1.1".into()];
    TlsAcceptor::from(Arc::new(config))
}

/// A certificate for [`SHOP`] and 127.0.0.1, as `openssl req -x509` makes it.
pub struct SelfSigned(tempfile::TempDir);

impl SelfSigned {
    pub fn new() -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let arguments = format!(
            "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out pem -subj /CN=shop \
             -addext subjectAltName=DNS:{SHOP},IP:127.0.0.1"
        );
        let made = Command::new(stead_tests::files::program("openssl"))
            .args(arguments.split(' '))
            .current_dir(&dir)
            .output();
        assert!(made.expect("openssl can be run").status.success());
        Self(dir)
    }

    pub fn file(&self) -> PathBuf {
        self.0.path().join("pem")
    }

    pub fn flag(&self) -> String {
        format!("--outgoing-ca={}", self.file().display())
    }

    pub fn tls(&self) -> Option<TlsAcceptor> {
        Some(acceptor(&self.file(), &self.0.path().join("key")))
    }
}
