//! Tests against the real component, on a host of their own.

mod grpc_web;
mod plain_http;
mod process;

use std::marker::PhantomData;
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use prost::Message;
use serde_json::{Map, Value, json};

use crate::call::{Call, IDEMPOTENCY_KEY, Metadata, TIMEOUT_MS};
use crate::http::{HttpRequest, HttpResponse};
use crate::outcome::whole_ms;
use crate::rejection::Rejection;
use grpc_web::Exchange;
use process::HostProcess;

/// A host with an empty store, to which the project is deployed. It ends when it is dropped, and in any case with this
/// process. A test that fails shows its log.
///
/// ```ignore
/// let host = TestHost::start();
/// host.call(CartClient::add_item(AddItem { .. }))?;
/// host.advance(Duration::from_secs(3_600));
/// ```
///
/// Its methods panic if the host cannot do what they ask for.
pub struct TestHost {
    process: HostProcess,
    url: String,
    admin_url: String,
    now_ms: AtomicU64,
}

/// What a [`TestHost`] gets beside stead.project.toml.
#[must_use = "the host begins with `start`"]
pub struct TestHostBuilder(Value);

impl TestHostBuilder {
    /// Lets actions send requests to an origin.
    pub fn allow(mut self, origin: &str) -> Self {
        if let Some(origins) = self.0["allow"].as_array_mut() {
            origins.push(origin.into());
        }
        self
    }

    /// Stores a secret, and grants it.
    pub fn secret(mut self, name: &str, value: &str) -> Self {
        self.0["secrets"][name] = value.into();
        self
    }

    pub fn setting(mut self, name: &str, value: &str) -> Self {
        self.0["settings"][name] = value.into();
        self
    }

    /// The stage of stead.project.toml; by default `test`, if it has one.
    pub fn stage(self, name: &str) -> Self {
        self.with("stage", name)
    }

    /// Where the clock begins; by default at the real time.
    pub fn now(self, time: SystemTime) -> Self {
        self.with("now", whole_ms(time.duration_since(UNIX_EPOCH).unwrap_or_default()))
    }

    /// The folder of the project; by default the package of the test.
    pub fn dir(self, dir: impl AsRef<Path>) -> Self {
        self.with("dir", dir.as_ref().to_string_lossy())
    }

    /// A built component to deploy instead of the project's.
    pub fn module(self, file: impl AsRef<Path>) -> Self {
        self.with("module", file.as_ref().to_string_lossy())
    }

    /// Builds the project, unless another test has, and deploys it.
    #[track_caller]
    pub fn start(self) -> TestHost {
        static RUN: OnceLock<String> = OnceLock::new();
        let run = RUN.get_or_init(|| {
            // nextest has a process for each test.
            std::env::var("NEXTEST_RUN_ID").unwrap_or_else(|_| format!("{:?}", SystemTime::now()))
        });
        let process = HostProcess::start();
        let started = process.ask(&json!({ "start": self.with("run", run.as_str()).0 }));
        let [url, admin_url, now_ms] = started.split(' ').collect::<Vec<_>>()[..] else {
            panic!("the test host has responded {started:?}");
        };
        let now_ms = AtomicU64::new(now_ms.parse().expect("a time"));
        TestHost { process, url: url.into(), admin_url: admin_url.into(), now_ms }
    }

    fn with(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.0[name] = value.into();
        self
    }
}

impl TestHost {
    #[track_caller]
    pub fn start() -> Self {
        Self::builder().start()
    }

    pub fn builder() -> TestHostBuilder {
        TestHostBuilder(json!({ "allow": [] }))
    }

    /// Calls a method, without a token.
    ///
    /// # Errors
    ///
    /// The rejection of the call.
    #[track_caller]
    pub fn call<R: Message + Default>(&self, call: Call<R>) -> Result<R, Rejection> {
        TestCaller { host: self, token: None }.call(call)
    }

    /// Calls a method that streams, without a token.
    #[track_caller]
    pub fn stream<R: Message + Default>(&self, call: impl Into<StreamedCall<R>>) -> Replies<R> {
        TestCaller { host: self, token: None }.stream(call)
    }

    /// Sends an HTTP request, whose URL is a path: `host.fetch("/index.html")`. It follows no redirect, and keeps no
    /// cookie.
    #[track_caller]
    pub fn fetch(&self, request: impl Into<HttpRequest>) -> HttpResponse {
        plain_http::fetch(&self.url, &request.into()).expect("the test host responds")
    }

