//! A cluster of the newest release is updated node by node, under load.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::path::Path;
use std::sync::{Arc, RwLock};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use hmac::{Hmac, KeyInit, Mac};
use serde_json::json;
use sha2::Sha256;
use stead_common::clock;
use stead_common::testing::PATIENCE;
use stead_tests::cluster::{Cluster, Setup};
use stead_tests::eventually::{becomes, eventually};
use stead_tests::functions::{FunctionLoad, GUESTS, move_to};
use stead_tests::host::Options;
use stead_tests::load::{Load, Outcome, try_once};
use stead_tests::model::{EVENT_SOURCED, emit, forward};
use stead_tests::rng::Rng;
use stead_tests::tenants::{self, LiveOrders, WRITE_TOKEN};
use stead_tests::{Answer, Client, cart, files};

const NODES: usize = 3;
/// Enough that each node owns some of their entities at each step.
const USERS: usize = 24;
const TENANTS: u64 = 12;
const ERASED: usize = 8;
const SECRET: &str = "5f1d7c0b9e3a48d2a6c4e8f0b1d3579bc2e4a6f8091b3d5f7e9c0a2b4d6f8a1c";
const ISSUER: &str = "https://id.test";
const AUDIENCE: &str = "shop";
const AGAIN_AFTER: Duration = Duration::from_millis(50);

/// A client with a token that was issued just now, as after a refresh.
fn as_user(services: &Client, user: &str) -> Client {
    let now_ms = clock::unix_ms();
    let claims = json!({"iss": ISSUER, "aud": AUDIENCE, "sub": user, "exp": now_ms / 1_000 + 3_600,
        "jti": now_ms.to_string()});
    let parts = [json!({"alg": "HS256"}), claims];
    let signed = parts.map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    let mut mac = Hmac::<Sha256>::new_from_slice(SECRET.as_bytes()).expect("any length");
    mac.update(signed.as_bytes());
    let signature = BASE64_URL_SAFE_NO_PAD.encode(mac.finalize().into_bytes());
    services.with_header("authorization", &format!("Bearer {signed}.{signature}"))
}

fn clients(cluster: &Cluster) -> Vec<Client> {
    cluster.services().iter().map(|services| as_user(services, "load")).collect()
}

/// Commands with idempotency keys, which are sent again at every later step of the update.
#[derive(Default)]
struct Retried {
    steps: usize,
}

impl Retried {
    /// Each user sends a new command, and then every command so far to every running node.
    async fn step(&mut self, cluster: &Cluster) {
        self.steps += 1;
        let nodes = cluster.services();
        let users = (0..USERS).map(async |user| {
            for step in (0..self.steps).rev() {
                for node in 0..nodes.len() {
                    send(&nodes[(user + node) % nodes.len()], user, step).await;
                }
            }
        });
        futures_util::future::join_all(users).await;
    }

    async fn check(&self, cluster: &Cluster) {
        for user in 0..USERS {
            for service in [EVENT_SOURCED.model, EVENT_SOURCED.two] {
                let events = cluster.host(0).events(service, &format!("user-{user}")).await;
                assert_eq!(events.len(), self.steps, "{service} user-{user}: {events:?}");
            }
        }
    }
}

/// The command stores an event, and is forwarded to an entity that stores one too.
async fn send(services: &Client, user: usize, step: usize) {
    let (id, key) = (format!("user-{user}"), format!("step-{step}"));
    let mark = emit(&format!("{step};"));
    let body = json!({"id": id, "actions": [mark, forward(&id, std::slice::from_ref(&mark))]});
    let (path, start) = (format!("/{}/Process", EVENT_SOURCED.model), Instant::now());
    loop {
        match try_once(&as_user(services, &id), "POST", &path, Some(&key), &body.to_string()).await
        {
            Outcome::Done(answer) => {
                let first: String = (0..=step).map(|step| format!("{step};")).collect();
                return assert_eq!(answer.json()["message"], first, "{key} of {id}");
            }
            Outcome::Refused(reason) | Outcome::Unknown(reason) => {
                assert!(start.elapsed() < PATIENCE, "{key} of {id}: {reason}");
            }
        }
        tokio::time::sleep(AGAIN_AFTER).await;
    }
}

/// Orders whose changes every node must show, whichever version has stored them or computed their rows.
#[derive(Default)]
struct ListedOrders {
    /// Of each order.
    events: u64,
    /// By node and tenant. A list stays open for as long as its node runs.
    live: BTreeMap<(usize, u64), LiveOrders>,
}

impl ListedOrders {
    async fn step(&mut self, cluster: &Cluster) {
        self.live.retain(|(node, _), _| cluster.is_up(*node));
        let nodes = clients(cluster);
        for (node, reader) in cluster.up().into_iter().zip(&nodes) {
            for tenant in 0..TENANTS {
                if let Entry::Vacant(place) = self.live.entry((node, tenant)) {
                    place.insert(LiveOrders::open(reader, tenant).await).shows(self.events).await;
                }
            }
        }
        for list in ["plain", "fresh"] {
            self.events += 1;
            let orders = (0..TENANTS).map(|tenant| add_and_read(&nodes, tenant, list, self.events));
            futures_util::future::join_all(orders).await;
        }
        for list in self.live.values_mut() {
            list.shows(self.events).await;
        }
    }
}

