//! The memory that instances take, and the memory that the host may have.

use std::process::Stdio;

use serde_json::{Value, json};
use stead_common::testing::PATIENCE;
use stead_tests::cart::GUEST;
use stead_tests::cli::run;
use stead_tests::eventually::eventually;
use stead_tests::host::Options;
use stead_tests::model::EVERY_KIND;
use stead_tests::{Host, files, skipped};
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

use crate::node::bad_guests::{ask, count};

const MIB: f64 = 1024.0 * 1024.0;
/// What the globals of [`deploy_with_globals`] take in each instance.
const GLOBALS_MIB: f64 = 6.0;

fn section(id: u8, count: Option<usize>, content: &[u8]) -> Vec<u8> {
    let mut counted = Vec::new();
    count.inspect(|count| prost::encoding::encode_varint(*count as u64, &mut counted));
    counted.extend(content);
    let mut section = vec![id];
    prost::encoding::encode_varint(counted.len() as u64, &mut section);
    [section, counted].concat()
}

/// The guest with one more core module, of which each of its instances has 48.
fn with_core_module(guest: &str, items: &str) -> Vec<u8> {
    const CORE_MODULE: u8 = 1;
    const CORE_INSTANCES: u8 = 2;
    let component = std::fs::read(files::guest(guest)).unwrap();
    let (mut rest, mut modules) = (&component[8..], 0);
    while let Some((id, mut content)) = rest.split_first() {
        let length = prost::encoding::decode_varint(&mut content).unwrap() as usize;
        modules += u8::from(*id == CORE_MODULE);
        rest = &content[length..];
    }
    let module = wat::parse_str(format!("(module {items})")).unwrap();
    let instances = section(CORE_INSTANCES, Some(48), &[0, modules, 0].repeat(48));
    [component, section(CORE_MODULE, None, &module), instances].concat()
}

async fn deploy_with_globals(host: &Host, guest: &str) {
    let module = with_core_module(guest, &"(global (mut i64) (i64.const 0))".repeat(1 << 13));
    let uploaded = host.upload_bytes(module).await.ok();
    host.deploy_digest(uploaded["digest"].as_str().unwrap(), false).await.ok();
}

#[tokio::test]
async fn entities_with_many_globals_stay_within_the_budget() {
    let host = Options::default().argument("--hot-memory=64MiB").start().await;
    deploy_with_globals(&host, GUEST).await;
    for user in 0..20 {
        host.add(&format!("user{user}"), "kettle", 1).await.ok();
    }
    let entities = host.metric("stead_hot_entities").await;
    let counted = host.metric("stead_hot_bytes").await / MIB;
    assert!((entities * GLOBALS_MIB..=64.0).contains(&counted), "{entities} take {counted} MiB");
    assert_eq!(host.cart("user0").await["kettle"], 1);
}

#[tokio::test]
async fn entities_that_grow_after_their_load_stay_within_the_budget() {
    let host = Options::default().argument("--hot-memory=16MiB").start().await;
    host.deploy("misbehaving").await;
    let ids = ["a", "b", "c", "d", "e", "f", "g", "h"];
    for id in ids {
        ask(&host, id, "ok", 0).await.ok();
    }
    assert_eq!(host.metric("stead_hot_entities").await, 8.0);
    for id in ids {
        ask(&host, id, "padded", 3_500_000).await.ok();
    }
    eventually("the entities fit into the budget", async || {
        let counted = host.metric("stead_hot_bytes").await / MIB;
        (counted <= 16.0).then_some(()).ok_or(format!("they take {counted} MiB"))
    })
    .await;
    for id in ids {
        assert_eq!(count(&host, id).await, "1");
    }
}

#[tokio::test]
async fn actions_count_and_entities_make_room_for_them() {
    let host = Options::default().argument("--hot-memory=64MiB").start().await;
    deploy_with_globals(&host, GUEST).await;
    deploy_with_globals(&host, EVERY_KIND).await;
    for user in 0..12 {
        host.add(&format!("user{user}"), "kettle", 1).await.ok();
    }
    let request = json!({"groups": [{"steps": [{"reply": {"message": "one"}}]}]});
    let calls = (0..16).map(|_| host.services.post("/tck/model/action/unary", &request));
    for answer in futures_util::future::join_all(calls).await {
        assert_eq!(answer.ok(), json!({"message": "one"}));
    }
    eventually("entities and the idle action fit into the budget together", async || {
        let entities = host.metric("stead_hot_entities").await;
        let counted = host.metric("stead_hot_bytes").await / MIB;
        match entities > 0.0 && ((entities + 1.0) * GLOBALS_MIB..=64.0).contains(&counted) {
            true => Ok(()),
            false => Err(format!("{entities} entities, {counted} MiB")),
        }
    })
    .await;
}

