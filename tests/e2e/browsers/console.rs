//! The console in a browser, and the methods that only it uses.

use std::path::PathBuf;

use serde_json::{Value, json};
use stead_tests::cart::{GUEST, SERVICE};
use stead_tests::cluster::Setup;
use stead_tests::eventually::eventually;
use stead_tests::host::Options;
use stead_tests::model::{crash, effect, emit};
use stead_tests::{Host, files};

use crate::browsers::run_script;

const TOKEN: &str = "correct horse battery";
const DIARY: &str = "/chatty.v1.Diary/Write";

/// Runs a test of `console.mjs`.
async fn browse(chromium: PathBuf, test: &str, host: &Host, digest: &str) {
    let shots = files::screenshots();
    std::fs::create_dir_all(&shots).expect("a folder for screenshots");
    let shots = shots.to_string_lossy();
    let arguments = [test, host.admin.base(), host.services.base(), &shots];
    let binary = files::binary();
    let environment = [("DIGEST", digest), ("BINARY", &binary.to_string_lossy())];
    run_script("console", test, &chromium, &arguments, &environment).await;
}

#[tokio::test]
async fn every_page_shows_what_the_host_has() {
    let chromium = files::program("chromium");
    let host = Options::default().argument("--effect-tries=1").start().await;
    for guest in [GUEST, "checkout", "hot-items", "chatty", "tck-model"] {
        let file = files::guest(guest);
        host.stead(&["deploy", "--yes", &file.to_string_lossy()]).await.ok();
    }
    fill(&host).await;
    let other = host.upload_bytes(files::another_version(GUEST, 1)).await.ok();
    let canary = json!({"modules": [other["digest"]], "canary": {"percents": [10, 40]}});
    host.admin.post("/v1/revisions", &canary).await.ok();
    browse(chromium, "showAll", &host, "").await;
}

#[tokio::test]
async fn the_console_calls_methods_that_stream_and_queries_rows_and_works_below_a_path() {
    let chromium = files::program("chromium");
    let host = Host::with_guest(GUEST).await;
    for guest in ["hot-items", "tck-every-kind", "votes"] {
        host.deploy(guest).await;
    }
    browse(chromium, "otherKinds", &host, "").await;
}

#[tokio::test]
async fn the_console_pauses_runs_and_resumes_a_schedule() {
    let chromium = files::program("chromium");
    browse(chromium, "schedules", &Host::with_guest("calendars").await, "").await;
}

#[tokio::test]
async fn the_console_leads_from_an_event_to_those_that_were_stored_together_with_it() {
    let chromium = files::program("chromium");
    let host = Host::with_guest("together").await;
    for from in ["ada", "alan"] {
        let deal = json!({"id": from, "token": from, "amount": 1, "others": ["<b>bob</b>", "eve"]});
        host.services.post("/together.v1.Accounts/Transfer", &deal).await.ok();
    }
    browse(chromium, "together", &host, "").await;
}

/// Carts, a diary with a crash, orders of which one waits, and dead letters.
async fn fill(host: &Host) {
    for user in ["ada", "alan", "grace"] {
        host.add(user, "kettle", 1).await.ok();
        host.add(user, "cup", 2).await.ok();
    }
    let write = async |text| host.services.post(DIARY, &json!({"id": "ada", "text": text})).await;
    write("Tea with Charles.").await.ok();
    write("panic").await.refused(500, "internal");
    host.services.post("/stock/kettle", &json!({"quantity": 9})).await.ok();
    host.services.post("/accounts/ada", &json!({"cents": 9_000})).await.ok();
    for (order, cents) in [("41", 4_800), ("42", 480_000)] {
        let kettle = json!({
            "customer": "ada", "sku": "kettle", "quantity": 1, "cents": cents, "address": "London",
        });
        host.services.post(&format!("/orders/{order}"), &kettle).await.ok();
    }
    for id in ["one", "two"] {
        let actions = [emit("x"), effect(id, &[crash()])];
        let path = format!("/tck/model/eventsourced/{id}");
        host.services.post(&path, &json!({ "actions": actions })).await.ok();
    }
}

#[tokio::test]
async fn the_console_drains_a_node_and_cancels_that() {
    let chromium = files::program("chromium");
    let cluster = Setup::nodes(2).start(GUEST).await;
    browse(chromium, "cluster", cluster.host(0), "").await;
}

