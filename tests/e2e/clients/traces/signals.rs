//! Metrics and the access log.

use serde_json::{Value, json};
use stead_tests::cart::{GUEST, SERVICE};
use stead_tests::certificates::Certificates;
use stead_tests::host::Options;

use super::Collector;
use crate::node::edges::{SECRET, TOKEN};

#[tokio::test]
async fn metrics_and_the_access_log_arrive_by_http() {
    let collector = Collector::start("http/protobuf").await;
    all_signals_arrive(&collector, collector.options()).await;
}

#[tokio::test]
async fn metrics_and_the_access_log_arrive_by_grpc_with_a_client_certificate() {
    let certificates = Certificates::new();
    let files = ["ca.pem", "node.key", "node.pem"].map(|name| certificates.file(name));
    let collector = Collector::with_files("grpc", &files).await;
    let mut options = collector.options();
    for (name, file) in ["CERTIFICATE", "CLIENT_KEY", "CLIENT_CERTIFICATE"].iter().zip(&files) {
        options = options.env(&format!("OTEL_EXPORTER_OTLP_{name}"), &file.to_string_lossy());
    }
    all_signals_arrive(&collector, options).await;
}

async fn all_signals_arrive(collector: &Collector, options: Options) {
    let keys = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(keys.path(), SECRET).expect("it can be written");
    let options = options
        .argument(&format!("--jwt-keys={}", keys.path().display()))
        .env("OTEL_METRICS_EXPORTER", "otlp")
        .env("OTEL_METRIC_EXPORT_INTERVAL", "300")
        .env("OTEL_LOGS_EXPORTER", "otlp")
        .env("OTEL_BLRP_SCHEDULE_DELAY", "20")
        .env("OTEL_EXPORTER_OTLP_LOGS_HEADERS", "api-key=logs");
    let host = options.start().await;
    host.deploy(GUEST).await;
    let ada = host.services.with_header("authorization", &format!("Bearer {TOKEN}"));
    for _ in 0..3 {
        ada.post("/cart/alan/items/add", &json!({"productId": "tea", "quantity": 1})).await.ok();
    }
    host.services.get("/carts/alan").await.refused(401, "unauthenticated");
    host.admin.get("/v1/entities/shopping-cart/alan/events").await.ok();
    let query = json!({"query": "SELECT * FROM carts"});
    host.admin.post("/v1/tables:query", &query).await.refused(400, "invalid_argument");

    let is = |value: f64| move |point: &Value| point["value"] == value;
    let commands = collector.span("stead_commands", is(3.0)).await;
    let labels = json!({"service": SERVICE, "method": "AddItem", "result": "ok"});
    assert_eq!((&commands["kind"], &commands["attributes"]), (&json!("sum"), &labels));
    let times = collector.span("stead_command_seconds", is(3.0)).await;
    assert_eq!((&times["kind"], &times["unit"]), (&json!("histogram"), &json!("s")));
    assert_eq!(times["attributes"], json!({ "service": SERVICE }));
    assert_eq!(collector.span("stead_hot_entities", is(1.0)).await["kind"], "gauge");

    let of_alan = |record: &Value| record["attributes"]["stead.entity"] == "shopping-cart/alan";
    let added = collector.span(&format!("{SERVICE}/AddItem OK"), of_alan).await;
    assert_eq!((&added["kind"], &added["key"]), (&json!("stead.access"), &json!("logs")));
    assert_eq!(added["attributes"]["user.id"], "ada");
    let route = "POST /cart/{user_id}/items/add";
    let span = collector.span(route, |span| span["id"] == added["parent"]).await;
    assert_eq!(span["trace"], added["trace"]);
    assert_eq!([&added["resource"], &commands["resource"]], [&span["resource"]; 2], "one node");
    collector.span(&format!("{SERVICE}/GetCart UNAUTHENTICATED"), of_alan).await;
    collector.span("stead.admin.v1.Admin/ListEvents OK", of_alan).await;
    collector.span("stead.admin.v1.Admin/RunQuery INVALID_ARGUMENT", |_: &Value| true).await;
    collector.span("stead_access_records", is(6.0)).await;
}