/// The first response of each node must have the new event. Only the list `plain` gets the write token.
async fn add_and_read(nodes: &[Client], tenant: u64, list: &str, events: u64) {
    let writer = &nodes[tenant as usize % nodes.len()];
    let body = tenants::addition(tenant, 1).to_string();
    let key = format!("event-{events}");
    let written = answered(writer, "POST", "/tenants.Orders/Add", Some(&key), &body).await;
    let token = written.header(WRITE_TOKEN).expect("a token");
    let path = format!("/tenants/{tenant}/{list}");
    let reads = nodes.iter().map(async |node| {
        let reader =
            if list == "plain" { node.with_header(WRITE_TOKEN, token) } else { node.clone() };
        let rows = answered(&reader, "GET", &path, None, "").await.json();
        assert_eq!(tenants::events_in(&rows), events, "{}{path}", node.base());
    });
    futures_util::future::join_all(reads).await;
}

/// Repeats a request while shards move.
async fn answered(
    services: &Client,
    method: &str,
    path: &str,
    key: Option<&str>,
    body: &str,
) -> Answer {
    eventually(path, async || match try_once(services, method, path, key, body).await {
        Outcome::Done(answer) => Ok(*answer),
        Outcome::Refused(reason) | Outcome::Unknown(reason) => Err(reason),
    })
    .await
}

fn install(binary: &Path, at: &Path) {
    let _ = std::fs::remove_file(at);
    std::os::unix::fs::symlink(binary, at).expect("a link");
}

