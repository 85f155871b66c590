//! Deletion, expiry and erasure, and the purges and trims that follow.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use stead_common::account::DropReason;
use stead_tests::endings::marks::bytes_below;

use crate::clock::{AWAITED_MS, milliseconds};
use crate::expected::{Call, NEVER_MS, brief};
use crate::nodes::{Response, output, text, words};
use crate::operation::Argument::{Entity, OneOf};
use crate::operation::{Feature, Invariant, Operation};
use crate::world::World;

const ERASED: &str = "nothing erased is left";
/// The guest keeps 4 events, and the host trims after at most 10 more.
const UNTRIMMED_MAX: usize = 14;

pub const FEATURE: Feature = Feature {
    operations: &[
        Operation {
            name: "delete",
            weight: 8,
            arguments: &[Entity, OneOf("command operator")],
            then: "write write write undelete wait",
            run: delete,
        },
        Operation {
            name: "expire",
            weight: 5,
            arguments: &[Entity, OneOf("1s 2s 12h never never")],
            then: "wait delete restore fork timer",
            run: expire,
        },
        Operation {
            name: "erase",
            weight: 5,
            arguments: &[Entity, OneOf("command command operator with-forks")],
            then: "write write erase",
            run: erase,
        },
    ],
    pairs: &[],
    calm: |_| {},
    invariants: &[
        Invariant { name: "what is due expires, is purged or is trimmed", check: removed },
        Invariant { name: ERASED, check: nothing_erased },
    ],
};

fn delete(world: &mut World, arguments: &[&str]) {
    let (name, at) = (arguments[0], world.nodes.clock.now());
    if arguments[1] == "command" {
        let command = world.prepare(name, Vec::new(), &["delete".into()]);
        world.complete(command);
    } else {
        let Some(response) = world.operate(name, "delete", Value::Null) else { return };
        if !response.is_ok() {
            return world.notice_absence(name);
        }
    }
    world.expected.entity(name).end_life(world.step, at);
    world.expected.drop_timers(name, DropReason::Deletion, &world.nodes.clock);
}

fn expire(world: &mut World, arguments: &[&str]) {
    let name = arguments[0];
    let ms = (arguments[1] != "never").then(|| milliseconds(arguments[1]) as u64);
    world.command(name, &[ms.map_or("expire never".into(), |ms| format!("expire {ms}"))]);
    let entity = world.expected.entity(name);
    entity.life.expiry_ms = Some(ms.unwrap_or(NEVER_MS));
    entity.past.last_mut().expect("the command has written").expiry_ms = entity.life.expiry_ms;
    world.expected.excuse_late_timers(name);
}

fn erase(world: &mut World, arguments: &[&str]) {
    let (name, how) = (arguments[0], arguments[1]);
    let response = match how {
        "command" => erase_by_command(world, name),
        _ => world.operate(name, "erase", json!({"withForks": how == "with-forks"})),
    };
    let may_refuse = how != "with-forks" && world.expected.entity(name).has_forks;
    match response {
        Some(response) if response.is_ok() => {
            world.note_erasure(name);
            // A command waits for the end of the erasure.
            world.look(name);
            check_effects_of_forks(world);
            super::failures::check_erased_effects(world, ERASED);
        }
        Some(_) if may_refuse => {}
        Some(Response { body, .. }) => {
            world.blame(name, "the nodes serve", &format!("is not erased: {body}"))
        }
        None => {
            for (erased, _) in world.expected.erase(name, world.step, &world.nodes.clock) {
                world.doubt(&erased);
            }
        }
    }
}

/// At rest they would be delivered, so this cannot wait.
fn check_effects_of_forks(world: &mut World) {
    // The effects of erasing commands stay, and have no owner.
    let forks = world.expected.known().filter(|it| it.1.is_partly_erased && !it.1.was_erased);
    for name in forks.map(|it| it.0.clone()).collect::<Vec<_>>() {
        let allowed = world.expected.calls_of(&name).filter(|call| !call.is_erased).count();
        let effects = world.nodes.list(&format!("/v1/entities/{name}"), "effects");
        if effects.len() > allowed {
            world.blame(&name, ERASED, &format!("has the effect {} of a deleted fork", effects[0]));
        }
    }
}

