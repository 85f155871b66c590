//! Compares functions in Rust, TypeScript, Python and Go, and measures what their developers wait for.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::ensure;
use bytes::Bytes;
use serde_json::json;
use stead_tests::cli::run;
use stead_tests::dev::Dev;
use stead_tests::{Host, cart, files};
use tokio::process::Command;

use crate::load::Until;
use crate::measures::{add, big, call, get};
use crate::report::{Result, Unit};
use crate::{Settings, checks, process};

const RUST: &str = cart::GUEST;
/// The same cart, with 64 in one WebAssembly instance, as they are in TypeScript and Python.
const RUST_SHARED: &str = "many-carts";
const TYPESCRIPT: &str = "shopping-cart-ts";
const PYTHON: &str = "shopping-cart-py";
const GO: &str = "shopping-cart-go";

/// A new project rejects an empty item with this text.
const TEXT: &str = "name an item";
const CONNECTIONS: usize = 64;
const FEW_CARTS: usize = 1_000;
/// The free memory that a shared cart may need, with its part of the load generator.
const KIB_PER_CART: usize = 12;

pub async fn all(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let mut results = throughput(&settings.interleaved()).await?;
    results.extend(checks::all(settings).await?);
    results.extend(memory().await?);
    results.extend(first_minutes(settings).await?);
    results.extend(many_carts(&settings.interleaved()).await?);
    Ok(results)
}

async fn start(guest: &str) -> Host {
    let host = big().start().await;
    host.deploy(guest).await;
    host
}

fn requests(carts: usize, request: impl Fn(&str) -> Bytes) -> Vec<Bytes> {
    (0..carts).map(|number| request(&format!("cart-{number}"))).collect()
}

/// Measures all languages in turn, so that a slow minute affects all of them.
async fn throughput(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let mut reads = [
        Result::new("read, Rust", Unit::PerSecond).detail(),
        Result::new("read, TypeScript", Unit::PerSecond),
        Result::new("read, Go", Unit::PerSecond),
        Result::new("read, Python", Unit::PerSecond),
    ];
    let mut durable = [
        Result::new("write, Rust", Unit::PerSecond).detail(),
        Result::new("write, TypeScript", Unit::PerSecond),
        Result::new("write, Go", Unit::PerSecond),
    ];
    let hosts = [start(RUST).await, start(TYPESCRIPT).await, start(GO).await, start(PYTHON).await];
    let add = requests(settings.carts, |user| add(user, 1));
    let get = requests(settings.carts, get);
    for host in &hosts {
        call(host.services.address(), &add, CONNECTIONS, Until::Sent).await?;
    }
    let until = Until::Elapsed(settings.time);
    for round in 0..settings.rounds {
        eprintln!("  round {} of {}", round + 1, settings.rounds);
        for (row, host) in reads.iter_mut().zip(&hosts) {
            row.measured(call(host.services.address(), &get, CONNECTIONS, until).await?);
        }
        for (row, host) in durable.iter_mut().zip(&hosts) {
            row.measured(call(host.services.address(), &add, CONNECTIONS, until).await?);
        }
    }
    for rows in [&mut reads[..], &mut durable[..]] {
        for at in 1..rows.len() {
            rows[at].note = Some(rows[at].compared(&rows[0], "Rust"));
        }
    }
    Ok(reads.into_iter().chain(durable).collect())
}

async fn memory() -> anyhow::Result<Vec<Result>> {
    let mut rows = Vec::new();
    // Multiples of 64 for each of several instances that are filled at the same time.
    for (name, guest, carts) in [
        ("Rust", RUST, 10_240),
        ("Rust, `share` 64", RUST_SHARED, 10_240),
        ("TypeScript", TYPESCRIPT, 5_120),
        ("Go", GO, 2_048),
        ("Python", PYTHON, 1_024),
    ] {
        eprintln!("  memory: {name}");
        let mut row = Result::new(&format!("memory of a cart, {name}"), Unit::Kib);
        row.value(resident_kib(guest, carts).await?);
        rows.push(if guest == RUST { row.detail() } else { row });
    }
    Ok(rows)
}

