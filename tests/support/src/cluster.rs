//! A cluster of hosts on one PostgreSQL server, with methods to disturb it.

mod addresses;

pub mod net;

pub mod relay;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::client::Client;
use crate::eventually::becomes;
use crate::host::{Host, Options, Refused, Stopped};
use crate::postgres::Server;
use addresses::AddressBlock;
use net::Net;
use relay::Relay;
use stead_common::testing::PATIENCE;

pub const KEY: &str = "a cluster key for tests, of no value";
const ADMIN_TOKEN: &str = "token-of-a-test";
const SERVICES_PORT: u16 = 7832;
const ADMIN_PORT: u16 = 7833;
const PEER_PORT: u16 = 7834;
pub const SHARDS: u32 = 64;

/// The options of a cluster.
#[derive(Default)]
pub struct Setup {
    nodes: usize,
    shards: Option<u32>,
    is_networked: bool,
    is_relayed: bool,
    has_clock: bool,
    server: Option<Server>,
    arguments: Vec<String>,
}

impl Setup {
    pub fn nodes(nodes: usize) -> Self {
        Self { nodes, ..Self::default() }
    }

    /// Sets the number of shards; the default is [`SHARDS`].
    pub fn shards(mut self, shards: u32) -> Self {
        self.shards = Some(shards);
        self
    }

    /// Gives each node its own network namespace, so that they can be partitioned.
    pub fn networked(mut self) -> Self {
        self.is_networked = true;
        self
    }

    /// Makes the nodes reach each other through relays.
    pub fn relayed(mut self) -> Self {
        self.is_relayed = true;
        self
    }

    /// Gives the nodes wall clocks that can be moved.
    pub fn with_clocks(mut self) -> Self {
        self.has_clock = true;
        self
    }

    /// Uses a database server of its own, which can be stopped.
    pub fn server(mut self, server: Server) -> Self {
        self.server = Some(server);
        self
    }

    /// Adds an argument for every node.
    pub fn argument(mut self, argument: &str) -> Self {
        self.arguments.push(argument.into());
        self
    }

    /// Starts the cluster, deploys a guest, and waits until every shard has an owner.
    pub async fn start(self, guest: &str) -> Cluster {
        let mut cluster = self.prepare();
        for _ in 0..cluster.setup.nodes {
            cluster.add().await;
        }
        cluster.host(0).deploy(guest).await;
        cluster.all_owned(PATIENCE).await;
        cluster.all_serve().await;
        cluster
    }

    /// Prepares a cluster without nodes.
    pub fn prepare(self) -> Cluster {
        let server = self.server.as_ref().unwrap_or_else(|| Server::shared());
        let url = server.database();
        let database = url.rsplit('/').next().expect("a name").to_owned();
        let dir = tempfile::Builder::new().prefix("stead-cluster-").tempdir().expect("a directory");
        Cluster {
            nodes: Vec::new(),
            net: self.is_networked.then(Net::new),
            addresses: AddressBlock::claim(),
            database,
            dir,
            setup: self,
        }
    }
}

/// A running cluster. Dropping it kills the nodes.
pub struct Cluster {
    nodes: Vec<Node>,
    net: Option<Net>,
    addresses: AddressBlock,
    database: String,
    dir: TempDir,
    setup: Setup,
}

pub struct Node {
    state: State,
    /// The relay between this node and the store.
    pub store: Relay,
    /// The relay between the other nodes and this one.
    pub peer: Option<Relay>,
    clock: Option<PathBuf>,
}

enum State {
    Up(Box<Host>),
    Down(Box<Stopped>),
    /// Between up and down.
    Moving,
}

impl Cluster {
    pub fn server(&self) -> &Server {
        self.setup.server.as_ref().unwrap_or_else(|| Server::shared())
    }

    /// The name of the cluster's database.
    pub fn database(&self) -> &str {
        &self.database
    }