#[tokio::test]
async fn the_console_asks_for_the_token_and_forgets_it_with_the_tab() {
    let chromium = files::program("chromium");
    let host = Options::default().admin_token(TOKEN).start().await;
    browse(chromium, "login", &host, "").await;
}

#[tokio::test]
async fn the_console_says_what_a_token_may_not_do_and_keeps_the_token() {
    let chromium = files::program("chromium");
    let options = Options::default().admin_token(TOKEN);
    let host = options.env("STEAD_ADMIN_READ_TOKEN", "only looking").start().await;
    host.deploy(GUEST).await;
    host.add("ada", "kettle", 1).await.ok();
    browse(chromium, "roles", &host, "").await;
}

#[tokio::test]
async fn a_page_of_another_origin_can_neither_read_nor_deploy() {
    let chromium = files::program("chromium");
    let host = Host::with_guest(GUEST).await;
    host.deploy("value-cart").await;
    let digest = host.upload(&files::guest("reminders")).await;
    browse(chromium, "strangers", &host, &digest).await;
    assert_eq!(host.admin.get("/v1/node").await.ok()["revision"], "2");
}

#[tokio::test]
async fn the_files_are_open_and_what_they_show_is_not() {
    let host = Options::default().env("STEAD_ADMIN_TOKEN", TOKEN).start().await;
    let page = host.admin.get("/").await;
    assert_eq!(page.status, 200);
    let header = |name: &str| page.headers[name].to_str().expect("text").to_owned();
    assert_eq!(header("content-type"), "text/html; charset=utf-8");
    assert!(header("content-security-policy").starts_with("default-src 'self';"));
    assert_eq!(header("x-frame-options"), "DENY");
    assert_eq!(host.admin.get("/console/app.js").await.status, 200);
    host.admin.get("/console/other.js").await.refused(401, "unauthenticated");
    let call = json!({"service": SERVICE, "method": "GetCart"});
    host.admin
        .post("/stead.admin.v1.Admin/CallMethod", &call)
        .await
        .refused(401, "unauthenticated");
}

#[tokio::test]
async fn a_called_method_answers_with_the_events_that_it_stored() {
    let host = Host::with_guest(GUEST).await;
    host.add("ada", "cup", 1).await.ok();
    let call = async |method: &str, request: Value| {
        let path = format!("/v1/services/{SERVICE}/methods/{method}:call");
        host.admin.post(&path, &json!({"requestJson": request.to_string()})).await
    };
    let item = json!({"userId": "ada", "productId": "kettle", "quantity": 2});
    let added = call("AddItem", item).await.ok();
    assert_eq!((&added["journal"], &added["entityId"]), (&json!("shopping-cart"), &json!("ada")));
    assert_eq!(added["events"].as_array().map(Vec::len), Some(1), "{added}");
    assert_eq!(added["events"][0]["seq"], "2");
    let cart = call("GetCart", json!({"userId": "ada"})).await.ok();
    assert_eq!(cart["reply"]["json"]["items"].as_array().map(Vec::len), Some(2), "{cart}");
    assert_eq!(cart["events"], json!([]));

    let refused = call("AddItem", json!({"userId": "ada", "quantity": 0})).await;
    assert_eq!(refused.refused(400, "invalid_argument"), "the quantity cannot be 0");
    let unknown = call("AddItm", json!({})).await.refused(404, "not_found");
    assert!(unknown.contains("AddItem"), "{unknown}");
    call("GetCart", json!({"user": "ada"})).await.refused(400, "invalid_argument");
}

#[tokio::test]
async fn what_clients_may_not_call_operators_cannot_call_either() {
    let host = Host::with_guest("checkout").await;
    let methods = "/v1/services/com.example.checkout.Stock/methods";
    let reserve = host.admin.post(&format!("{methods}/Reserve:call"), &json!({})).await;
    reserve.refused(404, "not_found");
    let services = host.admin.get("/v1/services").await.ok();
    let stock = services["services"].as_array().into_iter().flatten();
    let stock = stock.into_iter().find(|it| it["journal"] == "checkout-stock").expect("deployed");
    let internal = |name: &str| {
        let mut methods = stock["methods"].as_array().into_iter().flatten();
        methods.find(|method| method["name"] == name).map(|method| method["internal"].clone())
    };
    assert_eq!((internal("Reserve"), internal("Get")), (Some(json!(true)), Some(json!(false))));
}