/// What a hot cart adds if there are as many already.
async fn resident_kib(guest: &str, carts: usize) -> anyhow::Result<f64> {
    let host = start(guest).await;
    let add = requests(2 * carts, |user| add(user, 1));
    let (first, second) = add.split_at(carts);
    call(host.services.address(), first, CONNECTIONS, Until::Sent).await?;
    let before = process::resident_kib(host.pid())?;
    call(host.services.address(), second, CONNECTIONS, Until::Sent).await?;
    let after = process::resident_kib(host.pid())?;
    let hot = host.metric("stead_hot_entities").await;
    ensure!(hot == add.len() as f64, "only {hot} of {} carts are in memory", add.len());
    Ok((after as f64 - before as f64) / carts as f64)
}

/// Measures what developers wait for: the first answer, and their changes.
async fn first_minutes(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let mut rows = Vec::new();
    let projects = tempfile::tempdir()?;
    for (name, language) in [("TypeScript", "ts"), ("Python", "python"), ("Go", "go")] {
        eprintln!("  first answer: {name}");
        let dir = projects.path().join(language);
        std::fs::create_dir(&dir)?;
        let name = format!("`stead new` to first response, {name}");
        let mut row = Result::new(&name, Unit::Seconds);
        row.value(first_answer(&dir, language).await);
        rows.push(row);
    }
    rows.extend(changes(settings, &projects.path().join("ts/cart")).await?);
    let typescript = projects.path().join("ts");
    let [waited, computed] =
        changes_in_dev(settings, &typescript, "TypeScript", "src/index.ts").await?;
    rows.extend([waited, computed.detail()]);
    rows.extend(changes_in_dev(settings, &projects.path().join("go"), "Go", "main.go").await?);
    Ok(rows)
}

/// With all caches in this folder.
fn stead_in(dir: &Path) -> Command {
    let mut path = files::go_programs().into_os_string();
    path.push(":");
    path.push(std::env::var_os("PATH").unwrap_or_default());
    let mut command = Command::new(files::binary());
    command.env("XDG_CACHE_HOME", dir.join("cache")).env("npm_config_cache", dir.join("npm"));
    // Go's downloads are read-only by default, and could not be deleted.
    command.env("GOMODCACHE", dir.join("modules")).env("GOFLAGS", "-modcacherw");
    command.env_remove("GOCACHE").env_remove("GOROOT").env("PATH", path).current_dir(dir);
    command
}

/// Begins a project as on a machine that has nothing but Stead: packages are downloaded, and everything is compiled.
async fn first_answer(dir: &Path, language: &str) -> f64 {
    let start = Instant::now();
    let mut new = stead_in(dir);
    new.args(["new", "cart", "--lang", language, "--packages"]).arg(files::packages());
    run(&mut new).await.ok();
    let mut dev = Dev::start(stead_in(dir), Path::new("cart"), &[]);
    let tea = json!({"item": "tea", "quantity": 1});
    dev.client().await.post("/cart/ada/items", &tea).await.ok();
    let seconds = start.elapsed().as_secs_f64();
    dev.interrupt().await;
    seconds
}

/// Changes a text in the code of a project in TypeScript, again and again.
async fn changes(settings: &Settings, project: &Path) -> anyhow::Result<[Result; 2]> {
    eprintln!("  changes");
    let mut built = Result::new("build of changed code, TypeScript", Unit::Seconds).detail();
    let mut deployed = Result::new("deploy of changed code, TypeScript", Unit::Seconds).detail();
    let host = big().start().await;
    let source = project.join("src/index.ts");
    let code = std::fs::read_to_string(&source)?;
    ensure!(code.contains(TEXT), "{} has no {TEXT:?}", source.display());
    let (project, module) = (project.display().to_string(), project.join("cart.wasm"));
    let module = module.display().to_string();
    host.stead(&["deploy", &project]).await.ok();
    for round in 0..settings.rounds {
        std::fs::write(&source, code.replace(TEXT, &format!("{TEXT} in round {round}")))?;
        let start = Instant::now();
        host.stead(&["build", &project, "--out", &module, "--no-check"]).await.ok();
        built.value(start.elapsed().as_secs_f64());
        let start = Instant::now();
        host.stead(&["deploy", &module]).await.ok();
        deployed.value(start.elapsed().as_secs_f64());
    }
    Ok([built, deployed])
}

