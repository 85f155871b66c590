//! No offset of a durable stream leads from one life into the next, even if its event is gone.

use http::Method;
use serde_json::json;
use stead_tests::endings::{Of, Site, on_both_stores, start};
use stead_tests::eventually::becomes;
use stead_tests::releases::stores::Store;
use stead_tests::{Answer, Client, Host};

use super::NO_GRACE;

#[tokio::test]
async fn a_purge_refuses_the_offsets_of_its_life_and_spares_those_of_the_next() {
    on_both_stores(async |kind| {
        let site = Site::start(kind, NO_GRACE).await;
        tokio::join!(
            ends_by(&site, "deleted", "delete"),
            ends_by(&site, "erased", "erase"),
            ends_by(&site, "expired", "expire:1")
        );
    })
    .await;
}

async fn ends_by(site: &Site, id: &str, step: &str) {
    let of = Of("Logs", id);
    let read = async |from: &str| site.services.get(&format!("/logs/{id}?offset={from}")).await;
    site.run(of, &["emit:old;"]).await;
    let old = next_offset(&read("now").await);
    site.run(of, &[step]).await;
    site.is_deleted_soon(of).await;
    let new = next_offset(&read("now").await);
    site.run(of, &["emit:new;"]).await;
    site.keeps_only(of, "new;").await;
    read(&old).await.refused(410, "out_of_range");
    assert_eq!(read(&new).await.ok()[0]["json"]["text"], "new;");
}

#[tokio::test]
async fn a_fork_checks_the_offset_at_the_end_of_a_source_that_is_gone() {
    on_both_stores(async |kind| {
        let store = Store::empty(kind);
        let host = start(store.options()).await;
        host.deploy("durable-streams").await;
        let client = &host.services;
        let read = async |from: &str| client.get(&format!("/v1/stream/fork?offset={from}")).await;
        let forking = client.with_header("stream-forked-from", "/v1/stream/source");

        let old = write(client, Method::PUT, "fork", "old").await;
        delete(&host, "fork").await;
        write(client, Method::PUT, "source", "inherited").await;
        let right = write(&forking, Method::PUT, "fork", "").await;
        assert_eq!(old.split('_').next(), right.split('_').next(), "only the marks differ");

        delete(&host, "source").await;
        write(client, Method::PUT, "source", "of its next life").await;
        read(&old).await.refused(410, "out_of_range");
        assert_eq!(next_offset(&read(&right).await), right);

        host.admin.post("/v1/entities/streams.Streams/source:erase", &json!({})).await.ok();
        becomes("the status without the event", 410, async || read(&right).await.status.as_u16())
            .await;
        let fresh = next_offset(&read("now").await);
        assert!(fresh.contains('_'), "{fresh} has no mark");
        write(client, Method::POST, "fork", "own").await;
        for mode in ["", "&live=long-poll", "&live=sse"] {
            read(&format!("{old}{mode}")).await.refused(410, "out_of_range");
        }
        assert_eq!(read(&fresh).await.text(), "own");
    })
    .await;
}

async fn write(client: &Client, method: Method, name: &str, text: &str) -> String {
    let path = format!("/v1/stream/{name}");
    next_offset(&client.send(method, &path, "text/plain", text.to_owned()).await)
}

/// As an operator does, since the guest's own deletion stores no tombstone.
async fn delete(host: &Host, name: &str) {
    let path = format!("/v1/entities/streams.Streams/{name}");
    host.admin.send(Method::DELETE, &path, "application/json", "").await.ok();
}

fn next_offset(answer: &Answer) -> String {
    assert!(answer.status.is_success(), "{}", answer.text());
    answer.header("stream-next-offset").expect("an offset").to_owned()
}