#[tokio::test]
async fn a_streamed_call_needs_a_method_that_streams_its_messages_and_the_token_of_a_caller() {
    let keys = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(keys.path(), crate::node::edges::SECRET).expect("it can be written");
    let keys = format!("--jwt-keys={}", keys.path().display());
    let host = Options::default().argument(&keys).start().await;
    host.deploy("tck-every-kind").await;
    let call = async |method: &str, requests: &[&str], token: &str| {
        let path = format!("/v1/services/stead.tck.v1.ActionModel/methods/{method}:stream");
        host.admin.post(&path, &json!({"requestsJson": requests, "token": token})).await
    };
    let (method, token) = ("ProcessStreamedOut", crate::node::edges::TOKEN);
    let tea = r#"{"groups": [{"steps": [{"reply": {"message": "tea"}}]}]}"#;
    assert_eq!(call(method, &[tea], token).await.ok()["json"]["message"], "tea");
    assert!(call(method, &[tea], "").await.text().contains("unauthenticated"));
    call(method, &[tea, tea], token).await.refused(400, "invalid_argument");
    call(method, &["{"], token).await.refused(400, "invalid_argument");
    call("ProcessUnary", &[tea], token).await.refused(400, "failed_precondition");
}

#[tokio::test]
async fn entities_that_crashed_are_listed() {
    let host = Host::with_guest("chatty").await;
    for (id, text) in [("ada", "tea"), ("alan", "panic"), ("bob", "panic")] {
        host.services.post(DIARY, &json!({"id": id, "text": text})).await;
    }
    let list = host.stead(&["entity", "list", "--crashed", "--format", "json"]).await.ok().json();
    let entities = list["entities"].as_array().expect("a list");
    let ids: Vec<_> = entities.iter().map(|entity| &entity["id"]).collect();
    assert_eq!(ids, ["alan", "bob"]);
    assert!(entities.iter().all(|entity| entity["crash_time"].is_string()), "{list}");
    let first = host.admin.get("/v1/entities?temperature=CRASHED&pageSize=1").await.ok();
    let token = first["nextPageToken"].as_str().expect("there is more");
    let next = format!("/v1/entities?temperature=CRASHED&pageSize=1&pageToken={token}");
    let next = host.admin.get(&next).await.ok();
    assert_eq!((&next["entities"][0]["id"], &next["nextPageToken"]), (&json!("bob"), &json!("")));
}

#[tokio::test]
async fn a_dead_letter_is_shown_with_its_request() {
    let host = Options::default().argument("--effect-tries=1").start().await;
    host.deploy("tck-model").await;
    let calm = host.stead(&["status"]).await.ok().stdout;
    let (since, verdict) = calm.split_once('\n').expect("two lines");
    assert!(since.starts_with("each node counts dropped work since its start"), "{calm}");
    assert_eq!(verdict, "nothing is wrong: 1 node, revision 1\n");
    let actions = [effect("invoice", &[crash()])];
    host.services.post("/tck/model/eventsourced/e", &json!({ "actions": actions })).await.ok();
    let letter = eventually("there is a dead letter", async || {
        let list = host.admin.get("/v1/deadLetters").await.ok();
        list["deadLetters"].get(0).cloned().ok_or_else(|| list.to_string())
    })
    .await;
    let status = host.stead(&["status"]).await;
    assert_eq!(status.code, 1, "{status:?}");
    assert!(status.stdout.starts_with("problem: 1 dead letter waits\n"), "{status:?}");
    assert!(status.stdout.contains("stead dead-letters list"), "{status:?}");
    let id = letter["id"].as_str().expect("an id");
    let shown = host.admin.get(&format!("/v1/deadLetters/{id}")).await.ok();
    assert_eq!(shown["effect"]["error"], letter["error"]);
    assert_eq!(shown["request"]["json"]["id"], "invoice", "{shown}");
    host.admin.get(&format!("/v1/deadLetters/{}", "0".repeat(32))).await.refused(404, "not_found");
}