/// Measures from the saving of a file until `stead dev` answers with the new code: the wait, and the processor time of all
/// its processes.
async fn changes_in_dev(
    settings: &Settings,
    dir: &Path,
    language: &str,
    file: &str,
) -> anyhow::Result<[Result; 2]> {
    let mut row = Result::new(&format!("edit to response in `stead dev`, {language}"), Unit::Ms);
    let mut computed =
        Result::new(&format!("processor time of that edit, {language}"), Unit::Seconds);
    let source = dir.join("cart").join(file);
    let code = std::fs::read_to_string(&source)?;
    let mut dev = Dev::start(stead_in(dir), Path::new("cart"), &[]);
    let client = dev.client().await;
    for round in 0..settings.starts {
        // The developer thinks.
        tokio::time::sleep(settings.time).await;
        let before = process::family_time(dev.pid())?;
        let (text, start) = (format!("{TEXT} in change {round}"), Instant::now());
        std::fs::write(&source, code.replace(TEXT, &text))?;
        while !client.post("/cart/ada/items", &json!({})).await.text().contains(&text) {
            ensure!(start.elapsed() < Duration::from_secs(60), "the change did not become live");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        row.value(start.elapsed().as_secs_f64() * 1_000.0);
        computed.value(process::family_time(dev.pid())?.saturating_sub(before).as_secs_f64());
    }
    dev.interrupt().await;
    Ok([row, computed])
}

/// Compares reads of few hot carts with reads of as many as a node can have.
async fn many_carts(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let carts = settings.many_carts;
    let (free, needed) = (process::available_kib()?, (carts * KIB_PER_CART) as u64);
    if free < needed {
        let (free, needed) = (free >> 10, needed >> 10);
        eprintln!("  {carts} carts are left out: they need {needed} MiB, and {free} are free");
        return Ok(Vec::new());
    }
    eprintln!("  {carts} carts");
    let name = |carts| format!("read, {carts} carts, Rust, `share` 64");
    let mut few_read = Result::new(&name(FEW_CARTS), Unit::PerSecond).detail();
    let mut many_read = Result::new(&name(carts), Unit::PerSecond);
    let memory = format!("resident memory of one of {carts} carts");
    let mut memory = Result::new(&memory, Unit::Kib).detail();

    let few = start(RUST_SHARED).await;
    let many = big().env("STEAD_HOT_ENTITIES", &carts.to_string()).start().await;
    many.deploy(RUST_SHARED).await;
    let add = requests(carts, |user| add(user, 1));
    call(few.services.address(), &add[..FEW_CARTS], CONNECTIONS, Until::Sent).await?;
    let before = process::resident_kib(many.pid())?;
    call(many.services.address(), &add, CONNECTIONS, Until::Sent).await?;
    drop(add);
    let hot = many.metric("stead_hot_entities").await;
    ensure!(hot >= 0.99 * carts as f64, "only {hot} of {carts} carts are in memory");
    memory.value((process::resident_kib(many.pid())? - before) as f64 / hot);

    // As many requests for few carts, so that the load generator has the same to do.
    let mut get_few: Vec<_> =
        (0..carts).map(|number| get(&format!("cart-{}", number % FEW_CARTS))).collect();
    let mut get_many = requests(carts, get);
    let until = Until::Elapsed(settings.time);
    for _ in 0..settings.rounds {
        few_read.measured(call(few.services.address(), &get_few, CONNECTIONS, until).await?);
        many_read.measured(call(many.services.address(), &get_many, CONNECTIONS, until).await?);
        // The next round sends other requests.
        for requests in [&mut get_few, &mut get_many] {
            requests.rotate_left(carts / CONNECTIONS / settings.rounds);
        }
    }
    many_read.note = Some(many_read.compared(&few_read, &format!("{FEW_CARTS} carts")));
    Ok(vec![few_read, many_read, memory])
}
