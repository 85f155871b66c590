//! Backups, restores and the pause, by the steps of docs/operate/backups.md.

use std::path::Path;

use super::calls::sink;
use crate::nodes::{Nodes, output, text};
use crate::operation::{Feature, Invariant, Operation};
use crate::world::{Backup, World};

pub const FEATURE: Feature = Feature {
    operations: &[
        Operation {
            name: "backup",
            weight: 2,
            arguments: &[],
            then: "erase write mend-clocks enrol",
            run: backup,
        },
        Operation {
            name: "restore-backup",
            weight: 3,
            arguments: &[],
            then: "write",
            run: restore,
        },
        Operation {
            name: "pause",
            weight: 1,
            arguments: &[],
            then: "write delete effect-of-action",
            run: pause,
        },
        Operation {
            name: "resume",
            weight: 2,
            arguments: &[],
            then: "",
            run: |world, _| resume(world),
        },
    ],
    pairs: &[("backup", "restore-backup"), ("pause", "resume")],
    calm: resume,
    invariants: &[Invariant { name: "each node has the store's erasure log", check: logs_agree }],
};

/// Otherwise a node could not tell that a restore has brought erased entities back.
fn logs_agree(world: &mut World) -> Vec<String> {
    let stored = world.nodes.list("/v1/erasures?pageSize=1000", "erasures");
    let mut stored: Vec<&str> = stored.iter().map(|entry| text(&entry["hash"])).collect();
    stored.sort_unstable();
    let mut faults = Vec::new();
    for node in &world.nodes.all {
        let file = node.data.join("erasures.jsonl");
        let lines = std::fs::read_to_string(&file).unwrap_or_default();
        let entries: Vec<serde_json::Value> =
            lines.lines().flat_map(serde_json::from_str).collect();
        let mut copied: Vec<&str> = entries.iter().map(|entry| text(&entry["hash"])).collect();
        copied.sort_unstable();
        if copied != stored {
            faults.push(format!("{} has {copied:?} instead of {stored:?}", file.display()));
        }
    }
    faults
}

fn backup(world: &mut World, _: &[&str]) {
    // Without a position in the backup, that of the broker would count.
    if super::subscriptions::position(world).is_none() {
        return;
    }
    let file = world.nodes.new_path();
    match &world.nodes.postgres {
        Some((server, url)) => output(server.client("pg_dump").args([url, "-f"]).arg(&file)),
        None => output(world.nodes.stead(&["store", "backup"]).arg(&file)),
    };
    let expected = world.expected.clone();
    world.backup = Some(Backup { file, expected, erased: Vec::new() });
}

fn restore(world: &mut World, _: &[&str]) {
    let Some(Backup { file, expected, erased }) = world.backup.take() else { return };
    // Their progress files then have successes that the backup lacks.
    super::bulk::continue_all(world);
    super::connections::forget_visitors(world);
    let lost = std::mem::replace(&mut world.expected, expected);
    if world.nodes.postgres.is_some() {
        restore_cluster(&mut world.nodes, &file);
    } else {
        restore_single_node(&mut world.nodes, &file);
    }
    // The cluster was resumed, and the backup of a single node does not have its pause.
    world.expected.is_paused = false;
    for (name, entity) in &lost.entities {
        // Readers know nothing of the restore.
        world.expected.entity(name).stream.clone_from(&entity.stream);
        // The log may or may not name a fork of which only a deleted life was erased.
        if entity.is_doubtful || entity.is_partly_erased {
            world.doubt(name);
        }
    }
    erased.iter().for_each(|name| world.note_erasure(name));
    world.undone_calls.extend(lost.calls.into_values());
    world.feed.may_be_refused = true;
    world.nodes.start();
}

fn restore_single_node(nodes: &mut Nodes, file: &Path) {
    nodes.stop_all("kill");
    let old = nodes.new_path();
    std::fs::rename(&nodes.all[0].data, &old).expect("the directory is moved away");
    let (mut command, log) = (nodes.stead(&["store", "restore"]), old.join("erasures.jsonl"));
    if log.exists() {
        command.arg("--erasures").arg(log);
    }
    output(command.arg(file));
}

fn restore_cluster(nodes: &mut Nodes, file: &Path) {
    let log = nodes.new_path();
    nodes.stop_all("kill");
    let (_, old_url) = nodes.postgres.as_ref().expect("the store is PostgreSQL");
    output(nodes.stead(&["erasures", "export", "--store", old_url]).arg(&log));
    let (server, url) = nodes.postgres.as_mut().expect("the store is PostgreSQL");
    *url = server.database();
    output(server.client("psql").args(["-X", "-v", "ON_ERROR_STOP=1", url, "-f"]).arg(file));
    output(&mut nodes.stead(&["store", "resume"]));
    output(nodes.stead(&["erasures", "apply"]).arg(log));
}

/// Holds back all background work, that of views too.
fn pause(world: &mut World, _: &[&str]) {
    world.nodes.stop_all("term");
    output(&mut world.nodes.stead(&["store", "detach"]));
    (world.expected.is_paused, world.feed.may_be_refused) = (true, true);
    world.nodes.start();
    world.sink_at_pause = sink(world, "tokens");
}

fn resume(world: &mut World) {
    if std::mem::take(&mut world.expected.is_paused) {
        for token in sink(world, "tokens") {
            // A client's command still forwards.
            if !world.sink_at_pause.contains(&token) && !token.starts_with("forward") {
                world.violate(
                    "a paused store sends nothing",
                    &format!("{token} has reached the sink"),
                );
            }
        }
        output(&mut world.nodes.stead(&["store", "resume"]));
    }
}
