//! HTTP requests of actions to other services, which must be granted.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};
use stead_tests::certificates::Certificates;
use stead_tests::{Answer, Host, files};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

/// Sends requests with `stead:function/http`.
const GUEST: &str = "http-bridge";
/// Sends them with `wasi:http`.
const WASI_GUEST: &str = "wasi-http";
const FETCH: &str = "/com.example.bridge.HttpBridge/Fetch";

/// A server that answers `hello`, and at `/away` redirects to another address.
pub struct Outside {
    pub origin: String,
    asked: Arc<AtomicUsize>,
    last: Arc<Mutex<String>>,
}

impl Outside {
    pub async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let origin = format!("http://{}", listener.local_addr().expect("an address"));
        let asked = Arc::new(AtomicUsize::new(0));
        let last = Arc::<Mutex<String>>::default();
        let (counted, kept) = (asked.clone(), last.clone());
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                counted.fetch_add(1, Ordering::SeqCst);
                let kept = kept.clone();
                tokio::spawn(async move {
                    let mut head = Vec::new();
                    while !head.ends_with(b"\r\n\r\n") {
                        head.push(stream.read_u8().await?);
                    }
                    *kept.lock().expect("no panic") = String::from_utf8_lossy(&head).into_owned();
                    let answer: &[u8] = match head.starts_with(b"GET /away ") {
                        true => b"HTTP/1.1 302 Found\r\nlocation: /\r\ncontent-length: 0\r\n\r\n",
                        false => b"HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nhello",
                    };
                    stream.write_all(answer).await
                });
            }
        });
        Self { origin, asked, last }
    }

    /// The head of the last request.
    pub fn last_request(&self) -> String {
        self.last.lock().expect("no panic").clone()
    }

    fn asked(&self) -> usize {
        self.asked.load(Ordering::SeqCst)
    }
}

async fn deploy(host: &Host, allow: &[&str]) -> Answer {
    deploy_guest(host, GUEST, allow).await
}

async fn deploy_guest(host: &Host, guest: &str, allow: &[&str]) -> Answer {
    let digest = host.upload(&files::guest(guest)).await;
    let allow: Vec<_> = allow.iter().map(|origin| format!("http={origin}")).collect();
    host.admin.post("/v1/revisions", &json!({"modules": [digest], "allow": allow})).await
}

async fn fetch(host: &Host, url: &str) -> Answer {
    host.services.post(FETCH, &json!({"url": url})).await
}

async fn fetched(host: &Host, url: &str) -> Value {
    fetch(host, url).await.ok()
}

/// `hello` in base64.
const HELLO: &str = "aGVsbG8=";

#[tokio::test]
async fn without_a_grant_a_module_that_could_use_one_is_refused_with_the_flag_to_give() {
    let host = Host::start().await;
    let sentence = deploy(&host, &[]).await.refused(400, "invalid_argument");
    assert!(sentence.contains("--allow https://api.example.com"), "{sentence}");
    let sentence = deploy(&host, &["ftp://a"]).await.refused(400, "invalid_argument");
    assert!(sentence.contains("not an origin"), "{sentence}");
    let deployed = deploy(&host, &["api.example.com"]).await.ok();
    assert_eq!(deployed["grants"][0]["allow"], "http=https://api.example.com");
}

#[tokio::test]
async fn a_grant_that_no_module_can_use_is_refused() {
    let host = Host::start().await;
    let digest = host.upload(&files::guest("tck-every-kind")).await;
    let request = json!({"modules": [digest], "allow": ["http=https://api.example.com"]});
    let refused = host.admin.post("/v1/revisions", &request).await;
    assert!(refused.refused(400, "invalid_argument").contains("none of the modules"));
}

#[tokio::test]
async fn requests_go_to_granted_origins_and_nowhere_else() {
    let host = Host::start().await;
    let (granted, other) = (Outside::start().await, Outside::start().await);
    deploy(&host, &[&granted.origin]).await.ok();
    let answer = fetched(&host, &format!("{}/x?y=z", granted.origin)).await;
    assert_eq!((&answer["status"], &answer["body"]), (&json!(200), &json!(HELLO)));
    assert!(granted.last_request().starts_with("GET /x?y=z HTTP/1.1\r\n"));
    let refused = fetch(&host, &format!("{}/x", other.origin)).await;
    let sentence = refused.refused(403, "permission_denied");
    assert!(sentence.ends_with(&format!("--allow {}", other.origin)), "{sentence}");
    assert_eq!((granted.asked(), other.asked()), (1, 0));
    host.logs("not granted").await;
}

#[tokio::test]
async fn wasi_http_has_the_same_grants() {
    let host = Host::start().await;
    let (granted, other) = (Outside::start().await, Outside::start().await);
    let sentence = deploy_guest(&host, WASI_GUEST, &[]).await.refused(400, "invalid_argument");
    assert!(sentence.contains("--allow https://api.example.com"), "{sentence}");
    deploy_guest(&host, WASI_GUEST, &[&granted.origin]).await.ok();
    let answer = fetched(&host, &format!("{}/away", granted.origin)).await;
    assert_eq!(answer["status"], 302);
    assert_eq!(fetched(&host, &granted.origin).await["body"], HELLO);
    fetch(&host, &format!("{}/x", other.origin)).await.refused(503, "unavailable");
    assert_eq!((granted.asked(), other.asked()), (2, 0));
}

