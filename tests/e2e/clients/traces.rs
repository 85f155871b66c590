//! Traces, metrics and the access log, received with the packages of the OpenTelemetry project.

mod signals;

use std::path::PathBuf;
use std::process::Stdio;
use std::sync::{Arc, Mutex};

use http::Method;
use serde_json::{Value, json};
use stead_common::testing::PATIENCE;
use stead_tests::cart::GUEST as CART;
use stead_tests::cluster::Setup;
use stead_tests::eventually::eventually;
use stead_tests::host::Options;
use stead_tests::proto::RemoveLineItem;
use stead_tests::proto::shopping_cart_client::ShoppingCartClient;
use stead_tests::releases::stores::StoreKind;
use stead_tests::{files, together};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tonic::Code;
use tonic::transport::Channel;

use crate::node::actions::outside::Outside;
use crate::stores::atomic::site::{Site, lists};

const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
const CALLER: &str = "b7ad6b7169203331";

/// A collector that keeps every span, data point and log record. Dropping it ends it.
struct Collector {
    _process: Child,
    protocol: &'static str,
    address: String,
    spans: Arc<Mutex<Vec<Value>>>,
}

impl Collector {
    /// `protocol` is as in `OTEL_EXPORTER_OTLP_PROTOCOL`.
    async fn start(protocol: &'static str) -> Self {
        Self::with_files(protocol, &[]).await
    }

    /// `tls` is empty, or has the authority, the key and the certificate.
    async fn with_files(protocol: &'static str, tls: &[PathBuf]) -> Self {
        let scheme = if tls.is_empty() { "http" } else { "https" };
        let mut process = Command::new(files::clients().join("venv/bin/python"))
            .arg(files::source("tests/support/clients/otlp_receiver.py"))
            .arg(protocol)
            .args(tls)
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .expect("python starts");
        let mut lines = BufReader::new(process.stdout.take().expect("a pipe")).lines();
        let port = lines.next_line().await.expect("it runs").expect("a port");
        let spans = Arc::<Mutex<Vec<Value>>>::default();
        let received = spans.clone();
        tokio::spawn(async move {
            while let Ok(Some(line)) = lines.next_line().await {
                let span = serde_json::from_str(&line).expect("JSON");
                received.lock().expect("no panic").push(span);
            }
        });
        Self { _process: process, protocol, address: format!("{scheme}://127.0.0.1:{port}"), spans }
    }

    fn options(&self) -> Options {
        self.exported(Options::default())
    }

    fn exported(&self, options: Options) -> Options {
        options
            .env("OTEL_EXPORTER_OTLP_ENDPOINT", &self.address)
            .env("OTEL_EXPORTER_OTLP_PROTOCOL", self.protocol)
            .env("OTEL_EXPORTER_OTLP_HEADERS", "api-key=a%20b")
            .env("OTEL_METRICS_EXPORTER", "none")
            .env("OTEL_SERVICE_NAME", "shop")
            .env("OTEL_BSP_SCHEDULE_DELAY", "20")
    }

    /// The span with this name that fits, once it is there.
    async fn span(&self, name: &str, fits: impl Fn(&Value) -> bool) -> Value {
        eventually(name, async || {
            let spans = self.spans.lock().expect("no panic");
            let found = spans.iter().find(|span| span["name"] == name && fits(span));
            let line = |span: &Value| format!("{} {}", span["name"], span["attributes"]);
            found.cloned().ok_or_else(|| spans.iter().map(line).collect::<Vec<_>>().join("\n"))
        })
        .await
    }

    async fn child(&self, parent: &Value, name: &str) -> Value {
        self.span(name, |span| span["parent"] == parent["id"]).await
    }
}

fn traceparent(flags: &str) -> String {
    format!("00-{TRACE}-{CALLER}-{flags}")
}

fn link(to: &Value) -> Value {
    json!([to["trace"], to["id"]])
}

#[tokio::test]
async fn one_trace_leads_from_http_through_an_effect_to_another_entity_by_grpc() {
    http_to_other_entity("grpc").await;
}

#[tokio::test]
async fn one_trace_leads_from_http_through_an_effect_to_another_entity_by_http() {
    http_to_other_entity("http/protobuf").await;
}

