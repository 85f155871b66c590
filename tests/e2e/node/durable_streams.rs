//! Journals for clients of the Durable Streams protocol.

use futures_util::future::join_all;
use http::Method;
use stead_tests::cli::stead;
use stead_tests::eventually::becomes;
use stead_tests::host::Options;
use stead_tests::streamed::StreamedLines;
use stead_tests::{Client, Host};

use crate::node::edges::{TOKEN as ADA, host_checking_tokens};

pub const GUEST: &str = "durable-streams";
pub const EVE: &str = "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJldmUiLCJleHAiOjQxMDI0NDQ4MDB9.VSJwYMBMbVpd-3PkQTTMAe78YjruwCh_BJ3ne8AgtHs";
const STREAM: &str = "/v1/stream/notes";

async fn write(client: &Client, method: Method, text: &str) -> String {
    let answer = client.send(method, STREAM, "text/plain", text.to_owned()).await;
    assert!(answer.status.is_success(), "{}", answer.text());
    answer.header("stream-next-offset").expect("an offset").to_owned()
}

/// The first line of the next `data` event; none at the end.
pub async fn next_data(events: &mut StreamedLines) -> Option<String> {
    while events.next().await? != "event: data" {}
    Some(events.next().await?.strip_prefix("data:")?.to_owned())
}

#[tokio::test]
async fn tokens_and_the_entity_decide_who_reads_which_events() {
    let (host, _keys) = host_checking_tokens().await;
    host.deploy(GUEST).await;
    let bearer = |token| format!("Bearer {token}");
    let [ada, eve] =
        [ADA, EVE].map(|token| host.services.with_header("authorization", &bearer(token)));
    write(&eve, Method::PUT, "of Eve").await;
    let live = format!("{STREAM}?offset=-1&live=sse");
    let mut events = host.services.lines(&live, &[("authorization", &bearer(EVE))]).await;
    assert_eq!(next_data(&mut events).await.as_deref(), Some("of Eve"));
    let old = write(&eve, Method::POST, "more").await;
    assert_eq!(next_data(&mut events).await.as_deref(), Some("more"));

    write(&eve, Method::DELETE, "").await;
    write(&ada, Method::PUT, "of Ada").await;
    assert_eq!(next_data(&mut events).await, None, "a reader that waits loses its access, too");
    for mode in ["", "&live=long-poll", "&live=sse"] {
        let path = format!("{STREAM}?offset={old}{mode}");
        host.services.get(&path).await.refused(401, "unauthenticated");
        eve.get(&path).await.refused(403, "permission_denied");
        ada.get(&path).await.refused(410, "out_of_range");
    }
    assert_eq!(ada.get(STREAM).await.text(), "of Ada");
    let history = ada.get("/v1/history/notes").await.ok();
    let types: Vec<_> = history.as_array().expect("a list").iter().map(|it| &it["type"]).collect();
    assert_eq!(types, ["streams.Created", "streams.Deleted", "streams.Created"]);
}

#[tokio::test]
async fn a_fork_needs_access_to_its_source_and_outlives_it() {
    let (host, _keys) = host_checking_tokens().await;
    host.deploy(GUEST).await;
    let caller =
        |host: &Host, token| host.services.with_header("authorization", &format!("Bearer {token}"));
    let fork = async |token| {
        let forking = caller(&host, token).with_header("stream-forked-from", STREAM);
        forking.send(Method::PUT, "/v1/stream/copy", "text/plain", " and more".to_owned()).await
    };
    let offset = write(&caller(&host, ADA), Method::PUT, "of Ada").await;
    fork(EVE).await.refused(403, "permission_denied");
    assert_eq!(fork(ADA).await.status, 201);
    write(&caller(&host, ADA), Method::DELETE, "").await;

    let host = host.kill_and_restart().await;
    let ada = caller(&host, ADA);
    ada.get(STREAM).await.refused(410, "out_of_range");
    assert_eq!(ada.get("/v1/stream/copy").await.text(), "of Ada and more");
    assert_eq!(ada.get(&format!("/v1/stream/copy?offset={offset}")).await.text(), " and more");
    caller(&host, EVE).get("/v1/stream/copy").await.refused(403, "permission_denied");
}

