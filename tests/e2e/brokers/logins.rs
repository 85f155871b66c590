//! TLS and logins.

use stead_common::testing::PATIENCE;
use stead_tests::certificates::Certificates;
use stead_tests::eventually::becomes;

use super::rig::{self, Broker, NOTES, add, group, has_texts, note, options, waits_because};

const PUBLISHER: &str = "log/publish:events";

/// The topic `notes` has a message already.
async fn works_only_with(right: &str, wrong: &str, reason: &str) {
    let host = rig::start(options(wrong)).await;
    add(&host, "b", "meanwhile").await;
    for name in [NOTES, PUBLISHER] {
        waits_because(&host, name, reason).await;
    }
    let told = host.stead(&["consumers", "list"]).await.ok();
    assert!(
        told.stdout.contains("failing") && !format!("{told:?}{}", host.log()).contains("sword"),
        "{told:?}"
    );
    assert!(
        host.metrics()
            .await
            .contains(&format!("stead_broker_faults_total{{group=\"{PUBLISHER}\"}}"))
    );

    let mut stopped = host.terminate(PATIENCE).await;
    stopped.options = stopped.options.env("STEAD_BROKERS", right);
    let host = stopped.start().await;
    has_texts(&host, "a", &["waiting"]).await;
    becomes("all is published", "0".into(), async || {
        group(&host, PUBLISHER).await["behind"].clone()
    })
    .await;
}

async fn nats_with(settings: &str, right: &str, wrong: &str, reason: &str) {
    let Some(mut broker) = Broker::nats().await else { return };
    broker.send("notes", &[], &[note("a", "waiting")]).await;
    broker.restart_nats(settings).await;
    let [right, wrong] =
        [right, wrong].map(|url| url.replace("HOST", &broker.nats_server().address.to_string()));
    works_only_with(&right, &wrong, reason).await;
}

#[tokio::test]
async fn nats_takes_a_password_or_a_token() {
    tokio::join!(
        nats_with(
            "authorization { user: ada, password: 's@word,1' }",
            "nats://ada:s@word%2C1@HOST",
            "nats://ada:sword@HOST",
            "authorization"
        ),
        nats_with(
            "authorization { token: right }",
            "nats://right@HOST",
            "nats://sword@HOST",
            "authorization"
        ),
    );
}

#[tokio::test]
async fn nats_takes_an_nkey() {
    let (key, seed) = (nkeys::KeyPair::new_user(), tempfile::NamedTempFile::new().unwrap());
    std::fs::write(&seed, format!("\u{feff}{}\r\n", key.seed().unwrap())).unwrap();
    let settings = format!("authorization {{ users: [{{ nkey: {} }}] }}", key.public_key());
    nats_with(
        &settings,
        &format!("nats://HOST?nkey={}", seed.path().display()),
        "nats://HOST",
        "authorization",
    )
    .await;
}

#[tokio::test]
async fn nats_takes_certificates_and_the_host_checks_that_of_the_server() {
    let certificates = Certificates::new();
    let [ca, certificate, key] =
        ["ca.pem", "node.pem", "node.key"].map(|it| certificates.file(it).display().to_string());
    let settings = format!(
        "tls {{ cert_file: '{certificate}', key_file: '{key}', ca_file: '{ca}', verify: true, timeout: 30 }}"
    );
    let untrusting = format!("nats+tls://HOST?certificate={certificate}&key={key}");
    nats_with(&settings, &format!("{untrusting}&ca={ca}"), &untrusting, "certificate").await;
}

#[tokio::test]
async fn kafka_takes_a_password() {
    let broker = Broker::scripted_kafka().await;
    broker.send("notes", &[], &[note("a", "waiting")]).await;
    broker.fake().require_sasl_plain("ada", "right");
    let url = |password| broker.url().replace("://", &format!("://ada:{password}@"));
    works_only_with(&url("right"), &url("sword"), "authenticat").await;
}