async fn http_to_other_entity(protocol: &'static str) {
    let collector = Collector::start(protocol).await;
    let host = collector.options().start().await;
    host.deploy("checkout").await;
    host.services.post("/stock/kettle", &json!({"quantity": 5})).await.ok();
    let order =
        json!({"customer": "ada", "sku": "kettle", "quantity": 2, "cents": 1, "address": "a"});
    let caller = host.services.with_header("traceparent", &traceparent("01"));
    caller.post("/orders/o-1", &order).await.ok();

    let edge = collector.span("POST /orders/{order_id}", |span| span["trace"] == TRACE).await;
    assert_eq!((&edge["parent"], &edge["kind"]), (&json!(CALLER), &json!("server")));
    for (name, value) in [
        ("http.request.method", json!("POST")),
        ("http.route", json!("/orders/{order_id}")),
        ("http.response.status_code", json!(200)),
        ("url.path", json!("/orders/o-1")),
        ("rpc.method", json!("com.example.checkout.Checkout/Place")),
    ] {
        assert_eq!(edge["attributes"][name], value, "{name} in {edge}");
    }
    assert_eq!((&edge["resource"]["service.name"], &edge["key"]), (&json!("shop"), &json!("a b")));

    collector.child(&edge, "activate checkout").await;
    let turn = collector.child(&edge, "turn com.example.checkout.Checkout/Place").await;
    assert_eq!(turn["attributes"]["stead.entity"], "checkout/o-1");
    let commit = collector.child(&edge, "commit").await;
    assert_eq!(commit["attributes"]["db.system.name"], "sqlite");
    let effect = collector.child(&turn, "com.example.checkout.Stock/Reserve").await;
    assert_eq!((&effect["kind"], &effect["trace"]), (&json!("client"), &json!(TRACE)));
    assert_eq!(effect["attributes"]["rpc.response.status_code"], "OK");
    let reserve = collector.child(&effect, "turn com.example.checkout.Stock/Reserve").await;
    assert_eq!(reserve["attributes"]["stead.entity"], "checkout-stock/kettle");

    // The result goes back to the workflow, whose next step fails: nobody has an account.
    let charge = collector.span("com.example.checkout.Account/Charge", |_| true).await;
    assert_eq!((&charge["trace"], &charge["failed"]), (&json!(TRACE), &json!(true)));
}

#[tokio::test]
async fn one_trace_goes_on_at_the_node_that_owns_the_entity() {
    let collector = Collector::start("http/protobuf").await;
    let argument = format!("--collector={}", collector.address);
    let cluster = Setup::nodes(2).argument(&argument).start(CART).await;
    // Each node is asked for each cart, because one may still own all shards.
    for number in 0..20 {
        cluster.host(number % 2).add(&format!("user-{}", number / 2), "tea", 1).await.ok();
    }
    let method = "com.example.shoppingcart.ShoppingCart/AddItem";
    let arrived = collector
        .span(method, |span| {
            span["kind"] == "server" && span["attributes"]["rpc.system.name"] == "stead"
        })
        .await;
    let hop = collector.span(method, |span| span["id"] == arrived["parent"]).await;
    assert_eq!((&hop["kind"], &hop["trace"]), (&json!("client"), &arrived["trace"]));
    assert_eq!(hop["attributes"]["rpc.response.status_code"], "OK");
    assert_ne!(hop["resource"], arrived["resource"], "two nodes");
    let commit = collector.child(&arrived, "commit").await;
    assert_eq!(commit["attributes"]["db.system.name"], "postgresql");
    collector.child(&arrived, &format!("turn {method}")).await;
}

#[tokio::test]
async fn calls_over_grpc_are_named_by_their_method() {
    let collector = Collector::start("grpc").await;
    let host = collector.options().start().await;
    host.deploy(CART).await;
    let endpoint = Channel::from_shared(host.services.base().to_owned()).expect("an address");
    let channel = endpoint.connect().await.expect("a connection");
    let missing = RemoveLineItem { user_id: "ada".into(), product_id: "tea".into() };
    let refused = ShoppingCartClient::new(channel).remove_item(missing).await;
    assert_eq!(refused.expect_err("there is no tea").code(), Code::NotFound);
    let method = "com.example.shoppingcart.ShoppingCart/RemoveItem";
    let edge = collector.span(method, |span| span["kind"] == "server").await;
    let attribute = |name| &edge["attributes"][name];
    assert_eq!(
        (attribute("rpc.system.name"), attribute("rpc.method")),
        (&json!("grpc"), &json!(method))
    );
    assert_eq!(attribute("rpc.response.status_code"), "NOT_FOUND");
    assert_eq!((&edge["parent"], &edge["failed"]), (&json!(""), &json!(false)));
}