    pub fn net(&self) -> &Net {
        self.net.as_ref().expect("the nodes have networks of their own")
    }

    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    pub fn node(&self, node: usize) -> &Node {
        &self.nodes[node]
    }

    /// The host of a running node.
    #[track_caller]
    pub fn host(&self, node: usize) -> &Host {
        match &self.nodes[node].state {
            State::Up(host) => host,
            State::Down(_) | State::Moving => panic!("node {node} is down"),
        }
    }

    pub fn is_up(&self, node: usize) -> bool {
        matches!(self.nodes[node].state, State::Up(_))
    }

    /// The running nodes, including suspended ones.
    pub fn up(&self) -> Vec<usize> {
        (0..self.len()).filter(|node| self.is_up(*node)).collect()
    }

    /// A client for the services of each running node.
    pub fn services(&self) -> Vec<Client> {
        self.up().into_iter().map(|node| self.host(node).services.clone()).collect()
    }

    /// Starts another node.
    pub async fn add(&mut self) -> usize {
        let options = self.options().await;
        let node = self.nodes.len() - 1;
        let host = options.start().await;
        self.nodes[node].state = State::Up(Box::new(host));
        node
    }

    /// Tries to start another node, with additional options.
    pub async fn try_add(
        &mut self,
        with: impl FnOnce(Options) -> Options,
    ) -> Result<usize, Refused> {
        let options = with(self.options().await);
        let node = self.nodes.len() - 1;
        let host = options.try_start().await?;
        self.nodes[node].state = State::Up(Box::new(host));
        Ok(node)
    }

    /// The options of the next node.
    async fn options(&mut self) -> Options {
        let node = self.nodes.len();
        let outside: IpAddr = match &mut self.net {
            Some(net) => {
                net.add();
                net.outside().into()
            }
            None => Ipv4Addr::LOCALHOST.into(),
        };
        let server = SocketAddr::from((Ipv4Addr::LOCALHOST, self.server().port()));
        let store = Relay::start((outside, 0).into(), server).await;
        let own = self.address(node);
        let peer_address = SocketAddr::from((own, PEER_PORT));
        let peer = match self.setup.is_relayed {
            true => Some(Relay::start((outside, 0).into(), peer_address).await),
            false => None,
        };
        let url = format!("postgres://postgres@{}/{}", store.address(), self.database);
        let mut options = Options::default()
            // The ports stay the same after a restart, because clients keep the address.
            .listen(&format!("{own}:{SERVICES_PORT}"))
            .admin(&format!("{own}:{ADMIN_PORT}"))
            .data(&self.dir.path().join(format!("data-{node}")))
            .argument("--peer")
            .argument(&peer_address.to_string())
            .argument("--shards")
            .argument(&self.setup.shards.unwrap_or(SHARDS).to_string())
            .env("STEAD_STORE", &url)
            .env("STEAD_CLUSTER_KEY", KEY);
        if let Some(relay) = &peer {
            options = options.argument("--advertise").argument(&relay.address().to_string());
        }
        for seed in 0..node {
            options = options.argument("--join").argument(&self.peer_address(seed).to_string());
        }
        if let Some(net) = &self.net {
            options = options.network(net.namespace(node)).admin_token(ADMIN_TOKEN);
        }
        let clock = self.setup.has_clock.then(|| self.dir.path().join(format!("clock-{node}")));
        if let Some(file) = &clock {
            options = with_clock(options, file);
        }
        for argument in &self.setup.arguments {
            options = options.argument(argument);
        }
        self.nodes.push(Node { state: State::Moving, store, peer, clock });
        options
    }

    fn address(&self, node: usize) -> Ipv4Addr {
        match &self.net {
            Some(net) => net.address(node),
            None => self.addresses.loopback(node),
        }
    }

    /// Kills the node with SIGKILL.
    pub fn kill(&mut self, node: usize) {
        let state = std::mem::replace(&mut self.nodes[node].state, State::Moving);
        self.nodes[node].state = match state {
            State::Up(host) => State::Down(Box::new(host.kill())),
            other => other,
        };
    }

