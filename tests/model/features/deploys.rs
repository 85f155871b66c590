//! Deploys, canaries and rollbacks of the guest's variants.
//!
//! | variant | differs |
//! |---|---|
//! | `first` | it lacks the group `ledger/late` |
//! | `same1` to `same3` | only in their digests |
//! | `newer` | events have one more field, cards expire later, a view has another version, and there are more `targets` |
//! | `bare` | it lacks the consumers and three views |

use std::fs::File;
use std::time::Duration;

use memchr::memmem;
use serde_json::{Value, json};
use stead_tests::eventually::eventually;
use stead_tests::{files, together};

use crate::nodes::{Request, items, text};
use crate::operation::Argument::OneOf;
use crate::operation::{Feature, Operation};
use crate::world::{TOPICS, World};

const DEPLOYS: &str = "compatible code deploys";
/// The differences between the variants break these rules, and poison breaks the last.
const ALLOWED: [&str; 3] = ["method-removed", "entities-expire", "view-fails"];

pub const FEATURE: Feature = Feature {
    operations: &[
        Operation {
            name: "deploy",
            weight: 5,
            arguments: &[OneOf("same1 same2 newer newer bare")],
            then: "write write write deploy",
            run: deploy,
        },
        Operation {
            name: "deploy-quickly",
            weight: 1,
            arguments: &[],
            then: "",
            run: deploy_quickly,
        },
        Operation {
            name: "canary",
            weight: 2,
            arguments: &[OneOf("same1 newer newer"), OneOf("50 99")],
            then: "write",
            run: canary,
        },
        Operation {
            name: "promote",
            weight: 4,
            arguments: &[],
            then: "",
            run: |world, _| promote(world),
        },
        Operation { name: "rollback", weight: 3, arguments: &[], then: "write", run: rollback },
    ],
    pairs: &[("canary", "promote")],
    calm,
    invariants: &[],
};

fn allowed(world: &World) -> Vec<&'static str> {
    ALLOWED
        .into_iter()
        .chain(world.expected.has_older_snapshot.then_some("snapshot-differs"))
        .collect()
}

fn replace(bytes: &mut [u8], old: &str, new: &str) {
    let starts: Vec<_> = memmem::find_iter(bytes, old).collect();
    assert!(!starts.is_empty(), "the guest does not contain {old:?}");
    for start in starts {
        bytes[start..start + old.len()].copy_from_slice(new.as_bytes());
    }
}

fn upload(world: &mut World, variant: &str) -> String {
    if let Some(digest) = world.expected.uploaded.get(variant) {
        return digest.clone();
    }
    let mut bytes = std::fs::read(files::guest("everything")).expect("the guest is read");
    replace(&mut bytes, "variant=-----", &format!("variant={variant:-<5}"));
    if variant != "newer" {
        // In a descriptor, the number of a field follows its name.
        replace(&mut bytes, "novelty\x18\x02", "novelty\x18\x09");
        replace(&mut bytes, "novelty", "nothing");
    }
    bytes.extend(super::web::folder_of(variant));
    // Tests that run side by side would each compile the variant, instead of finding it in the cache.
    let lock =
        File::create(files::target_dir().join(format!("model/{variant}.lock"))).expect("a file");
    lock.lock().expect("the file is locked");
    let uploaded = world.nodes.runtime.block_on(eventually("the upload", async || {
        let answer = world.nodes.host().upload_bytes(bytes.clone()).await;
        if answer.status == 200 { Ok(answer.json()) } else { Err(answer.text()) }
    }));
    world.expected.uploaded.insert(variant.into(), text(&uploaded["digest"]).into());
    text(&uploaded["digest"]).into()
}