#[tokio::test]
async fn consumers_have_traces_of_their_own_that_are_linked_to_the_command() {
    let collector = Collector::start("http/protobuf").await;
    let host = collector.options().start().await;
    host.deploy(CART).await;
    host.deploy("hot-items").await;
    host.add("ada", "tea", 2).await.ok();
    let turn = collector.span("turn com.example.shoppingcart.ShoppingCart/AddItem", |_| true).await;
    let consumed = collector
        .span("process shopping-cart", |span| {
            span["attributes"]["messaging.consumer.group.name"] == "shopping-cart/hot-items"
        })
        .await;
    assert_eq!((&consumed["kind"], &consumed["parent"]), (&json!("consumer"), &json!("")));
    assert_eq!(consumed["links"], json!([link(&turn)]));
    assert_ne!(consumed["trace"], turn["trace"]);
    collector.child(&consumed, "com.example.hotitems.CartEvents/Added").await;
}

#[tokio::test]
async fn a_timer_is_linked_to_the_command_that_set_it_even_after_a_crash() {
    let collector = Collector::start("grpc").await;
    let dir = tempfile::tempdir().expect("a directory");
    let clock = dir.path().join("clock");
    let options = collector.options().env("OTEL_TRACES_SAMPLER", "parentbased_always_off");
    let host = stead_tests::cluster::with_clock(options, &clock).start().await;
    host.deploy("reminders").await;
    let caller = host.services.with_header("traceparent", &traceparent("01"));
    let reminder = json!({"text": "it has drawn", "afterSeconds": 3600}).to_string();
    caller.send(Method::PUT, "/reminders/ada/tea", "application/json", reminder).await.ok();
    let turn = collector.span("turn com.example.reminders.ReminderService/Remind", |_| true).await;
    let stopped = host.kill();
    stead_tests::cluster::write_clock(&clock, 3600);
    let host = stopped.start().await;
    let timer = collector.span("timer com.example.reminders.ReminderService/Ring", |_| true).await;
    assert_eq!((&timer["links"], &timer["parent"]), (&json!([link(&turn)]), &json!("")));
    assert_eq!(timer["attributes"]["stead.timer.name"], "tea");
    collector.child(&timer, "turn com.example.reminders.ReminderService/Ring").await;
    drop(host);
}

#[tokio::test]
async fn requests_of_actions_carry_the_trace_whether_it_is_recorded_or_not() {
    let collector = Collector::start("http/protobuf").await;
    let host = collector.options().start().await;
    let outside = Outside::start().await;
    let digest = host.upload(&files::guest("http-bridge")).await;
    let allow = format!("http={}", outside.origin);
    host.admin.post("/v1/revisions", &json!({"modules": [digest], "allow": [allow]})).await.ok();
    let fetch = async |flags| {
        let caller = host.services.with_header("traceparent", &traceparent(flags));
        let url = format!("{}/x?secret", outside.origin);
        caller.post("/fetch", &json!({ "url": url })).await.ok();
        outside.last_request()
    };
    let head = fetch("00").await;
    assert!(head.contains(&format!("traceparent: {}\r\n", traceparent("00"))), "{head}");
    let head = fetch("01").await;
    let sent = collector.span("GET", |span| span["kind"] == "client").await;
    let id = sent["id"].as_str().expect("an id");
    assert!(head.contains(&format!("traceparent: 00-{TRACE}-{id}-01\r\n")), "{head}");
    assert_eq!(sent["attributes"]["http.response.status_code"], 200);
    assert_eq!(sent["attributes"]["url.full"], format!("{}/x", outside.origin));
    collector
        .span("run com.example.bridge.HttpBridge/Fetch", |run| run["id"] == sent["parent"])
        .await;
}

