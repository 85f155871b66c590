//! Requests for carts as applications send them: JSON, to random carts, with keys and tokens.

use std::io::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use stead_tests::rng::Rng;

use crate::load::{self, Measured, Requests, Until};

pub const CONNECTIONS: usize = 64;
pub const ITEM: &str = r#"{"productId":"kettle","name":"Kettle","quantity":1}"#;

/// Which carts get the requests.
#[derive(Clone, Copy)]
pub enum CartIds {
    /// Any of so many.
    Among(u64),
    /// A new one each time.
    New,
}

/// One kind of request.
#[derive(Clone)]
pub struct CartLoad {
    method: &'static str,
    /// What comes before the cart's id, and after it, if the path has one.
    path: (String, Option<String>),
    body: String,
    ids: CartIds,
    has_key: bool,
    /// A cart always has the same one.
    tokens: Arc<[String]>,
}

impl CartLoad {
    /// `{id}` in the path stands for the cart.
    pub fn new(method: &'static str, path: &str, body: &str, ids: CartIds) -> Self {
        let path = match path.split_once("{id}") {
            Some((before, after)) => (before.into(), Some(after.into())),
            None => (path.into(), None),
        };
        Self { method, path, body: body.into(), ids, has_key: false, tokens: Arc::default() }
    }

    pub fn add(ids: CartIds) -> Self {
        Self::new("POST", "/cart/{id}/items/add", ITEM, ids)
    }

    pub fn with_key(self) -> Self {
        Self { has_key: true, ..self }
    }

    pub fn with_tokens(self, tokens: Arc<[String]>) -> Self {
        Self { tokens, ..self }
    }

    pub async fn run(&self, address: &str, time: Duration) -> anyhow::Result<Measured> {
        self.run_with(CONNECTIONS, address, time).await
    }

    pub async fn run_with(
        &self,
        callers: usize,
        address: &str,
        time: Duration,
    ) -> anyhow::Result<Measured> {
        load::run(&[address], requests(&[(1, self.clone())]), callers, Until::Elapsed(time)).await
    }

    /// Sends one request to each of the first carts.
    pub async fn once_each(&self, address: &str, carts: u64) -> anyhow::Result<Measured> {
        let request = |cart| {
            let mut request = Vec::new();
            self.write(cart, &mut random(), &mut request);
            request.into()
        };
        let requests = Requests::Prepared((0..carts).map(request).collect());
        load::run(&[address], requests, CONNECTIONS, Until::Sent).await
    }

    fn write(&self, cart: u64, random: &mut Rng, out: &mut Vec<u8>) {
        // A vector takes all that is written.
        _ = write!(out, "{} {}", self.method, self.path.0);
        if let Some(after) = &self.path.1 {
            _ = write!(out, "{}{after}", CartId(cart));
        }
        out.extend_from_slice(b" HTTP/1.1\r\nhost: stead\r\n");
        if self.has_key {
            _ = write!(
                out,
                "idempotency-key: {:016x}----{:016x}\r\n",
                random.number(),
                random.number()
            );
        }
        if let Some(token) = self.tokens.get(cart as usize % self.tokens.len().max(1)) {
            _ = write!(out, "authorization: Bearer {token}\r\n");
        }
        if !self.body.is_empty() {
            out.extend_from_slice(b"content-type: application/json\r\n");
        }
        _ = write!(out, "content-length: {}\r\n\r\n{}", self.body.len(), self.body);
    }
}

/// The id of the cart with this number. Ids are random, so they go to all pages of an index.
pub struct CartId(pub u64);

impl std::fmt::Display for CartId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:016x}", Rng::new(self.0).number())
    }
}

/// Each request has other numbers, so that no key and no new cart comes twice.
pub fn random() -> Rng {
    static MADE: AtomicU64 = AtomicU64::new(0);
    Rng::new(Rng::new(MADE.fetch_add(1, Ordering::Relaxed)).number())
}

/// Sends each kind of request as often as its weight says.
pub async fn mixed(
    addresses: &[&str],
    kinds: &[(usize, CartLoad)],
    until: Until,
) -> anyhow::Result<Measured> {
    load::run(addresses, requests(kinds), CONNECTIONS, until).await
}

fn requests(kinds: &[(usize, CartLoad)]) -> Requests {
    let kinds: Vec<CartLoad> =
        kinds.iter().flat_map(|(weight, kind)| vec![kind.clone(); *weight]).collect();
    let make = move |out: &mut Vec<u8>| {
        let mut random = random();
        let kind = &kinds[random.below(kinds.len() as u64) as usize];
        let cart = match kind.ids {
            CartIds::Among(count) => random.below(count),
            CartIds::New => random.number(),
        };
        kind.write(cart, &mut random, out);
    };
    Requests::Made(Arc::new(make))
}