#[tokio::test]
async fn a_long_call_that_waits_for_an_answer_leaves_its_turn_to_others() {
    let host = Host::start().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let origin = format!("http://{}", listener.local_addr().expect("an address"));
    deploy_guest(&host, WASI_GUEST, &[&origin]).await.ok();
    // More than there are turns.
    let calls = std::thread::available_parallelism().map_or(2, |count| count.get() + 1);
    for way in ["with-wasi", "with-the-sdk"] {
        let url = format!("{origin}/after-computing/{way}");
        let answer_when_all_have_asked = async {
            let mut waiting = Vec::new();
            while waiting.len() < calls {
                let mut stream = listener.accept().await.expect("a connection").0;
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n") {
                    head.push(stream.read_u8().await.expect("a request"));
                }
                waiting.push(stream);
            }
            for stream in &mut waiting {
                let answer = b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";
                stream.write_all(answer).await.expect("the action still waits");
            }
        };
        let all = futures_util::future::join_all((0..calls).map(|_| fetched(&host, &url)));
        let (answers, ()) = tokio::join!(all, answer_when_all_have_asked);
        assert!(answers.iter().all(|answer| answer["status"] == 200), "{way}: {answers:?}");
    }
}

#[tokio::test]
async fn what_cannot_be_fetched_is_refused_and_the_function_goes_on() {
    let host = Host::start().await;
    let outside = Outside::start().await;
    let closed = {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        format!("http://{}", listener.local_addr().expect("an address"))
    };
    deploy(&host, &[&outside.origin, &closed]).await.ok();
    for url in ["", "example.com", "file:///etc/passwd"] {
        fetch(&host, url).await.refused(400, "invalid_argument");
    }
    let sentence = fetch(&host, &closed).await.refused(503, "unavailable");
    assert!(sentence.contains(&closed), "{sentence}");
    assert_eq!(fetched(&host, &outside.origin).await["body"], HELLO);
}

#[tokio::test]
async fn redirects_are_left_to_the_function() {
    let host = Host::start().await;
    let outside = Outside::start().await;
    deploy(&host, &[&outside.origin]).await.ok();
    let answer = fetched(&host, &format!("{}/away", outside.origin)).await;
    assert_eq!((&answer["status"], &answer["headers"]["location"]), (&json!(302), &json!("/")));
    assert_eq!(outside.asked(), 1);
}

#[tokio::test]
async fn grants_belong_to_revisions_and_survive_a_restart() {
    let host = Host::start().await;
    let (first, second) = (Outside::start().await, Outside::start().await);
    deploy(&host, &[&first.origin]).await.ok();
    let changed = deploy(&host, &[&second.origin]).await.ok();
    assert_eq!(changed["grants"][0]["allow"], format!("http={}", second.origin));
    fetch(&host, &first.origin).await.refused(403, "permission_denied");
    assert_eq!(fetched(&host, &second.origin).await["body"], HELLO);

    let host = host.kill_and_restart().await;
    fetch(&host, &first.origin).await.refused(403, "permission_denied");
    assert_eq!(fetched(&host, &second.origin).await["body"], HELLO);

    let listed = host.stead(&["versions"]).await.ok().stdout;
    assert!(listed.contains(&format!("http={}", second.origin)), "{listed}");
    host.stead(&["rollback", "1"]).await.ok();
    assert_eq!(fetched(&host, &first.origin).await["body"], HELLO);
    fetch(&host, &second.origin).await.refused(403, "permission_denied");
}

/// A TLS server whose certificate the host does not trust. Counts connections and completed
/// handshakes.
struct Sealed {
    port: u16,
    came: Arc<AtomicUsize>,
    got_in: Arc<AtomicUsize>,
}

impl Sealed {
    async fn start(certificates: &Certificates) -> Self {
        use rustls::pki_types::pem::PemObject;
        use rustls::pki_types::{CertificateDer, PrivateKeyDer};
        let chain =
            vec![CertificateDer::from_pem_file(certificates.file("node.pem")).expect("PEM")];
        let key = PrivateKeyDer::from_pem_file(certificates.file("node.key")).expect("PEM");
        let provider = Arc::new(stead_common::tls::provider());
        let config = rustls::ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_no_client_auth()
            .with_single_cert(chain, key)
            .expect("a certificate");
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config));
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let port = listener.local_addr().expect("an address").port();
        let (came, got_in) = (Arc::<AtomicUsize>::default(), Arc::<AtomicUsize>::default());
        let counted = (came.clone(), got_in.clone());
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                counted.0.fetch_add(1, Ordering::SeqCst);
                if let Ok(mut stream) = acceptor.accept(stream).await {
                    counted.1.fetch_add(1, Ordering::SeqCst);
                    let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").await;
                }
            }
        });
        Self { port, came, got_in }
    }
}

#[tokio::test]
async fn an_origin_whose_authority_is_not_public_is_not_spoken_to() {
    let host = Host::start().await;
    let sealed = Sealed::start(&Certificates::new()).await;
    for (number, name) in ["localhost", "127.0.0.1"].into_iter().enumerate() {
        let origin = format!("https://{name}:{}", sealed.port);
        deploy(&host, &[&origin]).await.ok();
        let sentence = fetch(&host, &format!("{origin}/x")).await.refused(503, "unavailable");
        assert!(sentence.contains("TLS error"), "{sentence}");
        assert_eq!(sealed.came.load(Ordering::SeqCst), number + 1);
    }
    assert_eq!(sealed.got_in.load(Ordering::SeqCst), 0);
    // The function still works, and so does the host.
    let outside = Outside::start().await;
    deploy(&host, &[&outside.origin]).await.ok();
    assert_eq!(fetched(&host, &outside.origin).await["body"], HELLO);
}
