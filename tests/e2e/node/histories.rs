//! Histories as things that one works with: compared, searched, copied, tried and exported.

use std::path::Path;

use serde_json::{Value, json};
use stead_tests::Host;
use stead_tests::cart::{GUEST, SERVICE};
use stead_tests::eventually::becomes;
use stead_tests::files;
use stead_tests::model::{EVENT_SOURCED, EVERY_KIND, effect, emit};

const VIEW: &str = "stead.tck.v1.ModelView";

fn shown(path: &Path) -> String {
    path.display().to_string()
}

async fn json(host: &Host, arguments: &[&str]) -> Value {
    host.stead(&[arguments, &["--format", "json"]].concat()).await.ok().json()
}

/// How a command that must fail ended: its exit code and its message.
async fn refused(host: &Host, arguments: &[&str]) -> (i32, String) {
    let ended = host.stead(arguments).await;
    (ended.code, ended.stderr)
}

#[tokio::test]
async fn the_difference_between_two_events_or_two_modules_is_shown() {
    let host = Host::with_guest(GUEST).await;
    for (product, quantity) in [("tea", 1), ("tea", 2), ("rice", 5)] {
        host.add("ada", product, quantity).await.ok();
    }
    let diff = ["entity", "diff", "ShoppingCart", "ada"];
    let text = host.stead(&[&diff[..], &["--from", "1", "--to", "2"]].concat()).await.ok();
    assert_eq!(text.stdout, "- items[0].quantity: 1\n+ items[0].quantity: 3\n");
    // The rice comes before the tea, which stays as it was.
    let found = json(&host, &[&diff[..], &["--from", "2"]].concat()).await;
    let rice = json!({"productId": "rice", "name": "rice", "quantity": 5});
    assert_eq!(found["changes"], json!([{"path": "items[0]", "new": rice}]));
    assert_eq!(found["to"], json!({"seq": 3, "module": null}));

    let (old, other) = (shown(&files::guest(GUEST)), host.dir().join("other.wasm"));
    std::fs::write(&other, files::another_version(GUEST, 2)).expect("the component can be written");
    let other = shown(&other);
    let modules = ["--module", &old, "--module", &other, "--to", "2"];
    let same = json(&host, &[&diff[..], &modules].concat()).await;
    assert_eq!((&same["changes"], &same["from"]["seq"]), (&json!([]), &json!(2)), "{same}");
    assert_ne!(same["from"]["module"], same["to"]["module"], "{same}");
    let renamed = files::renamed(GUEST, "ItemAdded", "ItemPutIn");
    let renamed = shown(renamed.path());
    let unable = [&diff[..], &["--module", &renamed]].concat();
    let (code, text) = refused(&host, &unable).await;
    assert!(code == 3 && text.contains("cannot be rebuilt from the events"), "{text}");
    let (code, text) = refused(&host, &diff).await;
    assert!(code == 2 && text.contains("--from"), "{text}");
}

#[tokio::test]
async fn the_event_is_found_after_which_an_expression_holds() {
    let host = Host::with_guest(GUEST).await;
    for _ in 0..20 {
        host.add("ada", "tea", 1).await.ok();
    }
    let bisect = async |expression: &str| {
        let arguments = ["entity", "bisect", "ShoppingCart", "ada", expression];
        host.stead(&arguments).await
    };
    let found = bisect(".items | any(.quantity > 12)").await.ok().stdout;
    assert!(found.contains("\n13 ") && found.contains("ItemAdded"), "{found}");
    assert!(found.ends_with("- items[0].quantity: 12\n+ items[0].quantity: 13\n"), "{found}");
    for (expression, code, part) in [
        (".items | any(.quantity >", 2, "not an expression of jq"),
        (".items + 1", 2, "fails on the present state"),
        ("def f: f; f", 2, "write one that ends"),
        ("def f: 1 + f; f", 2, "recurses too deeply"),
        (".items | any(.quantity > 20)", 3, "does not hold of the present state"),
        (".items | length < 2", 3, "holds from the beginning"),
    ] {
        let ended = bisect(expression).await;
        assert_eq!(ended.code, code, "{expression}: {}", ended.stderr);
        assert!(ended.stderr.contains(part), "{expression}: {}", ended.stderr);
    }
}

