//! What one atomic command stores, and what it responds.

use serde_json::{Value, json};
use stead_tests::cart;
use stead_tests::eventually::{becomes, eventually};
use stead_tests::together::{REJECTED, addition, append, path, words};

use super::site::{Site, lists};

const NOT_ALLOWED: &str = "failed_precondition";

pub async fn a_failure_names_its_entity_and_stores_nothing(site: &Site) {
    let lists = lists("failing");
    let [home, last] = [0, 3].map(|index| format!("list/{}", lists[index]));
    let (home, last) = (home.as_str(), last.as_str());
    let one = |order: &str| json!({"id": lists[3], "word": "no", "order": order});
    let large = |number| json!({"id": format!("large{number}"), "order": "large"});
    append(&site.services, &addition("first", &lists)).await.ok();
    // The order for the home, further calls, and the code and words of the error.
    let failures: [(&str, Vec<Value>, &str, [&str; 2]); 14] = [
        ("", vec![one("reject")], REJECTED, [last, "as told"]),
        ("", vec![one("forward")], NOT_ALLOWED, [last, "forward"]),
        ("", vec![one("erase")], NOT_ALLOWED, [last, "erase"]),
        ("", vec![one("delete"), one("")], NOT_ALLOWED, [last, "deletion"]),
        (
            "",
            vec![addition("no", &[lists[3].clone(), "echo".into()])],
            NOT_ALLOWED,
            [last, "together"],
        ),
        ("", vec![json!({"id": lists[0]})], NOT_ALLOWED, [home, "own entity"]),
        ("", vec![json!({})], "invalid_argument", [home, "id"]),
        ("", vec![one(""); 127], NOT_ALLOWED, [home, "128"]),
        ("", (0..5).map(large).collect(), NOT_ALLOWED, ["list/", "4194304 bytes"]),
        ("erase", vec![], NOT_ALLOWED, [home, "erase"]),
        ("with-action", vec![], NOT_ALLOWED, [home, "together.v1.Desk"]),
        ("with-workflow", vec![], NOT_ALLOWED, [home, "together.v1.Errands"]),
        ("with-cart", vec![], "unimplemented", [home, cart::SERVICE]),
        ("", vec![one("crash")], "internal", [last, "crash"]),
    ];
    let keyed = site.services.with_header("idempotency-key", "failing");
    for (order, calls, code, parts) in failures {
        let mut request = addition("no", &lists[..3]);
        request["order"] = order.into();
        request["others"][0]["order"] = "effect".into();
        request["others"][1]["order"] = "timer".into();
        request["others"].as_array_mut().expect("a list").extend(calls);
        let error = append(&keyed, &request).await.json();
        let has = |part| error["message"].as_str().is_some_and(|message| message.contains(part));
        assert!(error["code"] == code && parts.into_iter().all(has), "{code} {parts:?}: {error}");
        assert_eq!(words(&site.services, &lists).await, ["first "; 4], "after {error}");
    }
    // No failure has left a receipt, an effect or a timer.
    append(&keyed, &addition("second", &lists)).await.ok();
    for list in &lists {
        assert_eq!(site.events("list", list).await.len(), 2);
    }
    assert_eq!(words(&site.services, &["echo".into(), "large0".into()]).await, ["", ""]);
}

pub async fn participants_do_what_commands_do(site: &Site) {
    let (services, mut lists) = (&site.services, lists("able"));
    let numbered = |number: u32| json!({"id": lists[3], "word": number.to_string()});
    let most = json!({"id": lists[0], "others": (0..128).map(numbered).collect::<Vec<_>>()});
    append(services, &most).await.ok();
    let in_order: String = (0..128).map(|number| number.to_string() + " ").collect();
    assert_eq!(words(services, &lists).await, ["", "", "", &in_order]);

    // The cart is in a module that knows nothing of atomic commands.
    site.deploy(cart::GUEST).await;
    for host in &site.hosts {
        let status = async || host.services.try_get("/carts/nobody").await;
        becomes("the status of a cart", Ok(http::StatusCode::OK), status).await;
    }
    let mut request = addition("tea", &lists);
    request["order"] = "with-cart".into();
    for (index, order) in ["effect", "timer", "delete"].into_iter().enumerate() {
        request["others"][index]["order"] = order.into();
    }
    let mut live = services.lines(&format!("/lists/{}", lists[1]), &[]).await;
    live.next().await.expect("the empty list");
    append(services, &request).await.ok();
    assert_eq!(site.cart(&lists[0]).await["tea"], 1);
    assert!(live.next().await.expect("the change").contains("tea"));
    lists.push("echo".into());
    let all = async || words(services, &lists).await.join("|");
    becomes("the lists", "tea |tea |tea tea ||tea ".to_owned(), all).await;
}

pub async fn every_caller_gets_all_of_it_once(site: &Site) {
    for (caller, service, order) in
        [("action", "Desk", ""), ("step", "Errands", ""), ("timer", "Lists", "later")]
    {
        let (lists, path) = (lists(caller), path(&format!("{service}/Append")));
        let mut request = addition("once", &lists);
        request["order"] = order.into();
        site.services.post(&path, &request).await.ok();
        becomes(caller, "once ".repeat(4), async || words(&site.services, &lists).await.concat())
            .await;
    }

    let lists = lists("client");
    let (keyed, request) =
        (site.services.with_header("idempotency-key", "k"), addition("once", &lists));
    let (first, second) = tokio::join!(append(&keyed, &request), append(&keyed, &request));
    site.passivate("list", &lists[0]).await;
    let third = append(&keyed, &request).await.ok();
    assert_eq!([&first.ok(), &second.ok()], [&third; 2]);

    // A timer whose participant rejects has fired.
    let mut request = addition("never", &lists);
    request["order"] = "later".into();
    request["others"][2]["order"] = "reject".into();
    append(&site.services, &request).await.ok();
    eventually("the timer is gone", async || {
        let home = site.entity("list", &lists[0]).await;
        home["timers"][0].is_null().then_some(()).ok_or(home.to_string())
    })
    .await;
    assert_eq!(words(&site.services, &lists).await, ["once "; 4]);
}

pub async fn events_name_the_changes_that_belong_together(site: &Site) {
    let lists = lists("shown");
    for count in [4, 1, 2] {
        append(&site.services, &addition("word", &lists[..count])).await.ok();
    }
    let commands = async |list: &str| -> Vec<String> {
        let events = site.events("list", list).await;
        events.iter().map(|it| it["atomicCommand"].as_str().unwrap_or_default().into()).collect()
    };
    let [first, plain, second] = &commands(&lists[0]).await[..] else { panic!("not three events") };
    assert!(!first.is_empty() && plain.is_empty() && first != second, "{first} {plain} {second}");
    assert_eq!(commands(&lists[1]).await, [first.as_str(), second]);
    let shown = site.stead(&["entity", "events", "list", &lists[3]]).await.ok().stdout;
    assert!(lists[..3].iter().all(|list| shown.contains(list)), "{shown}");
    let warned =
        site.stead(&["entity", "restore", "list", &lists[1], "--at", "1"]).await.ok().stderr;
    assert!(warned.contains("event 2 was stored together with list/"), "{warned}");
}
