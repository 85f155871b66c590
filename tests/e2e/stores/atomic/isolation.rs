//! What other callers see of an atomic command. Each check must fail without its safeguard.

use std::time::Duration;

use futures_util::future::join_all;
use serde_json::json;
use stead_common::test_hooks::{AtomicStep, Safeguard};
use stead_common::testing::PATIENCE;
use stead_tests::releases::stores::StoreKind;
use stead_tests::rng::Rng;
use stead_tests::together::traffic::{Recorder, Traffic};
use stead_tests::together::{addition, append, path, words};

use super::site::{HEAD_START, Site, lists};

const TOKEN: &str = "stead-write-token";

pub async fn holds(site: &Site) {
    assert_eq!(reads_after_the_response(site, "read", HEAD_START).await, Ok(()));
    assert_eq!(queries_with_the_token(site, "query", HEAD_START).await, Ok(()));
    assert_eq!(reads_after_a_rejection(site, "undone").await, Ok(()));
    assert_eq!(homes_in_a_ring(site, "ring", PATIENCE).await, Ok(()));
    let mut traffic = Traffic::start(site.clients(), &mut Rng::from_env());
    traffic.progress(10).await;
    traffic.check(site).await;
    for host in &site.hosts {
        assert!(
            !host.log().contains("giving up a shard"),
            "a conflict or a rejection cost an epoch"
        );
    }
}

#[tokio::test]
async fn each_check_fails_without_its_safeguard() {
    let site = &Site::start(StoreKind::Postgres, 1).await;
    for (safeguard, symptom) in [
        (Safeguard::Invalidation, "a cycle"),
        (Safeguard::Tokens, "an old row"),
        (Safeguard::TokenWait, "an old row"),
        (Safeguard::Undo, "has rejected once too often"),
        (Safeguard::GivingWay, "a deadlock"),
    ] {
        site.hooks.remove(safeguard);
        let name = &format!("{safeguard:?}");
        let verdict = match safeguard {
            Safeguard::Invalidation => reads_after_the_response(site, name, PATIENCE).await,
            Safeguard::Undo => reads_after_a_rejection(site, name).await,
            Safeguard::GivingWay => homes_in_a_ring(site, name, Duration::from_secs(2)).await,
            _ => queries_with_the_token(site, name, PATIENCE).await,
        };
        assert!(verdict.as_ref().is_err_and(|it| it.contains(symptom)), "{name}: {verdict:?}");
        site.hooks.put_back(safeguard);
    }
}

/// The participants have remembered answers, and have not stored their writes yet.
async fn reads_after_the_response(
    site: &Site,
    name: &str,
    head_start: Duration,
) -> Result<(), String> {
    let (recorder, lists) = (Recorder::new(site.clients()), lists(name));
    recorder.read(0, &lists).await;
    site.hooks.stop_after(AtomicStep::Told);
    recorder.append(0, &lists).await;
    let reads = join_all(lists.chunks(1).map(|list| recorder.read(0, list)));
    let (_, events) = tokio::join!(
        site.race(AtomicStep::Told, head_start, reads),
        site.events("list", &lists[3])
    );
    assert_eq!(events.len(), 1, "an operator has got the old journal");
    // These wait for the participants, so no final list is a remembered answer.
    join_all(lists.chunks(1).map(|list| recorder.append(0, list))).await;
    recorder.check_lists(&site.services).await
}

/// Uses the token of the first response, and then that of a response from the receipt.
async fn queries_with_the_token(
    site: &Site,
    name: &str,
    head_start: Duration,
) -> Result<(), String> {
    let lists = lists(name);
    for (word, retries) in [("first", 0), ("repeated", 1)] {
        let (keyed, request) =
            (site.services.with_header("idempotency-key", word), addition(word, &lists));
        words(&site.services, &lists).await;
        site.hooks.stop_after(AtomicStep::Told);
        let mut response = append(&keyed, &request).await;
        for _ in 0..retries {
            response = append(&keyed, &request).await;
        }
        let reader = &site.hosts[site.hosts.len() - 1].services;
        let reader = reader.with_header(TOKEN, response.header(TOKEN).expect("a write token"));
        let query = async |id| reader.post(&path("ListView/Get"), &json!({"id": id})).await;
        let rows = site.race(AtomicStep::Told, head_start, join_all(lists.iter().map(query))).await;
        if let Some(row) = rows.iter().find(|row| !row.text().contains(word)) {
            assert!(row.status == 200 || row.status == 404, "{}", row.text());
            return Err(format!("an old row lacks {word}: {}", row.text()));
        }
    }
    Ok(())
}

async fn reads_after_a_rejection(site: &Site, name: &str) -> Result<(), String> {
    let (recorder, lists) = (Recorder::new(site.clients()), lists(name));
    recorder.append_in_vain(0, &lists).await;
    recorder.read(0, &lists).await;
    recorder.check_lists(&site.services).await
}

/// Each home is locked, and then needs the next one. A ring of two is a pair of opposite transfers.
async fn homes_in_a_ring(site: &Site, name: &str, patience: Duration) -> Result<(), String> {
    for (size, order, status, left) in
        [(2, "", 200, "w w "), (4, "", 200, "w w "), (4, "reject", 400, "")]
    {
        let (lists, mut commands) = (lists(&format!("{name}{size}{order}")), Vec::new());
        for home in 0..size {
            let mut request =
                addition("w", &[lists[home].clone(), lists[(home + 1) % size].clone()]);
            request["others"][0]["order"] = order.into();
            let services = site.services.clone();
            site.hooks.stop_after(AtomicStep::HomeRan);
            commands.push(tokio::spawn(async move { append(&services, &request).await }));
            site.hooks.reached(AtomicStep::HomeRan).await;
        }
        site.hooks.release(AtomicStep::HomeRan);
        for response in
            tokio::time::timeout(patience, join_all(commands)).await.or(Err("a deadlock"))?
        {
            let response = response.expect("a response");
            assert_eq!(response.status, status, "{}", response.text());
        }
        assert_eq!(words(&site.services, &lists[..size]).await, vec![left; size]);
    }
    Ok(())
}
