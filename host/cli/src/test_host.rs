//! `stead test-host`: a node for one test, with a temporary store and a clock that the test moves.
//!
//! Only the process that started it can move the clock: a request is a line of JSON on stdin.
//!
//! | request | result |
//! |---|---|
//! | `{"start": {..}}`, the first one: see `options.rs` | `SERVICES_URL ADMIN_URL NOW_MS` |
//! | `{"advance": MILLISECONDS}` | `NOW_MS` |
//! | `{"token": {CLAIMS}}` | a token with these claims |
//! | `{"log": "all"}`, `{"log": "new"}` | the log so far, or since the last such request |
//!
//! Each gets a line on stdout, `ok RESULT` or `error SENTENCE`. The last line is `end LOG`. Their texts are percent-encoded.
//! The host ends when stdin does, so it never outlives its test.

mod built;
mod kept_log;
mod options;

use std::io::{BufRead, Read, Write};
use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use indicatif::ProgressBar;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use stead_proto::admin::v1 as api;
use tokio::sync::{mpsc, oneshot};

use crate::admin::{AdminApi, AdminConnection};
use crate::args::AdminPort;
use crate::failed::Failed;
use crate::limits;
use crate::module_file::ModuleFile;
use crate::test_host::kept_log::KeptLog;
use crate::test_host::options::TestOptions;
use crate::token_signer::{SECRET_FILE, TokenSigner};
use crate::{RunNode, deploy, sdk, units};
use stead_common::clock::{self, StandingClock};
use stead_common::config::Config;
use stead_common::signals::Signals;
use stead_runtime::test_clock::TestClock;

pub fn run(run_node: RunNode) -> Result<(), Failed> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.context("cannot start threads")?;
    let dir = tempfile::Builder::new().prefix("stead-test-").tempdir();
    let dir = dir.context("a temporary folder cannot be created; TMPDIR says where")?;
    let log = KeptLog::begin();
    let (sender, requests) = mpsc::channel(1);
    let reader = std::thread::Builder::new().name("stdin".into());
    let (ended, stdin_ended) = oneshot::channel::<()>();
    let read = move || {
        read_requests(&sender);
        drop(ended);
    };
    reader.spawn(read).context("cannot start threads")?;
    let served = runtime.block_on(async {
        let mut signals = Signals::listen().context("signals cannot be received")?;
        tokio::select! {
            served = serve(run_node, dir.path(), requests, &log) => served,
            _ = stdin_ended => Ok(()),
            _ = signals.next() => Ok(()),
        }
    });
    if let Err(failed) = served {
        respond("error", &failed.message);
    }
    let text = log.text();
    // Nothing that is stored matters any more, so the node does not drain.
    stead_common::log::end_runtime(runtime, limits::TEST_HOST_STOP_MAX);
    drop(dir);
    respond("end", &text);
    Ok(())
}

/// Returns at the end of stdin. What is not JSON arrives as `null`.
fn read_requests(requests: &mpsc::Sender<Value>) {
    let mut stdin = std::io::stdin().lock();
    loop {
        let mut line = Vec::new();
        let read =
            stdin.by_ref().take(limits::TEST_REQUEST_BYTES_MAX as u64).read_until(b'\n', &mut line);
        if !read.is_ok_and(|bytes| bytes > 0)
            || requests.blocking_send(serde_json::from_slice(&line).unwrap_or_default()).is_err()
        {
            return;
        }
    }
}

fn respond(word: &str, text: &str) {
    // The test may have been killed.
    let _ = writeln!(std::io::stdout(), "{word} {}", utf8_percent_encode(text, NON_ALPHANUMERIC));
}