fn request(world: &mut World, variant: &str, canary: Value) {
    let origin = &world.witness.origin;
    let mut allow = vec![format!("http={origin}"), format!("setting=WITNESS={origin}")];
    allow.extend(TOPICS.map(|topic| format!("topic={topic}")));
    allow.extend(allowed(world).iter().map(|rule| format!("change={rule}")));
    let mut modules = vec![upload(world, variant)];
    // The first revision has it, so that no rollback takes it away.
    if world.expected.code.is_empty() {
        let file = files::guest(together::GUEST);
        modules.push(world.nodes.runtime.block_on(world.nodes.host().upload(&file)));
    }
    let body = json!({"modules": modules, "allow": allow, "verify": "ALL", "canary": canary});
    change(world, "/v1/revisions", body);
}

fn change(world: &mut World, path: &str, body: Value) {
    let has_failed = world.violations.iter().any(|it| it.invariant == DEPLOYS);
    let patience = if has_failed { Duration::ZERO } else { world.patience };
    let response = world.nodes.send_for(patience, &Request::new("POST", path, body));
    let had_canary = world.expected.canary.is_some() || response.is_repeated;
    learn_live_code(world);
    super::web::check_deployed_files(world);
    // Only one canary runs at a time, and the host may have undone it by itself.
    let is_about_canary = had_canary && text(&response.body["message"]).contains("canary");
    if !response.is_ok() && (response.is_transient() || !is_about_canary) {
        world.violate(DEPLOYS, &format!("{path} gets {}", response.body));
    }
}

fn learn_live_code(world: &mut World) {
    let live = world.nodes.list("/v1/revisions?pageSize=1", "revisions").pop().expect("a revision");
    let expected = &mut world.expected;
    let variant = |modules: &str| {
        let is_live = |digest: &str| items(&live[modules]).iter().any(|it| it["digest"] == digest);
        let found = expected.uploaded.iter().find(|it| is_live(it.1));
        found.map(|(variant, _)| variant.clone())
    };
    expected.code = variant("modules").expect("the live module was uploaded");
    expected.canary = variant("canaryModules");
    if !["first", "bare"].contains(&expected.code.as_str()) {
        expected.late_since.get_or_insert(world.step);
    }
    if expected.canary.as_ref().unwrap_or(&expected.code) != "newer" {
        for name in expected.entities.keys().cloned().collect::<Vec<_>>() {
            expected.entity(&name).has_newer_code = false;
            expected.excuse_late_timers(&name);
        }
    }
}

pub fn deploy(world: &mut World, arguments: &[&str]) {
    request(world, arguments[0], Value::Null);
}

/// Each deploy comes before the views have compared the code of the one before.
fn deploy_quickly(world: &mut World, _: &[&str]) {
    let variants = ["same1", "same2", "first", "newer", "same3"];
    for variant in variants {
        upload(world, variant);
    }
    for variant in variants {
        deploy(world, &[variant]);
    }
}

pub fn canary(world: &mut World, arguments: &[&str]) {
    if world.expected.code != arguments[0] {
        request(world, arguments[0], json!({"percents": [arguments[1], 100]}));
    }
}

fn promote(world: &mut World) {
    if world.expected.canary.is_some() {
        change(world, "/v1/canary:step", json!({}));
    }
}

fn rollback(world: &mut World, _: &[&str]) {
    if world.nodes.list("/v1/revisions?pageSize=2", "revisions").len() == 2 {
        let body = json!({"allow": allowed(world)});
        change(world, "/v1/revisions:rollBack", body);
    }
}

/// Brings back all readers, and the code that knows all fields.
fn calm(world: &mut World) {
    promote(world);
    let expected = &world.expected;
    let has_newer_events = expected
        .known()
        .any(|(name, entity)| name.starts_with("log/") && entity.life.newer_events > 0);
    if has_newer_events || expected.needs_newer_code {
        deploy(world, &["newer"]);
    } else if expected.code == "bare" || expected.code == "first" && expected.late_since.is_some() {
        deploy(world, &["same1"]);
    }
}

/// Another digest makes the host verify all that is stored.
pub fn deploy_same_code(world: &mut World) {
    deploy(world, &[if world.expected.code == "same1" { "same2" } else { "same1" }]);
}