    /// Sends SIGTERM, and checks that the node exits with code 0.
    pub async fn terminate(&mut self, node: usize, within: Duration) {
        let state = std::mem::replace(&mut self.nodes[node].state, State::Moving);
        self.nodes[node].state = match state {
            State::Up(host) => State::Down(Box::new(host.terminate(within).await)),
            other => other,
        };
    }

    /// Checks that a node that has had its signal exits with code 0.
    pub async fn stopped(&mut self, node: usize, within: Duration) {
        let state = std::mem::replace(&mut self.nodes[node].state, State::Moving);
        self.nodes[node].state = match state {
            State::Up(host) => State::Down(Box::new(host.stopped(within).await)),
            other => other,
        };
    }

    /// Waits until the node ends by itself with an error, and returns its log.
    pub async fn ended(&mut self, node: usize, within: Duration) -> String {
        let State::Up(host) = &mut self.nodes[node].state else { panic!("node {node} is down") };
        let status = host.ended(within).await;
        let log = host.log();
        assert_eq!(status.code(), Some(1), "{log}");
        self.nodes[node].state = State::Moving;
        log
    }

    /// Starts the node again on the same directory.
    pub async fn restart(&mut self, node: usize) {
        let state = std::mem::replace(&mut self.nodes[node].state, State::Moving);
        self.nodes[node].state = match state {
            State::Down(stopped) => State::Up(Box::new(stopped.start().await)),
            other => other,
        };
    }

    /// Starts the node again, and checks that it refuses to start. It stays down.
    pub async fn refuses(&self, node: usize) -> Refused {
        let State::Down(stopped) = &self.nodes[node].state else {
            panic!("node {node} is not down")
        };
        match Stopped::clone(stopped).try_start().await {
            Ok(_) => panic!("node {node} has started"),
            Err(refused) => refused,
        }
    }

    pub fn host_mut(&mut self, node: usize) -> &mut Host {
        match &mut self.nodes[node].state {
            State::Up(host) => host,
            State::Down(_) | State::Moving => panic!("node {node} is down"),
        }
    }

    /// Forgets a node that ended by itself.
    pub fn bury(&mut self, node: usize) {
        self.nodes[node].state = State::Moving;
    }

    /// The address at which other nodes reach this one.
    pub fn peer_address(&self, node: usize) -> SocketAddr {
        match &self.nodes[node].peer {
            Some(relay) => relay.address(),
            None => (self.address(node), PEER_PORT).into(),
        }
    }

    /// Makes another server the cluster's. The relays of the nodes must lead to it already.
    pub fn is_served_by(&mut self, server: Server) {
        self.setup.server = Some(server);
    }

    /// Suspends the process with SIGSTOP; its connections stay open.
    pub fn freeze(&self, node: usize) {
        self.host(node).signal(libc::SIGSTOP);
    }

    pub fn thaw(&self, node: usize) {
        self.host(node).signal(libc::SIGCONT);
    }

    /// Sets a node's wall clock to `seconds` from the true time.
    pub fn move_clock(&self, node: usize, seconds: i64) {
        let file = self.nodes[node].clock.as_ref().expect("the nodes have clocks of their own");
        write_clock(file, seconds);
    }

    /// Runs SQL on the cluster's database.
    pub fn sql(&self, sql: &str) -> String {
        self.server().sql(&self.database, sql)
    }

    pub fn number(&self, sql: &str) -> i64 {
        let text = self.sql(sql);
        text.parse().unwrap_or_else(|_| panic!("{sql}: {text:?} is not a number"))
    }

