//! What the data and the key of a message mean.

use serde_json::{Value, json};
use stead_tests::eventually::becomes;

use super::rig::{Broker, dead_letters, has_texts, is_acknowledged, note};

#[tokio::test]
async fn a_message_means_what_its_body_means_over_http_whatever_surrounds_it() {
    let Some(broker) = Broker::nats().await else { return };
    let (host, mut refused) = (broker.host().await, 0);
    for (order, is_valid) in [
        (r#"{"side": "SELL", "count": "1e3"}"#, true),
        (r#"{"side": 7, "count": 9007199254740993}"#, true),
        (r#"{"parts": [{"side": "SELL"}, {"side": null}], "named": {"k": {"side": 1}}}"#, true),
        (r#"{"side": "sell"}"#, false),
        (r#"{"Side": "SELL"}"#, false),
        (r#"{"side": "SELL", "side": "BUY"}"#, false),
        (r#"{"parts": [{"side": "sell"}]}"#, false),
        (r#"{"named": {"k": {"side": ""}}}"#, false),
        (r#"{"price": "inf"}"#, false),
        (r#"{"count": 1,}"#, false),
    ] {
        let body = |id: &str| format!(r#"{{"id": "{id}", "order": {order}}}"#);
        let own = body("a");
        let forms: [Vec<u8>; 6] = [
            own.replace(r#"{"side"#, r#"{"added": [{}], "side"#).into(),
            format!(
                r#"{{"specversion": "1.0", "source": "s", "id": "", "type": "t", "data": {own}}}"#
            )
            .into(),
            format!(r#"{{"schema": {{"type": "struct"}}, "payload": {own}}}"#).into(),
            format!("\0\0\0\0\x07{own}").into(),
            format!("\u{feff}{own}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect(),
            own.into(),
        ];
        broker.nats_server().client().publish("t.notes", &[], forms.iter().map(Vec::as_slice));
        for _ in &forms {
            let response = host
                .services
                .send(http::Method::POST, "/topics.v1.Logs/Add", "application/json", body("http"))
                .await;
            assert_eq!(response.status == 200, is_valid, "{order}");
            refused += usize::from(!is_valid);
        }
    }
    is_acknowledged(&broker, &host).await;
    let log =
        async |id: &str| host.services.post("/topics.v1.Logs/Get", &json!({"id": id})).await.ok();
    assert_eq!(log("a").await, log("http").await);
    assert_eq!(dead_letters(&host).await.len(), refused);
    host.logs(r#"field="order.added" topic="t.notes""#).await;
}

#[tokio::test]
async fn events_that_share_an_id_have_responses_and_dead_letters_of_their_own() {
    let Some(broker) = Broker::nats().await else { return };
    let host = broker.host().await;
    let headers = [("ce-specversion", "1.0"), ("ce-source", "/db"), ("ce-id", "lsn:7")];
    let rows = ["a", "b", "c", "d"].map(|id| note(id, "reject"));
    broker.send("calls", &headers, &rows).await;
    broker.send("notes", &headers, &rows).await;
    broker.read("echoes", rows.len()).await;
    becomes("the dead letters", rows.len(), async || dead_letters(&host).await.len()).await;
}

#[tokio::test]
async fn keys_prefixes_and_tombstones_of_kafkas_tools_are_understood() {
    let broker = Broker::kafka().await;
    let host = broker.host().await;
    let send = async |topic: &str, records: &[(&str, Option<&str>)]| {
        let record = |(key, value): &(&str, Option<&str>)| json!({"key": key, "value": value, "partition": 0, "headers": {"ce_type": "row"}});
        let records: Value = records.iter().map(record).collect();
        broker.kafka_client().call("send", json!({"topic": topic, "records": records})).await;
    };
    let records = [
        (r#"{"id":4}"#, Some(r#"{"text": "plain"}"#)),
        (r#"{"id":4}"#, None),
        ("4", Some("\0\0\0\0\x07\x08avro")),
        (r#"{"schema":{},"payload":{"ID":"4"}}"#, Some("\0\0\0\0\x07\0\x12\x05first")),
        ("\0\0\0\0\x08{\"id\":4}", Some("\0\0\0\0\x07\x04\x02\0\x12\x06nested")),
        ("4", Some("")),
        ("4", Some(r#"{"text": "gone", "__deleted": "true"}"#)),
        (r#"{"id":5}"#, Some(r#"{"id": "4", "text": "own"}"#)),
        (r#"{"id":4,"line":1}"#, Some(r#"{"text": "whole"}"#)),
        ("\0\0\0\0\0\0\0\x7f", Some(r#"{"text": "binary"}"#)),
        ("6", Some(r#"{"text": "B9A="}"#)),
    ];
    send("notes", &records).await;
    has_texts(&host, "4", &["plain", "first", "nested", "own"]).await;
    has_texts(&host, "000000000000007f", &["binary"]).await;
    host.logs("the field topics.v1.Note.text gets a few bytes in base64").await;
    host.logs("a CloudEvent without a value counts as a tombstone").await;

    host.logs("a subscription begins to read group=\"topic:news/logs\"").await;
    for key in [r#"{"id":7}"#, "7", r#"{"other":7}"#, "Struct{id=7}"] {
        send("news", &[(key, Some("{}")), (key, Some(r#"{"id": 7}"#)), (key, None)]).await;
    }
    send("news", &[("8", Some(r#"{"id": 0}"#)), ("8", None), ("0", Some("{}"))]).await;
    send("news", &[("70", Some(r#"{"id": 71,"#)), ("70", None)]).await;
    let skipped = json!({"key": "80", "value": r#"{"id": 81}"#, "partition": 0, "headers": {"ce_type": "other"}});
    broker.kafka_client().call("send", json!({"topic": "news", "records": [skipped]})).await;
    send("news", &[("80", None)]).await;
    let like_a_long = "\0\0\0\0\x01\0\x08\x0c";
    send("news", &[(like_a_long, Some(r#"{"id": 12}"#)), (like_a_long, None)]).await;
    has_texts(&host, "12", &["touched", "forgotten"]).await;
    let life = ["touched", "touched", "forgotten"];
    has_texts(&host, "7", &[&life[..], &life[..], &["touched"][..], &life[..]].concat()).await;
    has_texts(&host, "0", &["touched"]).await;
    becomes("the dead letters", 11, async || dead_letters(&host).await.len()).await;
    let letters = json!(dead_letters(&host).await).to_string();
    for reason in [
        "Avro",
        "is a tombstone",
        "other columns",
        "would remove",
        "the last row",
        "is empty",
        "live row",
    ] {
        assert!(letters.contains(reason), "{reason}: {letters}");
    }
}
