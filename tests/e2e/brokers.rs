//! Messages of brokers become commands, and events become messages.

mod erasures;
mod failures;
mod faults;
mod formats;
mod kafka;
mod logins;
mod nats;
mod positions;
pub mod rig;

use serde_json::{Value, json};
use stead_tests::eventually::{becomes, eventually};
use stead_tests::host::Options;
use stead_tests::nats::NatsServer;
use stead_tests::{Host, files};

use rig::{
    Broker, NOTES, add, dead_letters, deploy, group, has_texts, is_acknowledged, note, on_both,
    options,
};

#[tokio::test]
async fn json_protobuf_and_cloudevents_become_commands_and_repeats_take_effect_once() {
    on_both(async |broker| {
        broker.send("notes", &[], &[note("a", "before the deploy")]).await;
        let host = broker.host().await;
        let event = [("ce-specversion", "1.0"), ("ce-source", "/s"), ("ce-type", "any"), ("ce-id", "1"), ("ce-subject", "a")];
        broker.send("notes", &event, &[r#"{"text": "binary", "added": 1}"#.into(), r#"{"text": "binary"}"#.into()]).await;
        let structured = json!({"specversion": "1.0", "source": "/s", "type": "any", "id": "2", "data": {"id": "a", "text": "structured"}});
        let rest = [structured.to_string(), structured.to_string(), "\n\x01a\x12\x08protobuf".into()];
        broker.send("notes", &[], &rest).await;
        broker.send("notes", &[("ce-type", "topics.v1.Noted")], &[note("a", "of another type")]).await;
        broker.send("notes", &[], &[note("a", "twice"), note("a", "twice")]).await;
        has_texts(&host, "a", &["before the deploy", "binary", "structured", "protobuf", "twice", "twice"]).await;
        is_acknowledged(&broker, &host).await;
        assert!(dead_letters(&host).await.is_empty());
        let metrics = host.metrics().await;
        assert!(metrics.contains(&format!(r#"stead_topic_messages_total{{group="{NOTES}",result="skipped"}} 1"#)), "{metrics}");
    })
    .await;
}

#[tokio::test]
async fn events_and_responses_leave_as_cloudevents() {
    on_both(async |broker| {
        let host = broker.host().await;
        let id = "a b\r\nx: é%";
        for text in ["one", "!loud", "!"] {
            add(&host, id, text).await;
        }
        host.admin.post("/v1/entities/topics.v1.Logs:delete", &json!({"all": true})).await.ok();
        let events = broker.read("events", 4).await;
        let of =
            |name: &str| events.iter().map(|it| broker.attribute(it, name)).collect::<Vec<_>>();
        assert_eq!(
            of("type"),
            ["topics.v1.Noted", "topics.v1.Shouted", "topics.v1.Shouted", "stead.Deleted"]
        );
        assert_eq!(of("subject"), [id; 4]);
        assert_eq!(of("source"), ["/log"; 4]);
        assert_eq!(of("sequence")[1], "00000000000000000002");
        assert!(of("id")[0].starts_with(&format!("log/{id}/1/")) && of("time")[0].ends_with('Z'));
        assert_eq!(events[0].headers["content-type"], "application/json");
        assert_eq!(
            [&events[0].data[..], &events[3].data],
            [&br#"{"text":"one"}"#[..], br#"{"reason":"DELETED"}"#]
        );

        becomes("the consumer has all", json!("0"), async || {
            group(&host, "log/shout").await["behind"].clone()
        })
        .await;
        let shouts = broker.read("shouts", 1).await;
        assert_eq!((shouts.len(), &shouts[0].data[..]), (1, &br#"{"id":"","text":"LOUD"}"#[..]));

        let headers = [("tenant", "t-1"), ("stead-claim-sub", "root")];
        broker.send("calls", &headers, &[note("e", "tenant")]).await;
        broker.read("echoes", 1).await;
        broker.send("calls", &headers, &[note("e", "stead-claim-sub")]).await;
        let mut echoes: Vec<_> =
            broker.read("echoes", 2).await.into_iter().map(|it| it.data).collect();
        echoes.sort();
        assert_eq!(echoes, [&b"\n\x01e\x12\x03t-1"[..], b"\n\x01e\x12\x04none"]);
    })
    .await;
}

#[tokio::test]
async fn a_bad_message_becomes_a_dead_letter_that_stops_nothing_and_can_be_retried() {
    on_both(async |broker| {
        let host = broker.host().await;
        let all = [
            r#"{"id": "a", "text": 7}"#.into(),
            note("", "no id"),
            note("a", "reject"),
            note("a", "crash"),
            note("a", "after"),
        ];
        broker.send("notes", &[], &all).await;
        broker.send("notes", &[("ce-type", "topics.v1.Unknown")], &[note("a", "unsure")]).await;
        has_texts(&host, "a", &["after"]).await;
        is_acknowledged(&broker, &host).await;
        let listed = host.stead(&["consumers", "list"]).await.ok();
        assert!(
            listed.stdout.contains(&format!("default/{}", broker.topic("notes")))
                && listed.stderr.contains("has dead letters"),
            "{listed:?}"
        );
        let letters = dead_letters(&host).await;
        let letter = |words: &str| {
            let found =
                letters.iter().find(|it| it["error"].as_str().is_some_and(|it| it.contains(words)));
            found.and_then(|it| it["id"].as_str()).unwrap_or_else(|| panic!("{words}: {letters:?}"))
        };
        assert_eq!(letters.len(), 5);
        letter("(stead.subscribe).type");
        letter("must not be empty");
        let shown =
            host.admin.get(&format!("/v1/deadLetters/{}", letter("is closed"))).await.text();
        assert!(shown.contains("reject") && shown.contains("t.notes, for log/a"), "{shown}");

        add(&host, "a", "open").await;
        for words in ["as JSON", "is closed"] {
            host.stead(&["dead-letters", "retry", letter(words)]).await.ok();
        }
        has_texts(&host, "a", &["after", "open", "reject"]).await;
        becomes("the unreadable one is back", 4, async || dead_letters(&host).await.len()).await;
        let refused =
            host.stead(&["consumers", "reset", NOTES, "--from", "beginning", "--yes"]).await;
        assert!(refused.code != 0 && refused.stderr.contains("broker"), "{refused:?}");
    })
    .await;
}

#[tokio::test]
async fn a_deploy_or_a_rollback_that_changes_a_group_has_to_be_allowed() {
    let Some(broker) = Broker::nats().await else { return };
    let host = broker.host().await;
    // The subscriptions with the groups `logs` and `echo` swap their topics.
    let topics = rig::TOPICS.map(|topic| match topic {
        "notes" => "notes=t.calls".to_owned(),
        "calls" => "calls=t.notes".to_owned(),
        other => format!("{other}=t.{other}"),
    });
    let (module, topics) = (files::guest(rig::GUEST), topics.join(","));
    let deploy = ["deploy", module.to_str().unwrap(), "--topic", &topics];
    for (command, topic) in [(&deploy[..], "t.notes"), (&["rollback"], "t.calls")] {
        let refused = host.stead(command).await;
        let told = refused.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
        let reason = format!("the group echo replaces logs in the topic default/{topic}");
        assert!(refused.code != 0 && told.contains(&reason), "{refused:?}");
        host.stead(&[command, &["--allow", "group-changed"]].concat()).await.ok();
    }

    let shared = rig::TOPICS.map(|it| format!("{it}=t.{}", it.replace("news", "notes"))).join(",");
    let refused = host.stead(&["deploy", module.to_str().unwrap(), "--topic", &shared]).await;
    let told = refused.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(refused.code != 0 && told.contains("both read default/t.notes"), "{refused:?}");
}

#[tokio::test]
async fn a_header_that_breaks_the_client_of_nats_stops_nothing() {
    let Some(broker) = Broker::nats().await else { return };
    let host = broker.host().await;
    for (name, text) in [
        ("fine", "before"),
        ("not a name", "bad"),
        ("fine", "between"),
        ("größe", "bad"),
        ("fine", "after"),
    ] {
        broker.send("notes", &[(name, "x")], &[note("a", text)]).await;
    }
    has_texts(&host, "a", &["before", "between", "after"]).await;
    is_acknowledged(&broker, &host).await;
    assert_eq!(dead_letters(&host).await.len(), 2);
}

#[tokio::test]
async fn a_group_from_now_skips_only_what_was_there_at_its_first_start() {
    on_both(async |broker| {
        let typed = [("ce-type", "com.example.note")];
        broker.send("news", &typed, &[note("a", "old")]).await;
        let host = broker.host().await;
        host.logs("a subscription begins to read group=\"topic:news/logs\"").await;
        let stopped = host.kill();
        broker.send("news", &[("ce-type", "com.example.other")], &[note("a", "other")]).await;
        broker.send("news", &typed, &[note("a", "new")]).await;
        has_texts(&stopped.start().await, "a", &["new"]).await;
    })
    .await;
}

#[tokio::test]
async fn a_deploy_must_grant_the_topics_that_its_module_names() {
    let host = Host::start().await;
    let module = files::guest("readings");
    let deploy_with = async |flags: &[&str]| {
        let ended = host
            .stead(&[&["deploy", module.to_str().expect("a plain path")], flags].concat())
            .await;
        (ended.code == 0, ended.stderr.split_whitespace().collect::<Vec<_>>().join(" "))
    };
    for (flags, succeeds, words) in [
        (&["--topic=readings"][..], false, "grant it with --topic alerts"),
        (&["--topic=readings,alert"], false, "did you mean alerts"),
        (&["--topic=readings,alerts=a.*"], false, "has a wildcard"),
        (&["--topic=readings=a.>.b,alerts"], false, "must end a subject"),
        (&["--topic=readings,alerts=main/a"], true, "no connection named main"),
        (&["--topic=readings"], false, "--topic 'alerts=main/a'"),
    ] {
        let (has_succeeded, told) = deploy_with(flags).await;
        assert!(has_succeeded == succeeds && told.contains(words), "{flags:?}: {told}");
    }
    let host = host.kill_and_restart().await;
    let found = group(&host, "topic:readings/com.example.readings.Sensors").await;
    assert_eq!(found["topic"], "default/readings");
    assert!(
        found["waitingReason"].as_str().is_some_and(|it| it.contains("--brokers default=URL")),
        "{found}"
    );

    let wrong =
        Options::default().env("STEAD_BROKERS", "nats://u:sword@127.0.0.1:1?ca=nowhere.pem");
    let refused = format!("{:?}", wrong.try_start().await.err().expect("it does not start"));
    assert!(refused.contains("nowhere.pem") && !refused.contains("sword"), "{refused}");
}

#[tokio::test]
async fn the_example_turns_readings_of_many_subjects_into_alerts() {
    let Some(nats) = NatsServer::start(&["plant.>", "alerts"]).await else { return };
    let host = options(&format!("nats://{}", nats.address)).start().await;
    deploy(&host, "readings", &["readings=plant.*.heat".into(), "alerts".into()]).await;
    for (subject, celsius) in [("a.heat", 20), ("b.heat", 90), ("b.noise", 99), ("b.heat", 95)] {
        let reading = json!({"sensor": "oven", "celsius": celsius}).to_string();
        nats.client().publish(&format!("plant.{subject}"), &[], [reading.as_bytes()]);
    }
    becomes("the readings", json!("3"), async || {
        host.services.get("/sensors/oven").await.ok()["readings"].clone()
    })
    .await;
    let alerts = nats.client().read("alerts");
    let alerts: Vec<Value> =
        alerts.iter().map(|it| serde_json::from_slice(&it.data).expect("JSON")).collect();
    assert_eq!(alerts, [json!({"sensor": "oven", "celsius": 90.0})]);
}

#[tokio::test]
async fn an_entity_that_takes_nothing_slows_the_reading_and_keeps_its_order() {
    let Some(broker) = Broker::nats().await else { return };
    let host = broker.host().await;
    let large = json!({"id": "a", "padding": "x".repeat(1_000_000)}).to_string();
    broker.send("notes", &[], &[note("a", "wait"), note("other", "first")]).await;
    broker.send("notes", &[], &vec![large; 50]).await;
    broker.send("notes", &[], &[note("a", "last")]).await;
    has_texts(&host, "other", &["first"]).await;
    eventually("the list names the message", async || {
        let found = group(&host, NOTES).await;
        found["waitingReason"]
            .as_str()
            .is_some_and(|it| it.contains("not open yet"))
            .then_some(())
            .ok_or(found.to_string())
    })
    .await;
    let consumer = broker.nats_server().client().consumer("t.notes");
    assert!(consumer["num_pending"].as_u64() > Some(10), "{consumer}");
    add(&host, "a", "open").await;
    has_texts(&host, "a", &["open", "wait", "last"]).await;
}