#[tokio::test]
async fn racing_requests_for_one_fork_make_it_once_and_leave_no_hold_on_its_source() {
    let host = Host::with_guest(GUEST).await;
    write(&host.services, Method::PUT, "first").await;
    let (forking, copy) =
        (host.services.with_header("stream-forked-from", STREAM), "/v1/stream/copy");
    let fork = || forking.send(Method::PUT, copy, "text/plain", String::new());
    let answers = join_all((0..8).map(|_| fork())).await;
    let mut statuses: Vec<_> = answers.iter().map(|answer| answer.status.as_u16()).collect();
    statuses.sort_unstable();
    assert_eq!(statuses, [200, 200, 200, 200, 200, 200, 200, 201]);

    write(&host.services, Method::DELETE, "").await;
    assert_eq!(host.services.get(copy).await.text(), "first");
    assert_eq!(
        host.services.send(Method::DELETE, copy, "text/plain", String::new()).await.status,
        204
    );
    becomes("the source's status", 404, async || host.services.get(STREAM).await.status.as_u16())
        .await;
}

#[tokio::test]
async fn the_name_of_a_deleted_stream_is_free_when_a_long_chain_of_its_forks_is_gone() {
    let host = Host::with_guest(GUEST).await;
    let paths: Vec<_> = (0..20).map(|depth| format!("{STREAM}/{depth}")).collect();
    let mut client = host.services.clone();
    for path in &paths {
        assert_eq!(client.send(Method::PUT, path, "text/plain", "x".to_owned()).await.status, 201);
        client = host.services.with_header("stream-forked-from", path);
    }
    assert_eq!(host.services.get(&paths[19]).await.text(), "x".repeat(20));
    for path in &paths {
        let deleted = host.services.send(Method::DELETE, path, "text/plain", String::new()).await;
        assert_eq!(deleted.status, 204);
    }
    let first = async || host.services.get(&paths[0]).await.status.as_u16();
    becomes("the status of the first stream", 404, first).await;
}

#[tokio::test]
async fn a_long_stream_comes_in_pages_whose_offsets_survive_a_restart() {
    let host = Host::with_guest(GUEST).await;
    write(&host.services, Method::PUT, "").await;
    let parts = ["a", "b", "c", "d"].map(|letter| letter.repeat(200_000));
    for part in &parts {
        write(&host.services, Method::POST, part).await;
    }
    let mut page = host.services.get(STREAM).await;
    assert_eq!(page.header("stream-up-to-date"), None);
    let mut read = page.text();
    let host = host.kill_and_restart().await;
    while page.header("stream-up-to-date").is_none() {
        let offset = page.header("stream-next-offset").expect("an offset");
        page = host.services.get(&format!("{STREAM}?offset={offset}")).await;
        read += &page.text();
    }
    assert!(read == parts.concat(), "{} bytes", read.len());

    let get = async |query: &str| host.services.get(&format!("{STREAM}?{query}")).await;
    get(&format!("offset={}", u64::MAX)).await.refused(400, "out_of_range");
    for query in ["offset=99999999999999999999", "offset=1", "offset=-1&live=always"] {
        get(query).await.refused(400, "invalid_argument");
    }
}

#[tokio::test]
async fn a_restored_store_refuses_the_offsets_of_events_that_it_has_lost() {
    let host = Host::with_guest(GUEST).await;
    let [backup, data] =
        ["backup", "restored"].map(|name| host.dir().join(name).display().to_string());
    let kept = write(&host.services, Method::PUT, "kept;").await;
    stead(&["store", "backup", &backup, "--data", &host.data().to_string_lossy()]).await.ok();
    let lost = write(&host.services, Method::POST, "lost;").await;
    stead(&["store", "restore", &backup, "--data", &data]).await.ok();

    let restored = Options::default().data(std::path::Path::new(&data)).start().await;
    let read = async |from: &str| restored.services.get(&format!("{STREAM}?offset={from}")).await;
    for text in ["a;", "b;", "c;"] {
        for mode in ["", "&live=long-poll", "&live=sse"] {
            read(&format!("{lost}{mode}")).await.refused(410, "out_of_range");
        }
        write(&restored.services, Method::POST, text).await;
    }
    let (of_earlier_release, _) = kept.split_once('_').expect("a mark");
    for from in [kept.as_str(), of_earlier_release] {
        assert_eq!(read(from).await.text(), "a;b;c;");
    }
    restored.logs("an offset that cannot be checked").await;
}