/// The command has an effect, which no erasure may drop. Every other one has no key, since a
/// receipt keeps the tombstone.
fn erase_by_command(world: &mut World, name: &str) -> Option<Response> {
    world.look(name);
    let token = world.expect_call("erasing", Call { is_witnessed: true, ..Call::default() });
    let mut request =
        world.prepare(name, vec![], &["erase".into(), format!("effect {token}")]).request;
    request.key.take_if(|_| world.step.is_multiple_of(2));
    let response = match request.key {
        Some(_) => world.nodes.send(&request),
        None => world.nodes.attempt(&request),
    };
    if !response.is_ok() {
        world.allow_call(&token);
    }
    (!response.is_transient()).then_some(response)
}

fn removed(world: &mut World) -> Vec<String> {
    if world.nodes.is_time_unconfirmed {
        return Vec::new();
    }
    let mut faults = Vec::new();
    for (name, entity) in world.expected.known() {
        let life = &entity.life;
        let expiry_ms = entity.expiry_ms(name, world.expected.code == "newer");
        if entity.exists() && world.nodes.clock.is_due(entity.written_at, expiry_ms) {
            faults.push(format!("{name} has not expired"));
        }
        let is_purged = life.began > 0 && world.grace_ms() < AWAITED_MS;
        // Trims wait for a grace period, and for code that knows all fields.
        let is_trimmed = (name.starts_with("trace/")
            || name.starts_with("log/") && life.newer_events == 0)
            && entity.owed.len() == life.marks.len()
            && life.marks.len() > UNTRIMMED_MAX
            && !life.is_rewritten;
        let is_held = entity.has_forks || entity.was_erased && world.keeps_tombstones();
        if is_held || !is_purged && !is_trimmed {
            continue;
        }
        let events = world.stored_events(name);
        let mut kept: Vec<_> =
            events.iter().filter_map(|it| words(&it["json"]["marks"]).pop()).collect();
        if is_trimmed && kept.len() > UNTRIMMED_MAX {
            faults.push(format!("{name} is not trimmed, and has {}", brief(&kept)));
        }
        let is_deleted = |mark: &String| entity.written[..life.began].contains(mark);
        // A purge removes only the beginning, so a state that an operator has stored again behind a later life stays.
        if entity.was_restored
            && let Some(later_life) = kept.iter().position(|mark| !is_deleted(mark))
        {
            kept.truncate(later_life);
        }
        kept.retain(is_deleted);
        if is_purged && !kept.is_empty() {
            faults.push(format!("{name} still has the deleted {}", brief(&kept)));
        }
    }
    if let Some(fault) = faults.first_mut() {
        // Several journals can wait for the same reason.
        let waiting = world.nodes.list("/v1/store/usage", "waiting");
        let reasons: BTreeSet<_> = waiting.iter().map(|purges| text(&purges["reason"])).collect();
        for reason in reasons {
            fault.extend(["; ", reason]);
        }
    }
    faults
}

/// Searches the nodes' files and a dump of the database.
fn nothing_erased(world: &mut World) -> Vec<String> {
    if world.erased.is_empty() {
        return Vec::new();
    }
    let mut places: Vec<_> = world.nodes.all.iter().map(|node| bytes_below(&node.data)).collect();
    if let Some((server, url)) = &world.nodes.postgres {
        let mut dump = server.client("pg_dump");
        dump.env("PGOPTIONS", "-c bytea_output=escape");
        places.push(output(dump.args(["--data-only", "--exclude-table=module*", url])));
    }
    let mut left = BTreeMap::new();
    for bytes in &places {
        for start in memchr::memmem::find_iter(bytes, "mk") {
            let mut marks =
                (start..start + 16).filter_map(|end| str::from_utf8(bytes.get(start..end)?).ok());
            if let Some((mark, name)) = marks.find_map(|mark| world.erased.get_key_value(mark)) {
                let before = bytes[start.saturating_sub(80)..start].escape_ascii();
                left.insert(name, format!("the store has {mark} of {name}, after \"{before}\""));
            }
        }
    }
    left.into_values().collect()
}
