//! Views, and entities that are blocked in them.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::sync::watch;

use crate::expected::{self, Kind, brief, kind_and_id};
use crate::nodes::{Request, Response, items, text, words};
use crate::operation::Argument::Entity;
use crate::operation::{Feature, Invariant, Operation};
use crate::world::World;

pub const FEATURE: Feature = Feature {
    operations: &[
        Operation {
            name: "poison",
            weight: 2,
            arguments: &[Entity],
            then: "write delete erase",
            run: poison,
        },
        Operation { name: "skip-poison", weight: 1, arguments: &[], then: "", run: skip_poison },
    ],
    pairs: &[("poison", "skip-poison")],
    calm: |_| {},
    invariants: &[
        Invariant { name: "a row is the fold of the present life", check: rows },
        Invariant { name: "a live query misses no change", check: live_rows },
    ],
};

fn is_poison(mark: &str) -> bool {
    mark.ends_with("poison")
}

/// Writes an event on which views crash, so the entity is blocked until an operator skips it.
fn poison(world: &mut World, arguments: &[&str]) {
    let command = world.prepare(arguments[0], vec![format!("mk{}poison", world.step)], &[]);
    world.complete(command);
}

/// Skips only what has poison, so that an entity that is blocked for another reason stays so.
pub fn skip_poison(world: &mut World, _: &[&str]) {
    let groups = world.nodes.list("/v1/consumers", "consumers");
    for view in groups.iter().filter(|it| it["view"] == true) {
        for blocked in items(&view["laggards"]) {
            let (id, seq) = (text(&blocked["entityId"]), &blocked["seq"]);
            let events = world.stored_events(&format!("{}/{id}", text(&view["journal"])));
            let Some(event) = events.iter().find(|event| event["seq"] == *seq) else { continue };
            // A restore or a fork makes the view fold the events that it lists.
            let lists_events = !items(&event["json"]["events"]).is_empty();
            if lists_events || is_poison(text(&event["json"]["marks"]).trim_end()) {
                let body = json!({"group": view["group"], "entityId": id, "seq": seq});
                world.nodes.attempt(&Request::new("POST", "/v1/consumers:skipEvent", body));
            }
        }
    }
}

/// Reads a row right after the write of `mark`. The query may wait or fail, but must not miss the write.
pub fn read_fresh(world: &mut World, name: &str, mark: &str) {
    let (kind, id) = kind_and_id(name);
    let Some(view) = kind.view else { return };
    // A fresh query does not wait for a blocked entity, or that one would fail the queries of all others.
    if world.expected.entity(name).life.marks.iter().any(|it| is_poison(it)) {
        return;
    }
    let asked = world.nodes.launch(&Request::call(&format!("{view}/GetFresh"), json!({"id": id})));
    let Some(Ok(row)) = world.nodes.finish_within(Duration::from_secs(1), asked) else { return };
    // The other views are not always deployed.
    let is_absent = row.status == 404 && ["log", "card"].contains(&kind.journal);
    let is_stale = row.is_ok() && !text(&row.body["newest"]).contains(mark);
    if (is_absent || is_stale)
        && !world.expected.entity(name).may_have_expired(name, &world.nodes.clock)
    {
        let text = format!("has written {mark}, and has the row {}", row.body);
        world.blame(name, "a fresh query sees every acknowledged write", &text);
    }
}

/// Opens a live query of the entity's row, unless one is open.
pub fn follow_row(world: &mut World, name: &str) {
    let is_open = world.live_rows.get(name).is_some_and(|shown| shown.has_changed().is_ok());
    if is_open || !["log", "card"].contains(&kind_and_id(name).0.journal) {
        return;
    }
    let client = world.nodes.host().services.clone();
    let path = format!("/live-rows/{name}");
    let (results, shown) = watch::channel(Value::Null);
    world.live_rows.insert(name.into(), shown);
    world.nodes.runtime.spawn(async move {
        let Ok(mut lines) = client.try_lines(&path, &[]).await else { return };
        while let Some(line) = lines.read().await {
            if let Ok(row) = serde_json::from_str(&line) {
                results.send_replace(row);
            }
        }
    });
}

fn live_rows(world: &mut World) -> Vec<String> {
    let mut faults = Vec::new();
    for (name, shown) in &world.live_rows {
        let (kind, id) = kind_and_id(name);
        let Some(view) = kind.view else { continue };
        let row = world.nodes.attempt(&Request::call(&format!("{view}/Get"), json!({"id": id})));
        let row = if row.status == 404 { Value::Null } else { row.body };
        if shown.has_changed().is_ok() && *shown.borrow() != row {
            faults.push(format!("{name} has the row {row}, and shows {}", *shown.borrow()));
        }
    }
    faults
}

fn rows(world: &mut World) -> Vec<String> {
    skip_poison(world, &[]);
    let mut faults = Vec::new();
    for (name, entity) in world.expected.known() {
        let (kind, id) = kind_and_id(name);
        let Some(view) = kind.view else { continue };
        let row = world.nodes.attempt(&Request::call(&format!("{view}/Get"), json!({"id": id})));
        if !is_right(kind, entity, &row) {
            let found = match words(&row.body["folded"]) {
                folded if folded.is_empty() => row.body.to_string(),
                folded => brief(&folded),
            };
            faults.push(format!("{name} has {}, and the row {found}", brief(&entity.life.marks)));
        }
    }
    faults
}

fn is_right(kind: &Kind, entity: &expected::Entity, row: &Response) -> bool {
    let (life, is_absent, is_kept) =
        (&entity.life, row.status == 404, row.body["isDeleted"] == true);
    if !entity.exists() {
        return match kind.journal == "card" && entity.deleted.is_some() {
            true => is_kept || is_absent && entity.is_partly_erased,
            false => is_absent,
        };
    }
    let healthy: Vec<_> = life.marks.iter().filter(|it| !is_poison(it)).cloned().collect();
    let folded = words(&row.body["folded"]);
    if kind.is_value && life.is_rewritten && healthy.len() < life.marks.len() {
        // The operator may have skipped the restore itself.
        true
    } else if healthy.is_empty() {
        is_absent || is_kept
    } else if kind.is_value && life.is_rewritten {
        // To the view, a restored state is one more state.
        let earlier = &entity.written[..life.began];
        words(&row.body["newest"]) == life.marks && !folded.iter().any(|it| earlier.contains(it))
    } else {
        folded == healthy
    }
}
