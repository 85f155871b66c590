//! Live methods with crowds of callers, clients that do not read, and handlers that fail.

use futures_util::SinkExt;
use futures_util::future::join_all;
use hyper::body::Incoming;
use prost::Message as _;
use serde_json::json;
use stead_tests::Host;
use stead_tests::cart::GUEST;
use stead_tests::cluster::Setup;
use stead_tests::eventually::becomes;
use stead_tests::live_carts::LiveCarts;
use tokio_tungstenite::tungstenite::Message;

use crate::node::bad_guests::{SERVICE, ask, count};
use crate::node::sockets::{self, Socket};

fn users(carts: usize, callers: usize) -> Vec<String> {
    (0..callers).map(|caller| format!("user-{}", caller % carts)).collect()
}

async fn add_to_each(host: &Host, carts: usize) {
    let users = users(carts, carts);
    join_all(users.iter().map(async |user| host.add(user, "tea", 1).await.ok())).await;
}

#[tokio::test]
async fn the_streams_of_a_thousand_callers_go_on_when_the_owner_is_killed() {
    let mut cluster = Setup::nodes(3).start(GUEST).await;
    // The shards may not be spread evenly yet.
    let owner = (0..3).max_by_key(|node| cluster.owned(*node)).expect("nodes");
    let other = (owner + 1) % 3;
    add_to_each(cluster.host(other), 50).await;
    let callers = LiveCarts::connect(cluster.host(other), &users(50, 1_000));
    callers.all_see(1).await;
    assert!(cluster.host(owner).metric("stead_activations_total").await > 0.0, "it owns no cart");
    cluster.kill(owner);
    // With a key, the host repeats a command that it has sent to the dead node.
    let services = cluster.host(other).services.with_header("idempotency-key", "second");
    let item = json!({"productId": "tea", "name": "tea", "quantity": 1});
    for user in users(50, 50) {
        services.post(&format!("/cart/{user}/items/add"), &item).await.ok();
    }
    callers.all_see(2).await;
    assert_eq!(callers.messages(), 2_000, "a caller got an answer twice");
}

#[tokio::test]
async fn ten_thousand_callers_after_a_restart_cost_one_evaluation_for_each_entity() {
    let host = Host::with_guest(GUEST).await;
    add_to_each(&host, 100).await;
    let host = host.kill_and_restart().await;
    let callers = LiveCarts::connect(&host, &users(100, 10_000));
    callers.all_see(1).await;
    // On a busy machine a load may time out. That counts as a failed command, but runs no handler.
    let metrics = host.metrics().await;
    let mut commands = metrics.lines().filter(|line| line.starts_with("stead_commands_total"));
    let evaluations = commands.find(|line| line.contains(r#"result="ok""#)).expect("a counter");
    assert!(evaluations.ends_with(" 100"), "{evaluations}");
    assert_eq!(host.metric("stead_activations_total").await, 100.0);
    drop(callers);
    becomes("callers", 0.0, async || host.metric("stead_live_callers").await).await;
}

/// A caller that gets its answers as protobuf.
async fn watch(host: &Host, id: &str, what: &str, amount: usize) -> Socket {
    let (path, proto) = (format!("/{SERVICE}/Watch"), ("sec-websocket-protocol", "stead.proto"));
    let mut socket = sockets::open(host, &path, &[proto]).await.expect("opens");
    let request = json!({"id": id, "what": what, "amount": amount});
    socket.send(Message::text(request.to_string())).await.expect("sends");
    socket
}

#[derive(prost::Message)]
struct Response {
    #[prost(uint64, tag = "1")]
    count: u64,
}

/// The count in the next answer, and the size of the answer.
async fn next(socket: &mut Socket) -> (u64, usize) {
    let Message::Binary(answer) = sockets::next(socket).await else { panic!("no answer") };
    (Response::decode(&*answer).expect("a response").count, answer.len())
}

#[tokio::test]
async fn a_live_handler_that_traps_loops_or_writes_ends_only_its_own_stream() {
    let host = Host::with_guest("misbehaving").await;
    // INTERNAL and FAILED_PRECONDITION.
    for (what, code) in [("trap", 4013), ("loop", 4013), ("ok", 4009)] {
        let mut neighbour = watch(&host, what, "count", 0).await;
        assert_eq!(next(&mut neighbour).await.0, 0);
        let mut caller = watch(&host, what, what, 0).await;
        assert_eq!(sockets::closed(&mut caller).await.0, code, "{what}");
        assert_eq!(count(&host, what).await, "0");
        ask(&host, what, "ok", 0).await.ok();
        assert_eq!(next(&mut neighbour).await.0, 1);
    }
}

#[tokio::test]
async fn clients_that_never_read_answers_of_4_mib_hold_up_nobody_and_queue_nothing() {
    const PADDING: usize = 4 * 1024 * 1024 - 16;
    const CHANGES: u64 = 40;
    let host = Host::with_guest("misbehaving").await;
    let mut reader = watch(&host, "big", "padded", PADDING).await;
    assert_eq!(next(&mut reader).await.0, 0);
    let before = resident_mib(&host);
    let _sockets = join_all((0..40).map(|_| watch(&host, "big", "padded", PADDING))).await;
    let _streams = join_all((0..40).map(|_| watch_by_connect(&host, PADDING))).await;
    becomes("callers", 81.0, async || host.metric("stead_live_callers").await).await;
    for change in 1..=CHANGES {
        ask(&host, "big", "ok", 0).await.ok();
        let (count, bytes) = next(&mut reader).await;
        assert!(count == change && bytes > PADDING, "{count}: {bytes} bytes");
    }
    // One queue of the answers would take 160 MiB, and so would one copy for each socket or stream.
    let added = resident_mib(&host).saturating_sub(before);
    assert!(added < 150, "the host has grown by {added} MiB");
}

async fn watch_by_connect(host: &Host, amount: usize) -> http::Response<Incoming> {
    let mut message = Vec::new();
    prost::encoding::string::encode(1, &"big".to_owned(), &mut message);
    prost::encoding::string::encode(2, &"padded".to_owned(), &mut message);
    prost::encoding::uint64::encode(3, &(amount as u64), &mut message);
    let request = http::Request::post(format!("{}/{SERVICE}/Watch", host.services.base()))
        .header("content-type", "application/connect+proto")
        .body([vec![0, 0, 0, 0, message.len() as u8], message].concat().into());
    host.services.open(request.expect("a request")).await.expect("an answer")
}

fn resident_mib(host: &Host) -> u64 {
    let status =
        std::fs::read_to_string(format!("/proc/{}/status", host.pid())).expect("a process");
    let kib = status.split_whitespace().skip_while(|word| *word != "VmRSS:").nth(1);
    kib.expect("VmRSS").parse::<u64>().expect("a number") / 1024
}