async fn serve(
    run_node: RunNode,
    dir: &Path,
    mut requests: mpsc::Receiver<Value>,
    log: &KeptLog,
) -> Result<(), Failed> {
    let Some(first) = requests.recv().await else { return Ok(()) };
    let options = TestOptions::of(&first["start"])?;
    let module = built::module(&options).await?;
    let signer = TokenSigner::create(&dir.join(SECRET_FILE))?;
    let any_port = ([127, 0, 0, 1], 0).into();
    let config = Config {
        data_dir: dir.join("data"),
        cache_dir: sdk::compiled_dir().unwrap_or_else(|| dir.join("compiled")),
        listen: any_port,
        admin: any_port,
        strict: true,
        jwt: Some(signer.config()),
        tokens_are_optional: true,
        topics_are_void: true,
        log_json: true,
        ..Config::default()
    };
    let standing = StandingClock::stop_at(options.now_ms.unwrap_or_else(clock::unix_ms));
    let (started, node) = oneshot::channel();
    let test = async {
        // If the node does not start, it says why.
        let Ok(node) = node.await else { return std::future::pending().await };
        let clock = TestClock { clock: standing, node };
        deploy(&clock.node.admin_url, &module, &options, log).await?;
        let now_ms = clock.advance(Duration::ZERO).await.map_err(Failed::local)?;
        respond("ok", &format!("{} {} {now_ms}", clock.node.services_url, clock.node.admin_url));
        while let Some(request) = requests.recv().await {
            match handle(&request, &clock, &signer, log).await {
                Ok(result) => respond("ok", &result),
                Err(sentence) => respond("error", &sentence),
            }
        }
        Ok(())
    };
    tokio::select! {
        ended = run_node(config, Some(started)) => Ok(ended?),
        ended = test => ended,
    }
}

async fn deploy(
    admin_url: &str,
    module: &ModuleFile,
    options: &TestOptions,
    log: &KeptLog,
) -> Result<(), Failed> {
    let port = AdminPort { admin_url: admin_url.into(), ..AdminPort::default() };
    let mut admin = AdminConnection::connect(&port).await?;
    let digest = deploy::upload(&mut admin, module, &ProgressBar::hidden()).await?.digest;
    // A test need not give every secret. Those that it leaves out exist only for the deployment, so reading one fails.
    for name in &options.grants.secrets {
        let value = options.secrets.get(name).map_or("none", String::as_str).to_owned();
        let set =
            admin.call(AdminApi::set_secret, api::SetSecretRequest { name: name.clone(), value });
        set.await
            .map_err(|failed| Failed::usage(format!("the secret {name}: {}", failed.message)))?;
    }
    let request = api::DeployRequest {
        modules: vec![digest],
        // Nor need it grant every origin.
        force: true,
        allow: options.grants.texts().collect(),
        ..Default::default()
    };
    admin.call(AdminApi::deploy, request).await?.notes.iter().for_each(|note| log.add(note));
    for name in options.grants.secrets.iter().filter(|name| !options.secrets.contains_key(*name)) {
        admin
            .call(AdminApi::delete_secret, api::DeleteSecretRequest { name: name.clone() })
            .await?;
        log.add(&format!("the test gives no value for the secret {name}"));
    }
    Ok(())
}

async fn handle(
    request: &Value,
    clock: &TestClock,
    signer: &TokenSigner,
    log: &KeptLog,
) -> Result<String, String> {
    match request.as_object().and_then(|request| request.iter().next()) {
        Some((name, by)) if name == "advance" => {
            let by_ms = by.as_u64().ok_or("the clock advances by 0 or more whole milliseconds")?;
            if by_ms > 0 {
                log.add(&format!(
                    "the clock advances by {by_ms} ms from {}",
                    units::time(clock::unix_ms())
                ));
            }
            Ok(clock.advance(Duration::from_millis(by_ms)).await?.to_string())
        }
        Some((name, claims)) if name == "token" => signer.token(claims),
        Some((name, part)) if name == "log" => {
            Ok(if part == "new" { log.news() } else { log.text() })
        }
        _ => Err("this `stead` does not know the request of the test kit; update it".into()),
    }
}