#[tokio::test]
async fn a_module_whose_instances_would_take_too_much_is_refused() {
    let host = Host::start().await;
    let segment = format!("(func $f) (elem func {})", "$f ".repeat(400_000));
    let refused = host.upload_bytes(with_core_module(GUEST, &segment)).await;
    assert!(refused.text().contains("element segments of each instance"), "{}", refused.text());
}

/// A command that runs its arguments where the files of both versions of cgroups show a limit. Only
/// its own mount namespace sees them.
pub async fn container(mib: u64) -> Option<[String; 6]> {
    let script = format!(
        r#"set -e
        mount -t tmpfs limits /sys/fs/cgroup
        mkdir /sys/fs/cgroup/memory
        echo {} | tee /sys/fs/cgroup/memory.max > /sys/fs/cgroup/memory/memory.limit_in_bytes
        exec "$@""#,
        mib << 20
    );
    let command = ["unshare", "--mount", "sh", "-c", &script, "sh"].map(String::from);
    let tried = Command::new(&command[0]).args(&command[1..]).arg("true").output().await;
    let has_cgroups = std::fs::read_to_string("/proc/self/mountinfo")
        .is_ok_and(|mounts| mounts.contains(" - cgroup"));
    if !has_cgroups || !tried.is_ok_and(|tried| tried.status.success()) {
        skipped("this test needs cgroups, and root for a mount namespace");
        return None;
    }
    Some(command)
}

pub fn within(container: &[String; 6]) -> Options {
    Options::default().under(&container.each_ref().map(String::as_str))
}

async fn doctor_on_memory(container: &[String; 6], budget: &str) -> Value {
    let mut doctor = Command::new(&container[0]);
    doctor.args(&container[1..]).arg(files::binary()).args(["doctor", "--format", "json"]);
    let nobody = "http://127.0.0.1:1";
    doctor.env("STEAD_URL", nobody).env("STEAD_ADMIN_URL", nobody).env("STEAD_HOT_MEMORY", budget);
    let checks = run(&mut doctor).await.json()["checks"].take();
    let mut checks = checks.as_array().unwrap().iter();
    checks.find(|check| check["name"] == "memory_limit").expect("a check of the limit").clone()
}

#[tokio::test]
async fn the_budget_follows_the_limit_of_the_container() {
    let Some(container) = container(600).await else { return };
    let host = within(&container).start().await;
    host.logs("the memory budget is 300 MiB; the container's limit is 600 MiB").await;
    assert!(!host.log().contains("hot.memory"), "{}", host.log());
    let check = doctor_on_memory(&container, "").await;
    assert_eq!(check["result"], "ok");
    let message = check["message"].as_str().unwrap();
    assert!(message.contains("limit is 600 MiB; instances may take 300 MiB"), "{message}");
}

#[tokio::test]
async fn a_budget_beyond_the_limit_of_the_container_is_warned_of() {
    let Some(container) = container(600).await else { return };
    let host = within(&container).argument("--hot-memory=1GiB").start().await;
    host.logs("is 1024 MiB, but the container's limit is 600 MiB").await;
    assert_eq!(doctor_on_memory(&container, "1GiB").await["result"], "warn");
}

#[tokio::test]
async fn the_portable_way_ends_a_compiler_that_takes_too_much_memory() {
    let mut command = Command::new("sh");
    // Linux would count the memory of this process as the peak of its direct child.
    command.args(["-c", r#""$0" internal-validate; exit"#]).arg(files::binary());
    command.env("STEAD_TEST_PORTABLE", "1");
    command.env("STEAD_CHILD_MEMORY", "1048576").stdin(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn().expect("it starts");
    let mut stdin = child.stdin.take().expect("a pipe");
    // The input stays open, so only the limit can end the child.
    let _ = stdin.write_all(&vec![1; 30 << 20]).await;
    let status = tokio::time::timeout(PATIENCE, child.wait()).await;
    assert_eq!(status.expect("it ends").expect("a status").code(), Some(128 + libc::SIGKILL));
}
