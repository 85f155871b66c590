//! Measures the hot path of several builds of the host side by side.

use std::path::PathBuf;

use bytes::Bytes;
use stead_tests::{cart, files};

use crate::load::Until;
use crate::measures::{add, big, call, get, get_json};
use crate::report::{Result, Unit};
use crate::{Settings, hello};

pub async fn all(settings: &Settings, others: &[PathBuf]) -> anyhow::Result<Vec<Result>> {
    let settings = &settings.interleaved();
    let each = |request: &dyn Fn(&str) -> Bytes| -> Vec<_> {
        (0..settings.carts).map(|n| request(&format!("cart-{n}"))).collect()
    };
    let adds = each(&|user| add(user, 1));
    let loads = [
        ("read, 64", each(&get), 64),
        ("read, JSON, 64", each(&get_json), 64),
        ("read of one cart, 64", vec![get("cart-0")], 64),
        ("durable, 64", adds.clone(), 64),
        ("durable, 512", adds.clone(), 512),
    ];
    let mut hosts = Vec::new();
    for binary in others.iter().cloned().chain([files::binary()]) {
        let host = big().binary(&binary.canonicalize()?).start().await;
        host.deploy(cart::GUEST).await;
        call(host.services.address(), &adds, 64, Until::Sent).await?;
        hosts.push((binary.file_name().unwrap_or_default().to_string_lossy().into_owned(), host));
    }
    let mut rows = Vec::new();
    for (load, requests, connections) in &loads {
        for (build, host) in &hosts {
            let row = |what, unit| Result::new(&format!("{load}{what}: {build}"), unit);
            let (rate, time) = (row("", Unit::PerSecond), row(", processor time", Unit::Micros));
            rows.push((host, requests, *connections, rate, time));
        }
    }
    let (hello, until) = (hello::start()?, Until::Elapsed(settings.time));
    let mut bare = Result::new("bare hyper, 64", Unit::PerSecond);
    for round in 0..settings.rounds {
        eprintln!("  round {} of {}", round + 1, settings.rounds);
        bare.measured(call(&hello, &[get_json("cart-0")], 64, until).await?);
        for (host, requests, connections, rate, time) in &mut rows {
            let before = host.processor_time();
            let measured = call(host.services.address(), requests, *connections, until).await?;
            time.value((host.processor_time() - before).as_micros() as f64 / measured.calls as f64);
            rate.measured(measured);
        }
    }
    let (rates, times): (Vec<_>, Vec<_>) =
        rows.into_iter().map(|(.., rate, time)| (rate, time)).unzip();
    Ok([bare].into_iter().chain(rates).chain(times).collect())
}
