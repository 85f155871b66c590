//! Customers fill their carts while one of three nodes is killed, one is added and one is drained.
//! Then every acknowledged item must be in its cart exactly once.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, RwLock};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use serde_json::{Value, json};

use crate::host::Host;
use crate::{http, steps, tools};

const CARTS: usize = 48;
const QUIET_BETWEEN: Duration = Duration::from_secs(2);
const PAUSE_BETWEEN_ITEMS: Duration = Duration::from_millis(10);
const SETTLED_WITHIN: Duration = Duration::from_secs(90);
const POLL_EVERY: Duration = Duration::from_millis(100);
/// The cluster key. A real one is random.
const KEY: &str = "the-key-of-the-demonstration-only";

pub fn run(stead: &Path, component: &Path, dir: &Path) -> anyhow::Result<()> {
    let database =
        steps::short("postgres", "a private PostgreSQL server, with durable commits", |_| {
            Ok(stead_test_postgres::Server::start(&[]))
        })?;
    let mut nodes =
        Nodes { stead: stead.into(), dir: dir.into(), url: database.database(), all: vec![] };
    for _ in 0..3 {
        nodes.start()?;
    }
    steps::short("cluster", "three nodes share the shards", |_| nodes.settle())?;
    nodes.all[0].host.deploy(component)?;

    let doors = Arc::new(Doors::default());
    doors.open(&nodes);
    let enter = |number| {
        let doors = doors.clone();
        spawn(move || shop(number, &doors))
    };
    let customers: Vec<_> = (0..CARTS).map(enter).collect();
    steps::short("shop", &format!("{CARTS} customers fill their carts"), |_| {
        sleep(QUIET_BETWEEN);
        Ok(())
    })?;

    let mut phases = Vec::new();
    phases.push(Phase::watch("one node killed", &doors, || {
        let node = nodes.all.remove(2);
        let pid = node.host.pid();
        steps::short("kill", "", |text| {
            *text = format!("kill -9 {pid} ({}): {}", node.name, node.host.kill()?);
            doors.open(&nodes);
            Ok(())
        })?;
        steps::short("take over", "the other nodes own its shards", |_| nodes.settle())
    })?);
    phases.push(Phase::watch("one node added", &doors, || {
        nodes.start()?;
        doors.open(&nodes);
        steps::short("balance", "the new node has its share of the shards", |_| nodes.settle())
    })?);
    phases.push(Phase::watch("one node drained", &doors, || {
        let id = nodes.node_id(0)?;
        let mut drain = nodes.all[1].host.client();
        drain.args(["cluster", "drain", &id]);
        let typed = tools::show(&drain);
        steps::short("drain", &typed, |_| tools::output(&mut drain))?;
        let node = nodes.all.remove(0);
        doors.open(&nodes);
        sleep(QUIET_BETWEEN);
        steps::short("stop", &format!("SIGTERM to {}", node.name), |_| node.host.terminate())
    })?);

    doors.closed.store(true, Ordering::SeqCst);
    let carts = customers
        .into_iter()
        .map(|customer| customer.join().unwrap_or_else(|_| bail!("a customer panicked")));
    let carts = carts.collect::<anyhow::Result<Vec<_>>>()?;
    steps::short("check", "every acknowledged item is in its cart, exactly once", |text| {
        let items: usize = carts.iter().map(|cart| cart.acknowledged.len()).sum();
        for (n, cart) in carts.iter().enumerate() {
            verify(&nodes, n, cart)?;
        }
        *text = format!("all {items} acknowledged items are in their carts, once");
        Ok(())
    })?;
    table(&phases, &carts);
    ensure!(phases[2].repeated == 0, "draining a node failed {} calls", phases[2].repeated);
    Ok(())
}

struct Node {
    name: String,
    host: Host,
}

struct Nodes {
    stead: PathBuf,
    dir: PathBuf,
    url: String,
    all: Vec<Node>,
}

impl Nodes {
    fn start(&mut self) -> anyhow::Result<()> {
        let number = (1..).find(|n| !self.dir.join(format!("node-{n}")).exists()).unwrap_or(1);
        let name = format!("node-{number}");
        let dir = self.dir.join(&name);
        std::fs::create_dir_all(&dir)?;
        let host = Host::start(&self.stead, &dir, &name, |command| {
            command.args(["--peer", "127.0.0.1:0"]);
            command.env("STEAD_STORE", &self.url).env("STEAD_CLUSTER_KEY", KEY);
            if let Some(first) = self.all.first() {
                command.args(["--join", &first.host.peer]);
            }
        })?;
        self.all.push(Node { name, host });
        Ok(())
    }

    /// Waits until every shard has an owner and each node holds at least 70 % of its fair share.
    fn settle(&self) -> anyhow::Result<()> {
        let deadline = Instant::now() + SETTLED_WITHIN;
        loop {
            let status = http::get(&self.all[0].host.admin, "/v1/cluster")?;
            let total = number(&status["shards"]["total"]);
            let held: Vec<u64> = self
                .all
                .iter()
                .map(|node| http::get(&node.host.admin, "/v1/node"))
                .map(|node| Ok(number(&node?["shardsHeld"])))
                .collect::<anyhow::Result<_>>()?;
            let fair = total / self.all.len() as u64;
            if held.iter().sum::<u64>() == total && held.iter().all(|held| held * 10 >= fair * 7) {
                return Ok(());
            }
            ensure!(
                Instant::now() < deadline,
                "the cluster did not settle: {held:?} of {total} shards"
            );
            sleep(POLL_EVERY);
        }
    }