#[tokio::test]
async fn events_name_the_revision_whose_code_their_entity_had() {
    let host = Host::with_guest(GUEST).await;
    let file = host.dir().join("other.wasm");
    std::fs::write(&file, files::another_version(GUEST, 2)).expect("a component");
    let deploy = ["deploy", &shown(&file), "--canary", "1%,99%"];
    for step in [&deploy[..], &["deploy", "--next"], &["deploy", "--next"], &["revisions"]] {
        host.add("ada", "tea", 1).await.ok();
        host.stead(step).await.ok();
    }
    let listed = json(&host, &["entity", "events", SERVICE, "ada"]).await;
    let revisions: Vec<_> = (0..4).map(|at| listed["events"][at]["revision"].clone()).collect();
    assert_eq!(revisions, [1, 1, 3, 4]);
}

async fn row_becomes(host: &Host, id: &str, expected: &str) {
    becomes(id, Some(json!(expected)), async || {
        let row = host.services.post(&format!("/{VIEW}/Get"), &json!({"id": id})).await;
        row.status.is_success().then(|| row.json()["text"].clone())
    })
    .await;
}

#[tokio::test]
async fn views_follow_an_entity_that_goes_back_and_one_that_begins_as_a_copy() {
    let host = Host::with_guest(EVERY_KIND).await;
    let model = EVENT_SOURCED.model;
    let tell = async |id: &str, value: &str| {
        let body = json!({"id": id, "actions": [emit(value)]});
        host.services.post(&format!("/{model}/Process"), &body).await.ok()
    };
    for value in ["a", "b", "c"] {
        tell("m", value).await;
    }
    row_becomes(&host, "m", "abc").await;
    let restored = host.stead(&["entity", "restore", model, "m", "--at", "2"]).await.ok();
    assert!(restored.stderr.contains("to undo that, go back to event 3"), "{}", restored.stderr);
    row_becomes(&host, "m", "ab").await;
    tell("m", "d").await;
    row_becomes(&host, "m", "abd").await;
    let forked = json(&host, &["entity", "fork", model, "m", "copy"]).await;
    assert_eq!(forked, json!({"id": "copy", "seq": 5}));
    row_becomes(&host, "copy", "abd").await;
    tell("copy", "e").await;
    row_becomes(&host, "copy", "abde").await;
    row_becomes(&host, "m", "abd").await;

    let first = &host.events(model, "copy").await[0];
    assert_eq!(first["type"], "stead.history.v1.Forked");
    assert_eq!((&first["json"]["entityId"], &first["json"]["seq"]), (&json!("m"), &json!("5")));
    let list = json(&host, &["consumers", "list"]).await;
    let consumers = list["consumers"].as_array().expect("consumers");
    assert!(consumers.iter().all(|consumer| consumer["laggards"] == json!([])), "{list}");
    let taken = refused(&host, &["entity", "fork", model, "m", "copy"]).await;
    assert!(taken.0 == 3 && taken.1.contains("has a journal already"), "{taken:?}");
    host.logs("an operator brought an entity back to an earlier state").await;
    host.logs("an operator forked an entity").await;

    // A new version of the view begins with the first event, and in reverse order.
    host.deploy("tck-next-view").await;
    row_becomes(&host, "copy", "edba").await;
    row_becomes(&host, "m", "dba").await;
}