/// Waits until the node serves the cart, and owns shards.
async fn takes_part(cluster: &Cluster, node: usize) {
    let services = as_user(&cluster.host(node).services, "operator");
    eventually(&format!("node {node} takes part"), async || {
        match (services.try_get("/carts/nobody").await?, cluster.owned(node)) {
            (status, shards) if status == 200 && shards >= 8 => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of a release"]
async fn a_rolling_update_from_the_newest_release_loses_nothing() {
    let release = files::release();
    let mut rng = Rng::from_env();
    let dir = tempfile::tempdir().expect("a directory");
    let secret = dir.path().join("secret");
    std::fs::write(&secret, SECRET).expect("a file");
    let installed = |node: usize| dir.path().join(format!("stead-{node}"));
    let mut cluster = Setup::nodes(NODES)
        .argument(&format!("--jwt-keys={}", secret.display()))
        .argument(&format!("--jwt-issuer={ISSUER}"))
        .argument(&format!("--jwt-audience={AUDIENCE}"))
        .prepare();
    for node in 0..NODES {
        install(&release, &installed(node));
        let added = cluster.try_add(|options| options.binary(&installed(node))).await;
        added.expect("a node of the release starts");
    }
    for guest in GUESTS.into_iter().chain([tenants::GUEST, cart::GUEST]) {
        cluster.host(0).deploy_file(for_release(guest).path()).await;
    }
    for node in 0..NODES {
        takes_part(&cluster, node).await;
    }
    let places = Arc::new(RwLock::new(clients(&cluster)));
    let functions = FunctionLoad::start(places.clone(), &mut rng).await;
    let carts = Load::start(clients(&cluster), &mut rng);
    let mut retried = Retried::default();
    let mut listed = ListedOrders::default();
    retried.step(&cluster).await;
    listed.step(&cluster).await;

    // The first node restarts twice, so that nodes of the release also take over what a new node has stored.
    for node in [0, 0, 1, 2] {
        carts.progress(100, PATIENCE).await;
        functions.progress(20, PATIENCE).await;
        cluster.terminate(node, PATIENCE).await;
        move_to(&places, clients(&cluster));
        retried.step(&cluster).await;
        listed.step(&cluster).await;
        install(&files::binary(), &installed(node));
        cluster.restart(node).await;
        takes_part(&cluster, node).await;
        move_to(&places, clients(&cluster));
        retried.step(&cluster).await;
        listed.step(&cluster).await;
    }
    carts.progress(100, PATIENCE).await;
    functions.progress(20, PATIENCE).await;
    cluster.terminate(1, PATIENCE).await;
    move_to(&places, clients(&cluster));
    retried.step(&cluster).await;
    listed.step(&cluster).await;
    cluster.restart(1).await;
    takes_part(&cluster, 1).await;
    cluster.all_owned(PATIENCE).await;
    let carts = carts.stop().await;
    functions.stop_and_check(cluster.host(0)).await;
    carts.check(cluster.host(0)).await;
    retried.check(&cluster).await;
    cluster.check_rows();
}

const VIEW: &str = "stead.tck.v1.ModelView";

/// Each user stores a value.
async fn all_emit(cluster: &Cluster, value: &str) {
    let path = format!("/{}/Process", EVENT_SOURCED.model);
    for user in 0..USERS {
        let body = json!({"id": format!("user-{user}"), "actions": [emit(value)]});
        cluster.host(user % 2).services.post(&path, &body).await.ok();
    }
}

async fn both_erase(cluster: &Cluster) {
    let path = format!("/{}/Call", EVENT_SOURCED.two);
    let erasures = (0..ERASED).map(async |user| {
        let (id, host) = (format!("erased-{user}"), cluster.host(user % 2));
        host.services.post(&path, &json!({"id": id, "actions": [emit("a")]})).await.ok();
        let entity = format!("/v1/entities/{}/{id}", EVENT_SOURCED.two);
        host.admin.post(&format!("{entity}:erase"), &json!({})).await.ok();
        let events = format!("{entity}/events?showDeleted=true");
        becomes(&events, 404, async || host.admin.get(&events).await.status.as_u16()).await;
    });
    futures_util::future::join_all(erasures).await;
}

/// Waits until both nodes serve this row for each user.
async fn rows_become(cluster: &Cluster, text: &str) {
    let path = format!("/{VIEW}/Get");
    for (node, user) in (0..2).flat_map(|node| (0..USERS).map(move |user| (node, user))) {
        let body = json!({"id": format!("user-{user}")});
        eventually(&format!("node {node} has {text:?} for user-{user}"), async || {
            let row = cluster.host(node).services.post(&path, &body).await.json();
            if row["text"] == text { Ok(()) } else { Err(row.to_string()) }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of a release"]
async fn views_are_served_and_rebuilt_beside_a_node_of_the_newest_release() {
    let release = files::release();
    let dir = tempfile::tempdir().expect("a directory");
    let installed = dir.path().join("stead");
    install(&release, &installed);
    let mut cluster = Setup::nodes(2).prepare();
    cluster.try_add(|options| options.binary(&installed)).await.expect("the release starts");
    for guest in ["tck-every-kind", cart::GUEST] {
        cluster.host(0).deploy_file(for_release(guest).path()).await;
    }
    takes_part(&cluster, 0).await;
    let carts = Load::start(cluster.services(), &mut Rng::from_env());
    carts.progress(100, PATIENCE).await;
    cluster.add().await;
    takes_part(&cluster, 1).await;
    carts.progress(100, PATIENCE).await;
    carts.stop().await.check(cluster.host(0)).await;
    all_emit(&cluster, "a").await;
    rows_become(&cluster, "a").await;

    // Other code under the same version needs new rows, which each node computes for its own shards.
    let module = for_release("tck-changed-view");
    let changed = module.path().display().to_string();
    cluster.host(1).stead(&["deploy", &changed]).await.ok();
    all_emit(&cluster, "1").await;
    rows_become(&cluster, "A1").await;

    cluster.terminate(0, PATIENCE).await;
    let refused = cluster.refuses(0).await;
    assert!(refused.log.contains("was set up by a newer stead"), "{refused}");
    install(&files::binary(), &installed);
    cluster.restart(0).await;
    takes_part(&cluster, 0).await;
    all_emit(&cluster, "2").await;
    rows_become(&cluster, "A12").await;
    cluster.check_rows();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of a release"]
async fn a_node_of_the_newest_release_takes_part_until_a_later_feature_is_in_use() {
    let release = files::release();
    let mut cluster = Setup::nodes(2).prepare();
    // Otherwise the tombstones of erasures stay for a day.
    let brief = |options: Options| options.env("STEAD_TEST_SMALL_LIMITS", "TOMBSTONE_KEPT");
    cluster.try_add(|options| brief(options).binary(&release)).await.expect("the release starts");
    for guest in ["tck-every-kind", cart::GUEST] {
        cluster.host(0).deploy_file(for_release(guest).path()).await;
    }
    cluster.try_add(brief).await.expect("the node starts");
    takes_part(&cluster, 1).await;
    let version = env!("CARGO_PKG_VERSION");
    let status = cluster.host(1).stead(&["cluster", "status"]).await.ok().stdout;
    assert_eq!(status.matches(&format!(" {version} ")).count(), 1, "{status}");

    both_erase(&cluster).await;

    let with_event_times = files::guest(cart::GUEST).display().to_string();
    let refusal = cluster.host(1).stead(&["deploy", &with_event_times]).await.stderr;
    assert!(refusal.contains("nodes-outdated"), "{refusal}");

    let old = format!("version <> '{version}'");
    let fence =
        format!("UPDATE node SET state = 'fenced', incarnation = incarnation + 1 WHERE {old}");
    let members = format!("SELECT count(*) FROM node WHERE {old} AND state = 'active'");
    cluster.sql(&fence);
    becomes("the members of the release", 1, async || cluster.number(&members)).await;

    // The other node's row stands for a later version, which begins to use a feature of its own.
    cluster.sql(&format!(
        "BEGIN; {fence}; UPDATE node SET schema_version = 255 WHERE NOT {old}; \
         DELETE FROM admitted_level WHERE level < 255; COMMIT"
    ));
    let log = cluster.ended(0, PATIENCE).await;
    assert!(log.contains("uses features of level 255"), "{log}");
    assert_eq!(cluster.number(&members), 0);
}

fn for_release(guest: &str) -> tempfile::NamedTempFile {
    files::for_release(&files::guest(guest))
}
