//! The guest `rates`, and a provider that notes when its requests arrive.

use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;

use crate::cli::Ended;
use crate::{Client, Host};

pub const GUEST: &str = "rates";
/// The provider never responds to this order.
pub const STALLED: &str = "stalled";
/// It responds with an error to orders that begin so.
pub const REFUSED: &str = "refused";
/// It responds to this order once it is released.
pub const HELD: &str = "held";

/// Long enough for requests to overlap.
const RESPONSE_TIME: Duration = Duration::from_millis(40);

#[derive(Clone)]
pub struct Provider {
    pub origin: String,
    pub release: Arc<Notify>,
    arrivals: Arc<Mutex<Vec<(Instant, String)>>>,
}

impl Provider {
    /// It ends with the runtime.
    pub async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let origin = format!("http://{}", listener.local_addr().expect("an address"));
        let provider = Self { origin, release: Arc::default(), arrivals: Arc::default() };
        let server = provider.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(server.clone().serve(stream));
            }
        });
        provider
    }

    pub async fn deploy(&self, host: &Host, module: &Path) -> Ended {
        let (module, setting) =
            (module.to_str().expect("a path"), format!("PROVIDER={}", self.origin));
        host.stead(&["deploy", module, "--allow", &self.origin, "--setting", &setting]).await
    }

    /// The ids of the orders that begin so, sorted.
    pub fn ids(&self, prefix: &str) -> Vec<String> {
        let mut ids: Vec<_> = self.arrivals().iter().map(|(_, id)| id.clone()).collect();
        ids.retain(|id| id.starts_with(prefix));
        ids.sort();
        ids
    }

    /// Checks the limit of `Charge`. A slow machine only spreads the requests further.
    pub fn assert_within_limit(&self) {
        let arrivals = self.arrivals();
        for (most, period) in [(5, Duration::from_secs(1)), (3, RESPONSE_TIME)] {
            for run in arrivals.windows(most + 1) {
                assert!(
                    run[most].0 - run[0].0 >= period,
                    "more than {most} in {period:?}: {run:?}"
                );
            }
        }
    }

    fn arrivals(&self) -> MutexGuard<'_, Vec<(Instant, String)>> {
        self.arrivals.lock().expect("no check has failed")
    }

    async fn serve(self, stream: TcpStream) -> Option<()> {
        let mut lines = BufReader::new(stream).lines();
        loop {
            let line = lines.next_line().await.ok()??;
            while !lines.next_line().await.ok()??.is_empty() {}
            let id = line.strip_prefix("GET /")?.split(' ').next()?;
            self.arrivals().push((Instant::now(), id.into()));
            if id == STALLED {
                return std::future::pending().await;
            }
            if id == HELD {
                self.release.notified().await;
            }
            tokio::time::sleep(RESPONSE_TIME).await;
            let status = if id.starts_with(REFUSED) { "503 Service Unavailable" } else { "200 OK" };
            let head = format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n");
            lines.get_mut().write_all(head.as_bytes()).await.ok()?;
        }
    }
}

/// Has a shop call a method by effects, for the orders `SHOP-0` and so on.
pub async fn send(services: &Client, shop: &str, tenant: &str, method: &str, count: usize) {
    let order = json!({"id": shop, "tenant": tenant, "method": method, "count": count});
    services.post("/rates.v1.Shops/Send", &order).await.ok();
}

pub async fn start_checkout(services: &Client, id: &str, tenant: &str, method: &str) {
    let order = json!({"id": id, "tenant": tenant, "method": method});
    services.post("/rates.v1.Checkouts/Start", &order).await.ok();
}

pub async fn checkout_state(services: &Client, id: &str) -> Value {
    services.post("/rates.v1.Checkouts/Get", &json!({"id": id})).await.json()["state"].take()
}