#[tokio::test]
async fn a_command_is_tried_on_a_history_and_changes_nothing() {
    let host = Host::with_guest(GUEST).await;
    host.add("ada", "tea", 1).await.ok();
    host.add("ada", "tea", 1).await.ok();
    let renamed = files::renamed(GUEST, "the quantity cannot", "such a number can't");
    let cart = shown(renamed.path());
    let attempt = async |method: &str, request: &str, more: &[&str]| {
        let command = ["try", &cart, "ShoppingCart", "ada", method, request];
        host.stead(&[&command[..], more, &["--format", "json"]].concat()).await
    };
    let add = r#"{"productId": "tea", "quantity": 3}"#;
    let added = attempt("AddItem", add, &["--at", "1"]).await.ok().json();
    assert_eq!((&added["seq"], &added["reply"]), (&json!(1), &json!({})), "{added}");
    let event = &added["events"][0];
    assert_eq!((&event["seq"], &event["json"]["item"]["quantity"]), (&json!(2), &json!(3)));
    let cart_now = attempt("GetCart", "{}", &[]).await.ok().json();
    assert_eq!(cart_now["reply"]["items"][0]["quantity"], 2, "{cart_now}");
    let rejected = attempt("AddItem", "{}", &[]).await.ok().json();
    let reason = json!({"code": "invalid_argument", "message": "such a number can't be 0"});
    assert_eq!(rejected["rejection"], reason);
    assert_eq!(host.events(SERVICE, "ada").await.len(), 2);

    for (method, request, part) in [
        ("AddItems", "{}", "did you mean AddItem?"),
        ("AddItem", r#"{"productID": 1}"#, "productID"),
        ("AddItem", r#"{"userId": "bob"}"#, "the request is for the entity"),
    ] {
        let ended = attempt(method, request, &[]).await;
        assert!(ended.code == 3 && ended.stderr.contains(part), "{}", ended.stderr);
    }
    host.deploy("fraud-check").await;
    let action = shown(&files::guest("fraud-check"));
    let (code, text) = refused(&host, &["try", &action, "FraudCheck", "x", "Check"]).await;
    assert!(code == 3 && text.contains("of the kind action"), "{text}");
}

#[tokio::test]
async fn a_command_is_tried_for_a_caller() {
    let host = Host::start().await;
    let module = shown(&files::guest("manual"));
    host.stead(&["deploy", &module, "--allow", "grant-missing"]).await.ok();
    for (more, rejection) in [
        (&["Close"][..], json!("permission_denied")),
        (&["Close", "--caller", "bob"], json!("permission_denied")),
        (&["Close", "--caller", "ada"], Value::Null),
        (
            &["Close", "--caller", "bob", "--claim", "roles=a", "--claim", "roles=staff"],
            Value::Null,
        ),
        (&["Grant", "--caller", "ada"], json!("permission_denied")),
        (&["Grant", "--claim", "roles=owner"], Value::Null),
    ] {
        let tried = json(&host, &[&["try", &module, "Wallets", "ada"], more].concat()).await;
        assert_eq!(tried["rejection"]["code"], rejection, "{more:?}: {tried}");
        assert_eq!(tried["reply"].is_null(), !rejection.is_null(), "{more:?}: {tried}");
    }
    let bare = ["try", &module, "Wallets", "ada", "Close", "--claim", "staff"];
    let (code, text) = refused(&host, &bare).await;
    assert!(code == 2 && text.contains("NAME=VALUE"), "{text}");
}

#[tokio::test]
async fn effects_of_a_command_that_is_tried_are_shown_and_not_sent() {
    let host = Host::with_guest("tck-model").await;
    let actions = json!({"actions": [effect("t", &[emit("x")]), emit("a")]}).to_string();
    let module = shown(&files::guest("tck-model"));
    // The entity has no history yet.
    let tried = json(&host, &["try", &module, "EventSourcedModel", "m", "Process", &actions]).await;
    let called = &tried["effects"][0];
    assert_eq!(called["service"], EVENT_SOURCED.two, "{tried}");
    assert_eq!(called["request"]["id"], "t", "{tried}");
    assert_eq!((&tried["seq"], &tried["events"][0]["seq"]), (&json!(0), &json!(1)), "{tried}");
    assert!(host.events(EVENT_SOURCED.two, "t").await.is_empty());
}

fn fixtures(dir: &Path) -> Vec<Value> {
    let files = std::fs::read_dir(dir).expect("a folder");
    let read = |file: std::io::Result<std::fs::DirEntry>| {
        let text = std::fs::read_to_string(file.expect("a file").path()).expect("a text");
        serde_json::from_str::<Value>(&text).expect("JSON")
    };
    let mut found: Vec<Value> = files.map(read).collect();
    found.sort_by_key(|fixture| fixture["id"].to_string());
    found
}

#[tokio::test]
async fn histories_become_files_with_or_without_their_texts() {
    let host = Host::with_guest(GUEST).await;
    for (user, product) in [("ada", "tea"), ("ada", "rice"), ("b/../ob", "tea")] {
        let item = json!({"userId": user, "productId": product, "name": product, "quantity": 2});
        host.services.post(&format!("/{SERVICE}/AddItem"), &item).await.ok();
    }
    host.add("eve", "tea", 1).await.ok();
    host.stead(&["entity", "restore", SERVICE, "eve", "--at", "0"]).await.ok();
    let dir = host.dir().join("fixtures");
    let written = json(&host, &["fixtures", "ShoppingCart", "--out", &shown(&dir)]).await;
    assert_eq!(written["files"].as_array().map(Vec::len), Some(2), "{written}");
    assert_eq!(written["left_out"][0]["id"], "eve", "{written}");
    let found = fixtures(&dir);
    let [ada, bob] = &found[..] else { panic!("two files: {found:?}") };
    assert_eq!((&ada["id"], &bob["id"]), (&json!("ada"), &json!("b/../ob")));
    assert_eq!((&ada["service"], &ada["journal"]), (&json!(SERVICE), &json!("shopping-cart")));
    assert_eq!(ada["events"][1]["seq"], 2);
    assert_eq!(ada["events"][0]["json"]["item"]["productId"], "tea");
    assert_eq!(ada["state"]["json"]["items"][0]["productId"], "rice");
    assert_eq!(ada["snapshot"], Value::Null);

    let blank = host.dir().join("blank");
    let arguments = ["fixtures", SERVICE, "--out", &shown(&blank), "--blank-strings"];
    host.stead(&arguments).await.ok();
    let found = fixtures(&blank);
    assert_eq!(found.len(), 2);
    let text = Value::from(found.clone()).to_string();
    for word in ["ada", "tea", "rice"] {
        assert!(!text.contains(&format!("\"{word}\"")), "{word}: {text}");
    }
    let ada = found.iter().find(|fixture| fixture["events"].as_array().map(Vec::len) == Some(2));
    let ada = ada.expect("the longer history");
    let tea = &ada["events"][0]["json"]["item"];
    assert_eq!((&tea["productId"], &tea["quantity"]), (&tea["name"], &json!(2)));
    let items = ada["state"]["json"]["items"].as_array().expect("items");
    assert!(items.iter().any(|item| item["productId"] == tea["productId"]), "{ada}");
}

/// The SDKs fold this file in the unit tests of their shopping carts.
#[tokio::test]
async fn the_fixture_of_the_examples_is_what_a_host_writes() {
    let host = Host::with_guest(GUEST).await;
    let call = async |method: &str, item: Value| {
        host.services.post(&format!("/{SERVICE}/{method}"), &item).await.ok()
    };
    let add = async |user: &str, product: &str, quantity: u32| {
        let name = product.to_uppercase();
        let item =
            json!({"userId": user, "productId": product, "name": name, "quantity": quantity});
        call("AddItem", item).await
    };
    add("ada", "kettle", 1).await;
    add("ada", "cup", 4).await;
    call("RemoveItem", json!({"userId": "ada", "productId": "cup"})).await;
    add("ada", "kettle", 2).await;
    // Long enough to have a snapshot.
    for _ in 0..120 {
        add("bob", "tea", 1).await;
    }
    let dir = host.dir().join("fixtures");
    host.stead(&["fixtures", "ShoppingCart", "--out", &shown(&dir)]).await.ok();
    let mut found = fixtures(&dir);
    let expected = files::source("examples/shopping-cart/tests/fixtures");
    let mut expected = fixtures(&expected);
    for event in [&mut found[0], &mut expected[0]]
        .into_iter()
        .flat_map(|ada| ada["events"].as_array_mut().expect("events"))
    {
        assert!(event["time"].take().as_str().is_some_and(|time| time.ends_with('Z')));
    }
    for part in ["service", "journal", "id", "events", "state"] {
        assert_eq!(found[0][part], expected[0][part], "{part}");
    }
    let fields = |snapshot: &Value| {
        let snapshot = snapshot.as_object().expect("a snapshot");
        (snapshot.keys().cloned().collect::<Vec<_>>(), snapshot["type"].clone())
    };
    assert_eq!(fields(&found[1]["snapshot"]), fields(&expected[0]["snapshot"]));
}
