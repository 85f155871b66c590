//! Measures what traces, the access log and the console cost the host.
//!
//! Processor time is the whole host's for a read, with OTLP exports, relative to a host without tracing. A second host
//! without tracing shows the noise. The first view lasts until headless Chromium draws the list of functions.

use std::convert::Infallible;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, ensure};
use bytes::Bytes;
use http_body_util::{BodyExt, Empty};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use stead_tests::{Host, files};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::TcpListener;
use tokio::process::Command;

use crate::Settings;
use crate::load::Until;
use crate::measures::{add, big, call, get};
use crate::report::{Result, Unit};

const CONNECTIONS: usize = 64;
/// The differences are small, so there are more rounds than elsewhere, and shorter ones.
const MORE_ROUNDS: usize = 40;
const ROUND: Duration = Duration::from_millis(100);
/// The console asks every few seconds, so an idle host is watched for long.
const WATCHED_FOR: Duration = Duration::from_secs(12);

pub async fn all(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let mut results = reads(settings).await?;
    results.extend(console(settings).await?);
    Ok(results)
}

/// Takes every request, and returns its URL.
async fn collector() -> anyhow::Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);
    let take = |request: http::Request<Incoming>| async {
        let _ = request.into_body().collect().await;
        Ok::<_, Infallible>(http::Response::new(Empty::<Bytes>::new()))
    };
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(
                http1::Builder::new().serve_connection(TokioIo::new(stream), service_fn(take)),
            );
        }
    });
    Ok(url)
}

async fn fill(host: &Host, carts: usize) -> anyhow::Result<()> {
    host.deploy("shopping-cart").await;
    let adds: Vec<_> = (0..carts).map(|n| add(&format!("u{n}"), 1)).collect();
    call(host.services.address(), &adds, CONNECTIONS, Until::Sent).await.map(drop)
}

async fn reads(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    eprintln!("  reads");
    let sending = big()
        .env("OTEL_EXPORTER_OTLP_ENDPOINT", &collector().await?)
        .env("OTEL_BSP_SCHEDULE_DELAY", "200");
    let sampled = sending.clone().env("OTEL_TRACES_SAMPLER", "parentbased_traceidratio");
    let logged = sending.env("OTEL_TRACES_EXPORTER", "none").env("OTEL_LOGS_EXPORTER", "otlp");
    let (mut hosts, mut rows, mut shares) = (Vec::new(), Vec::new(), Vec::new());
    for (name, options) in [
        ("tracing off", big()),
        ("tracing off, a second host", big()),
        ("1 % sampled", sampled.env("OTEL_TRACES_SAMPLER_ARG", "0.01")),
        ("access log", logged),
    ] {
        let host = options.start().await;
        fill(&host, settings.carts).await?;
        hosts.push(host);
        rows.push(
            Result::new(&format!("processor time of a hot read, {name}"), Unit::Nanos).detail(),
        );
        shares.push(Result::new(&format!("processor time, {name}"), Unit::Percent));
    }
    let reads: Vec<_> = (0..settings.carts).map(|n| get(&format!("u{n}"))).collect();
    for round in 0..settings.rounds * MORE_ROUNDS {
        let before: Vec<_> = hosts.iter().map(Host::processor_time).collect();
        let mut calls = vec![0; hosts.len()];
        for at in (0..hosts.len()).map(|step| (round + step) % hosts.len()) {
            let services = hosts[at].services.address();
            calls[at] = call(services, &reads, CONNECTIONS, Until::Elapsed(ROUND)).await?.calls;
        }
        // A host may export after its turn, so the whole round counts.
        let each = |at: usize| {
            (hosts[at].processor_time() - before[at]).as_nanos() as f64 / calls[at] as f64
        };
        let nanos: Vec<_> = (0..hosts.len()).map(each).collect();
        for (at, value) in nanos.iter().enumerate() {
            rows[at].value(*value);
            shares[at].value(100.0 * value / nanos[0]);
        }
    }
    for (at, name) in [(2, "stead_spans_total"), (3, "stead_access_records_total")] {
        let exported = format!("{name}{{result=\"exported\"}} ");
        let text = hosts[at].metrics().await;
        let exported = text.lines().find_map(|line| line.strip_prefix(&exported));
        let exported: f64 = exported.with_context(|| format!("{name}: none exported"))?.parse()?;
        let percent = 100.0 * exported / hosts[at].metric(name).await;
        shares[at].note = Some(format!("{percent:.0} % delivered"));
    }
    rows.extend(shares.into_iter().skip(1));
    Ok(rows)
}

async fn console(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    eprintln!("  console");
    let (host, crowded) = (big().start().await, big().start().await);
    let carts = settings.populations.last().copied().unwrap_or_default();
    fill(&crowded, carts).await?;
    fill(&host, settings.carts).await?;
    let mut node = Command::new("node");
    node.arg(files::source("tests/support/clients/console_bench.mjs"))
        .args([host.admin.base(), crowded.admin.base()])
        .arg(settings.starts.to_string());
    let mut browser = node.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let mut lines = BufReader::new(browser.stdout.take().context("a pipe")?).lines();
    let times = lines.next_line().await?.context("the console did not open in Chromium")?;
    drop(crowded);
    let times: [Vec<f64>; 4] = serde_json::from_str(&times)?;
    let mut rows = vec![
        Result::new("first view of a page with one word", Unit::Ms).detail(),
        Result::new("first view of the console, empty cache", Unit::Ms),
        Result::new("first view, loaded again", Unit::Ms).detail(),
        Result::new(&format!("next page of a list of {carts} entities"), Unit::Ms).detail(),
    ];
    for (row, times) in rows.iter_mut().zip(times) {
        times.into_iter().for_each(|ms| row.value(ms));
    }
    let share = async |time: Duration| {
        let before = host.processor_time();
        tokio::time::sleep(time).await;
        100.0 * (host.processor_time() - before).div_duration_f64(time)
    };
    let open = share(WATCHED_FOR).await;
    // Waiting closes the script's input, which ends it.
    ensure!(browser.wait().await?.success(), "the plots did not stay live");
    let idle = share(WATCHED_FOR).await;
    let mut alone = Result::new("share of a core, no console", Unit::Percent).detail();
    alone.value(idle);
    let mut added = Result::new("share of a core for an open console", Unit::Percent);
    added.value(open - idle);
    rows.extend([alone, added]);
    Ok(rows)
}