#[tokio::test]
async fn a_function_finds_its_own_span_in_its_metadata() {
    let collector = Collector::start("http/protobuf").await;
    let host = collector.options().start().await;
    host.deploy("interop").await;
    let caller = host.services.with_header("traceparent", &traceparent("01"));
    let seen = caller.post("/interop.v1.Mirror/Look", &json!({})).await.ok();
    let run = collector.span("run interop.v1.Mirror/Look", |_| true).await;
    let id = run["id"].as_str().expect("an id");
    let metadata = seen["metadata"].as_array().expect("a list");
    let found: Vec<_> = metadata.iter().filter(|entry| entry["name"] == "traceparent").collect();
    assert_eq!(found, [&json!({"name": "traceparent", "value": format!("00-{TRACE}-{id}-01")})]);

    caller.get("/web/page").await;
    let edge = collector.span("GET /web", |_| true).await;
    collector.child(&edge, "run interop_guest.Site/Handle").await;
}

#[tokio::test]
async fn the_span_of_a_streamed_answer_lasts_until_its_end() {
    let collector = Collector::start("grpc").await;
    let host = collector.options().start().await;
    host.deploy("interop").await;
    let wish = json!({"answers": 3, "sleepMs": "100"});
    let answer = host.services.post("/interop.v1.Mirror/List", &wish).await;
    assert_eq!(answer.text().lines().count(), 3);
    let edge = collector.span("POST /interop.v1.Mirror/List", |_| true).await;
    assert!(edge["ms"].as_f64().expect("a number") >= 300.0, "{edge}");
    collector.child(&edge, "run interop.v1.Mirror/List").await;
}

#[tokio::test]
async fn a_collector_that_is_away_costs_only_the_spans() {
    let host = Options::default()
        .argument("--collector=http://127.0.0.1:9")
        .env("OTEL_BSP_SCHEDULE_DELAY", "1")
        .env("OTEL_BSP_EXPORT_TIMEOUT", "1")
        .start()
        .await;
    host.deploy(CART).await;
    host.add("ada", "tea", 2).await.ok();
    host.logs("the collector does not take traces").await;
    eventually("spans are counted", async || match host.metric("stead_spans_total").await {
        0.0 => Err("there are none".into()),
        _ => Ok(()),
    })
    .await;
    host.terminate(PATIENCE).await;
}

#[tokio::test]
async fn a_bad_variable_is_named_at_the_start() {
    let refused = Options::default()
        .env("OTEL_EXPORTER_OTLP_ENDPOINT", "http://localhost:4317")
        .env("OTEL_TRACES_SAMPLER", "sometimes")
        .try_start()
        .await
        .err()
        .expect("refused");
    assert!(refused.log.contains("OTEL_TRACES_SAMPLER: \"sometimes\" is no sampler"), "{refused}");
}

#[tokio::test]
async fn a_trace_continues_through_a_broker() {
    use crate::brokers::rig::{self, Broker};
    let Some(broker) = Broker::nats().await else { return };
    let collector = Collector::start("http/protobuf").await;
    let _host = rig::start(collector.options().env("STEAD_BROKERS", &broker.url())).await;
    broker.send("calls", &[("traceparent", &traceparent("01"))], &[rig::note("a", "x")]).await;
    let process = collector.span("process t.calls", |span| span["trace"] == TRACE).await;
    assert_eq!((&process["parent"], &process["kind"]), (&json!(CALLER), &json!("consumer")));
    let send = collector.child(&process, "send t.echoes").await;
    let passed_on = broker.read("echoes", 1).await[0].headers["traceparent"].clone();
    assert_eq!(passed_on, format!("00-{TRACE}-{}-01", send["id"].as_str().expect("an id")));
}

#[tokio::test]
async fn the_trace_of_an_atomic_command_has_all_its_turns_and_the_id_in_its_events() {
    let collector = Collector::start("grpc").await;
    let site = Site::with(StoreKind::Postgres, 2, &|options| collector.exported(options)).await;
    let (caller, lists) =
        (site.services.with_header("traceparent", &traceparent("01")), lists("traced"));
    together::append(&caller, &together::addition("word", &lists)).await.ok();
    let command = site.events("list", &lists[0]).await[0]["atomicCommand"].clone();
    for list in &lists {
        let is_its = |span: &Value| span["attributes"]["stead.entity"] == format!("list/{list}");
        assert_eq!(collector.span("turn together.v1.Lists/Append", is_its).await["trace"], TRACE);
    }
    let span = collector.span("together", |span| span["trace"] == TRACE).await;
    assert!(command.is_string() && span["attributes"]["stead.atomic_command"] == command, "{span}");
}