    fn node_id(&self, index: usize) -> anyhow::Result<String> {
        let node = http::get(&self.all[index].host.admin, "/v1/node")?;
        Ok(node["nodeId"].as_str().context("the node has no id")?.to_owned())
    }
}

/// Protobuf's JSON has 64-bit numbers as strings.
fn number(value: &Value) -> u64 {
    value.as_u64().or_else(|| value.as_str()?.parse().ok()).unwrap_or_default()
}

/// The nodes that customers may call now.
#[derive(Default)]
struct Doors {
    open: RwLock<Vec<String>>,
    closed: AtomicBool,
    repeated: AtomicU64,
    next: AtomicUsize,
}

impl Doors {
    fn open(&self, nodes: &Nodes) {
        let doors = nodes.all.iter().map(|node| node.host.services.clone()).collect();
        *self.open.write().expect("no customer panics") = doors;
    }

    /// Takes the nodes in turn.
    fn pick(&self) -> String {
        let open = self.open.read().expect("no customer panics");
        open[self.next.fetch_add(1, Ordering::Relaxed) % open.len()].clone()
    }
}

struct Cart {
    acknowledged: BTreeSet<String>,
    /// When each item was acknowledged.
    times: Vec<Instant>,
}

/// Adds one item after the other. A call that fails is repeated with the same idempotency key.
fn shop(number: usize, doors: &Doors) -> anyhow::Result<Cart> {
    let mut cart = Cart { acknowledged: BTreeSet::new(), times: Vec::new() };
    let path = format!("/cart/{}/items/add", customer(number));
    while !doors.closed.load(Ordering::SeqCst) {
        let product = format!("item-{}", cart.times.len());
        let item = json!({"productId": product, "name": product, "quantity": 1});
        let key = format!("{}-{product}", customer(number));
        let begun = Instant::now();
        while let Err(error) = http::post(&doors.pick(), &path, &item, Some(&key)) {
            doors.repeated.fetch_add(1, Ordering::Relaxed);
            ensure!(begun.elapsed() < SETTLED_WITHIN, "{key} keeps failing: {error:#}");
            sleep(PAUSE_BETWEEN_ITEMS);
        }
        cart.acknowledged.insert(product);
        cart.times.push(Instant::now());
        sleep(PAUSE_BETWEEN_ITEMS);
    }
    Ok(cart)
}

fn customer(number: usize) -> String {
    format!("customer-{number}")
}

fn verify(nodes: &Nodes, number: usize, cart: &Cart) -> anyhow::Result<()> {
    let path = format!("/carts/{}", customer(number));
    let answer = http::get(&nodes.all[0].host.services, &path)?;
    let items = answer["items"].as_array().context("the cart is empty")?;
    for item in items {
        ensure!(item["quantity"] == 1, "{} has {item}: it was added twice", customer(number));
    }
    let found: BTreeSet<String> =
        items.iter().filter_map(|item| Some(item["productId"].as_str()?.to_owned())).collect();
    let missing: Vec<_> = cart.acknowledged.difference(&found).collect();
    ensure!(missing.is_empty(), "{} lost {missing:?}", customer(number));
    ensure!(
        items.len() == cart.acknowledged.len(),
        "{} has items that were never added",
        customer(number)
    );
    Ok(())
}

struct Phase {
    name: &'static str,
    from: Instant,
    to: Instant,
    repeated: u64,
}

impl Phase {
    fn watch(
        name: &'static str,
        doors: &Doors,
        work: impl FnOnce() -> anyhow::Result<()>,
    ) -> anyhow::Result<Self> {
        let before = doors.repeated.load(Ordering::Relaxed);
        let from = Instant::now();
        work()?;
        sleep(QUIET_BETWEEN);
        let repeated = doors.repeated.load(Ordering::Relaxed) - before;
        Ok(Self { name, from, to: Instant::now(), repeated })
    }

    /// For each cart the longest time between two acknowledgements, sorted.
    fn away(&self, carts: &[Cart]) -> Vec<Duration> {
        let longest = |cart: &Cart| {
            let gaps = cart.times.windows(2).filter(|gap| gap[1] >= self.from && gap[0] <= self.to);
            gaps.map(|gap| gap[1] - gap[0]).max().unwrap_or_default()
        };
        let mut away: Vec<Duration> = carts.iter().map(longest).collect();
        away.sort();
        away
    }
}

fn table(phases: &[Phase], carts: &[Cart]) {
    eprintln!("\n  How long carts were unavailable: the longest wait of each for its next item\n");
    eprintln!(
        "  {:<18} {:>9} {:>9} {:>9} {:>15}",
        "", "half", "99 of 100", "longest", "calls repeated"
    );
    for phase in phases {
        let away = phase.away(carts);
        let at = |percent: usize| away[(away.len() * percent / 100).min(away.len() - 1)];
        eprintln!(
            "  {:<18} {:>9} {:>9} {:>9} {:>15}",
            phase.name,
            millis(at(50)),
            millis(at(99)),
            millis(at(100)),
            phase.repeated
        );
    }
}

fn millis(time: Duration) -> String {
    format!("{} ms", time.as_millis())
}