    /// A caller whose token has these claims: `[("sub", "ada")]`. A name that is repeated makes a list.
    #[track_caller]
    pub fn caller<const N: usize>(&self, claims: [(&str, &str); N]) -> TestCaller<'_> {
        TestCaller { host: self, token: Some(self.token(claims)) }
    }

    /// A token that the host accepts, for `authorization: Bearer ..`.
    #[track_caller]
    pub fn token<const N: usize>(&self, claims: [(&str, &str); N]) -> String {
        let mut all = Map::new();
        for (name, value) in claims {
            let values: Vec<_> = claims.iter().filter(|it| it.0 == name).map(|it| it.1).collect();
            all.insert(name.into(), if values.len() > 1 { values.into() } else { value.into() });
        }
        self.process.ask(&json!({ "token": all }))
    }

    /// Moves the clock. Timers and sleeps of workflows fire in order, each at its own time. Returns when they are done,
    /// with their effects, consumers and views.
    #[track_caller]
    pub fn advance(&self, by: Duration) {
        let now_ms = self.process.ask(&json!({ "advance": whole_ms(by) }));
        self.now_ms.fetch_max(now_ms.parse().expect("a time"), Ordering::Relaxed);
    }

    /// Returns when effects, steps of workflows, consumers and views have nothing more to do at the present time.
    #[track_caller]
    pub fn settle(&self) {
        self.advance(Duration::ZERO);
    }

    /// The time of the host. It stands still until [`advance`](Self::advance).
    pub fn now(&self) -> SystemTime {
        UNIX_EPOCH + Duration::from_millis(self.now_ms.load(Ordering::Relaxed))
    }

    /// The services port, for HTTP routes such as a webhook's.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// The admin port, with the console.
    pub fn admin_url(&self) -> &str {
        &self.admin_url
    }

    /// The calls so far, what functions printed, and crashes.
    #[track_caller]
    pub fn log(&self) -> String {
        self.process.ask(&json!({ "log": "all" }))
    }
}

/// Calls a [`TestHost`] with a token.
pub struct TestCaller<'a> {
    host: &'a TestHost,
    token: Option<String>,
}

impl TestCaller<'_> {
    /// # Errors
    ///
    /// The rejection of the call.
    #[track_caller]
    pub fn call<R: Message + Default>(&self, call: Call<R>) -> Result<R, Rejection> {
        let replies = self.stream(call).collect::<Result<Vec<R>, _>>()?;
        Ok(replies.into_iter().next().expect("a reply"))
    }

    /// Sends the call at once.
    #[track_caller]
    pub fn stream<R: Message + Default>(&self, call: impl Into<StreamedCall<R>>) -> Replies<R> {
        let StreamedCall { path, payloads, metadata, .. } = call.into();
        let headers = metadata.iter().map(|(name, value)| match name {
            IDEMPOTENCY_KEY => ("idempotency-key", value.to_owned()),
            TIMEOUT_MS => ("grpc-timeout", format!("{value}m")),
            _ => (name, value.to_owned()),
        });
        let token = self.token.iter().map(|token| ("authorization", format!("Bearer {token}")));
        // A query waits for the commands before it.
        let writes = [("stead-write-token", "all".to_owned())];
        let headers: Vec<_> = headers.chain(token).chain(writes).collect();
        let sent = Exchange::send(&self.host.url, &path, &headers, &payloads);
        Replies { exchange: sent.expect("the test host takes the call"), reply: PhantomData }
    }
}

/// A call of a method whose request or response streams. Generated clients make them, for [`TestHost::stream`].
#[must_use = "a call is sent by `TestHost::stream`"]
pub struct StreamedCall<R> {
    path: String,
    payloads: Vec<Vec<u8>>,
    metadata: Metadata,
    reply: PhantomData<fn() -> R>,
}

impl<R> StreamedCall<R> {
    pub fn new(
        service: &str,
        method: &str,
        requests: impl IntoIterator<Item = impl Message>,
    ) -> Self {
        let payloads = requests.into_iter().map(|request| request.encode_to_vec()).collect();
        let path = format!("/{service}/{method}");
        Self { path, payloads, metadata: Metadata::default(), reply: PhantomData }
    }

    /// As [`Call::with_metadata`].
    pub fn with_metadata(mut self, name: &str, value: &str) -> Self {
        self.metadata.push(name, value);
        self
    }
}

impl<R> From<Call<R>> for StreamedCall<R> {
    fn from(call: Call<R>) -> Self {
        let call = call.into_untyped();
        let path = format!("/{}/{}", call.service, call.method);
        Self { path, payloads: vec![call.payload], metadata: call.metadata, reply: PhantomData }
    }
}

/// The replies of a call as they arrive, and at last its rejection, if there is one.
pub struct Replies<R> {
    exchange: Exchange,
    reply: PhantomData<fn() -> R>,
}

impl<R: Message + Default> Iterator for Replies<R> {
    type Item = Result<R, Rejection>;

    fn next(&mut self) -> Option<Self::Item> {
        let reply = self.exchange.next_reply().expect("the test host responds")?;
        Some(reply.map(|bytes| R::decode(&*bytes).expect("a reply of the method's type")))
    }
}
