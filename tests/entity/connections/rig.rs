//! Nodes with the guest `rooms`, and clients of its connections. Members have real peer ports, and one shard.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use prost::Message as _;
use serde_json::{Value, json};
use stead_cluster::routes::{Route, RouteTable};
use stead_common::broker::VoidBrokers;
use stead_common::config::Secret;
use stead_common::testing::PATIENCE;
use stead_common::{Epoch, NodeId, Shard, Status};
use stead_journal::OwnedShards;
use stead_journal::memory::MemoryStore;
use stead_runtime::functions::{ClusterLinks, Functions, FunctionsSetup};
use stead_runtime::live_query::{ConnectionReceiver, ConnectionSender, LiveAnswer, LiveQueries};
use stead_runtime::request::Request;
use stead_runtime::router::tls::PeerIdentity;
use stead_runtime::router::{PeerReplicas, PeerService, Peers, serve};
use stead_runtime::topic::TopicPublisher;
use stead_runtime::view::Views;
use stead_tables::QueryDatabase;
use tokio::net::TcpListener;

use crate::node::{TestNode, becomes, grant_all};

pub const ROOMS: &str = "rooms.v1.Rooms";
pub const SHARD: Shard = Shard(0);

pub struct RoomNode {
    pub node: Arc<TestNode>,
    pub live: LiveQueries,
    functions: Functions,
}

pub struct Member {
    pub rooms: RoomNode,
    routes: RouteTable,
    address: SocketAddr,
}

pub struct Client {
    node: Arc<TestNode>,
    pub sender: ConnectionSender,
    receiver: ConnectionReceiver,
}

impl RoomNode {
    pub async fn new() -> Self {
        Self::over(&MemoryStore::default()).await
    }

    pub async fn over(store: &MemoryStore) -> Self {
        Self::start(store, OwnedShards::alone(), None).await
    }

    async fn start(
        store: &MemoryStore,
        shards: OwnedShards,
        cluster: Option<ClusterLinks>,
    ) -> Self {
        let node = TestNode::unlinked(store.clone(), 100, shards, Default::default()).await;
        if node.registry.live().services.is_empty() {
            node.deploy("rooms", &[]).await;
        }
        let views =
            Views::new(node.journal.clone(), QueryDatabase::sqlite("/nonexistent".as_ref()));
        let functions = Functions::start(FunctionsSetup {
            entities: node.entities.clone(),
            views: views.clone(),
            publisher: TopicPublisher::new(Arc::new(VoidBrokers), node.metrics.clone()),
            message_attempts_max: 1,
            cluster,
        });
        let every = Duration::from_millis(1);
        let live = LiveQueries::new(
            node.registry.clone(),
            functions.router.clone(),
            views,
            node.metrics.clone(),
            every,
        );
        Self { node: Arc::new(node), live, functions }
    }

    /// For the room `a`, unless the input names another.
    pub fn request(&self, method: &str, mut input: Value) -> Request {
        input.as_object_mut().unwrap().entry("room").or_insert(json!("a"));
        self.node.request(ROOMS, method, input)
    }

    pub async fn connect(&self, opening: Request) -> Result<Client, Status> {
        let (sender, receiver) = self.live.connect(opening, true).await?;
        Ok(Client { node: self.node.clone(), sender, receiver })
    }

    pub async fn join(&self, name: &str) -> Client {
        self.connect(self.request("Join", json!({"name": name}))).await.unwrap()
    }

    /// Reaches the room at any node.
    pub async fn order(&self, input: Value) -> Result<(), Status> {
        self.functions.router.call(self.request("Do", input)).await.map(drop)
    }

    pub async fn shout(&self, text: &str) {
        self.order(json!({"order": "shout", "text": text})).await.unwrap();
    }

    /// Of a room at this node: `names` of its connections, and the `lines` that it has stored.
    pub async fn status(&self) -> Value {
        self.node.send(self.request("Do", json!({}))).await.unwrap()
    }

    pub async fn until_names(&self, names: &[&str]) {
        becomes("the names in the room", || async { self.status().await["names"] == json!(names) })
            .await;
    }

    pub fn closes(&self, result: &str) -> f64 {
        self.node.metric(&format!("stead_connection_closes_total{{result=\"{result}\""))
    }
}

impl Member {
    /// The first one owns the shard.
    pub async fn pair() -> [Self; 2] {
        let store = MemoryStore::default();
        let pair = [Self::start(&store, 1).await, Self::start(&store, 2).await];
        for member in &pair {
            member.routes.set_addresses(
                pair.iter().map(|other| (other.routes.me(), other.address)).collect(),
            );
        }
        pair[0].take(1, &pair);
        pair
    }

    /// Becomes the owner, which these members learn.
    pub fn take(&self, epoch: u64, told: &[Self]) {
        self.rooms.node.store.set_epoch(SHARD, Epoch(epoch));
        grant_all(&self.rooms.node, epoch);
        for member in told {
            member
                .routes
                .learn(SHARD, Route { owner: Some(self.routes.me()), epoch: Epoch(epoch) });
        }
    }

    async fn start(store: &MemoryStore, number: u8) -> Self {
        let id = NodeId([number; 16]);
        let key = Secret::new("0123456789abcdef0123456789abcdef");
        let peers = Peers::new(
            id,
            PeerIdentity::new("cluster", &key, None, None).unwrap(),
            Default::default(),
        );
        let routes = RouteTable::new(id, 1);
        let replicas = PeerReplicas {
            peers: peers.clone(),
            routes: routes.clone(),
            shards: 1,
            members: Arc::new(|| None),
        };
        let links = ClusterLinks {
            routes: routes.clone(),
            peers: peers.clone(),
            replicas: Arc::new(replicas),
        };
        let rooms = RoomNode::start(store, OwnedShards::of_member(1), Some(links)).await;
        let service = PeerService {
            router: rooms.functions.router.clone(),
            peers,
            follow: Arc::new(|_| Box::pin(async { Ok(()) })),
            is_member: Arc::new(|_| Box::pin(async { true })),
            take: Arc::new(|_| Box::pin(async { false })),
            admin: Arc::new(|method, _| {
                Box::pin(async move { Err(Status::unimplemented(method)) })
            }),
        };
        let port = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = port.local_addr().unwrap();
        tokio::spawn(serve(port, service, Default::default()));
        Self { rooms, routes, address }
    }
}

impl Client {
    pub async fn send(&self, input: Value) -> bool {
        self.sender.send(self.node.request(ROOMS, "Join", input).payload).await
    }

    pub async fn next(&mut self) -> Result<Option<Arc<LiveAnswer>>, Status> {
        let next = poll_fn(|cx| self.receiver.poll_next(cx));
        tokio::time::timeout(PATIENCE, next).await.expect("a message or the end")
    }

    pub async fn hear(&mut self) -> String {
        text_of(&self.next().await.unwrap().expect("a message"))
    }

    pub async fn failure(&mut self) -> Status {
        self.next().await.err().expect("an end with an error")
    }
}

/// The first field of a response.
pub fn text_of(answer: &LiveAnswer) -> String {
    String::decode(answer.reply.clone()).unwrap()
}