    /// Waits until each shard is owned by a running node.
    pub async fn all_owned(&self, within: Duration) {
        let ids: Vec<_> = self.up().into_iter().map(|node| self.node_id(node)).collect();
        let (ids, shards) = (ids.join("', '"), self.setup.shards.unwrap_or(SHARDS));
        let orphans = format!(
            "SELECT (SELECT count(*) FROM shard WHERE owner IS NULL OR encode(owner, 'hex') NOT IN ('{ids}'))
             + CASE WHEN (SELECT count(*) FROM shard) = {shards} THEN 0 ELSE 1000 END"
        );
        let start = Instant::now();
        loop {
            let left = self.number(&orphans);
            if left == 0 {
                return;
            }
            assert!(start.elapsed() < within, "{left} shards without owner after {within:?}");
            crate::eventually::back_off(start).await;
        }
    }

    /// 32 hexadecimal digits.
    pub fn node_id(&self, node: usize) -> String {
        let file = self.host(node).data().join("node-id");
        let text = std::fs::read_to_string(&file).expect("the node has an identity");
        text.chars().filter(char::is_ascii_hexdigit).collect::<String>().to_lowercase()
    }

    /// The number of shards that a node owns according to the store.
    pub fn owned(&self, node: usize) -> i64 {
        let id = self.node_id(node);
        self.number(&format!("SELECT count(*) FROM shard WHERE owner = '\\x{id}'"))
    }

    /// How often each running node was registered or declared dead. Planned moves of shards, which
    /// continue for a while after a start, do not change it.
    pub fn lives(&self) -> Vec<i64> {
        let life = |node| {
            let id = self.node_id(node);
            self.number(&format!("SELECT incarnation FROM node WHERE node_id = '\\x{id}'"))
        };
        self.up().into_iter().map(life).collect()
    }

    /// Waits until every node answers a call of the cart.
    pub async fn all_serve(&self) {
        for services in self.services() {
            let serves =
                async || services.try_get("/carts/nobody").await.is_ok_and(|status| status == 200);
            becomes(&format!("{} serves", services.base()), true, serves).await;
        }
    }

    /// Checks what must always be true of the rows. Old states of value entities are deleted, so
    /// their shards may lack offsets, but never the newest.
    pub fn check_rows(&self) {
        let gaps = "SELECT count(*) FROM (SELECT shard_id, count(*) n, min(off) low, max(off) high
                    FROM journal GROUP BY shard_id) j JOIN shard_feed USING (shard_id)
                    WHERE end_off <> high + 1 OR n <> high - low + 1 AND shard_id NOT IN
                        (SELECT shard_id FROM journal GROUP BY shard_id, journal, id HAVING min(seq) > 1)";
        assert_eq!(self.number(gaps), 0, "offsets of a shard have a gap, or lack the newest");
        let gaps =
            "SELECT count(*) FROM (SELECT count(*) n, min(seq) low, max(seq) high FROM journal
                    GROUP BY shard_id, journal, id) e WHERE n <> high - low + 1";
        assert_eq!(self.number(gaps), 0, "the events of an entity have a gap");
        let back = "SELECT count(*) FROM (SELECT epoch, lag(epoch) OVER (PARTITION BY shard_id ORDER BY off)
                    AS before FROM journal) e WHERE epoch < before";
        assert_eq!(
            self.number(back),
            0,
            "an event was written under an older epoch than its predecessor"
        );
        assert_eq!(self.number("SELECT count(*) FROM shard WHERE halted IS NOT NULL"), 0);
    }
}

/// The host gets a wall clock of its own, which [`write_clock`] sets.
pub fn with_clock(options: Options, file: &Path) -> Options {
    write_clock(file, 0);
    options
        .env("LD_PRELOAD", &crate::files::faketime())
        .env("FAKETIME_TIMESTAMP_FILE", &file.display().to_string())
        .env("FAKETIME_NO_CACHE", "1")
        .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
}

/// Sets the clock to `seconds` from the true time.
pub fn write_clock(file: &Path, seconds: i64) {
    let partial = file.with_extension("partial");
    std::fs::write(&partial, format!("{seconds:+}\n")).expect("the clock can be written");
    std::fs::rename(&partial, file).expect("the clock can be set");
}
