//! `stead store copy`. The history goes on in the copy, and all that was expected of the original is expected of it.

use std::process::Command;
use std::time::Duration;

use super::consumers;
use crate::nodes::{Nodes, output};
use crate::operation::Argument::OneOf;
use crate::operation::{Feature, Operation};
use crate::world::World;

/// The operator gives the readers this many waits to catch up.
const LOOKS: usize = 4;
const LOOK_EVERY: Duration = Duration::from_secs(1);

pub const FEATURE: Feature = Feature {
    operations: &[Operation {
        name: "copy-store",
        weight: 1,
        arguments: &[OneOf("patiently patiently at-once")],
        then: "retry read-feed read-streams",
        run: copy_store,
    }],
    pairs: &[],
    calm: |_| {},
    invariants: &[],
};

/// A single node moves to another directory. A cluster moves to a directory, and from there to a new database.
fn copy_store(world: &mut World, arguments: &[&str]) {
    if arguments[0] == "patiently" {
        await_readers(world);
    }
    let nodes = &mut world.nodes;
    nodes.stop_all("term");
    let dir = nodes.new_path();
    let target = format!("sqlite:{}", dir.display());
    let source = match &nodes.postgres {
        Some((_, url)) => url.clone(),
        None => format!("sqlite:{}", nodes.all[0].data.display()),
    };
    let copied = command(nodes, &source, &target).output().expect("the command starts");
    if copied.status.success() {
        if let Some((server, url)) = &mut nodes.postgres {
            let database = server.database();
            url.clone_from(&database);
            output(&mut command(nodes, &target, &database));
        } else {
            nodes.all[0].data = dir;
        }
        world.feed.may_be_refused = true;
    } else {
        let error = String::from_utf8_lossy(&copied.stderr);
        // The refusals that name this flag are about readers that have work left.
        assert!(error.contains("--without-consumers"), "the copy fails: {error}");
        nodes.note(&format!("the copy is refused: {}", error.trim()));
    }
    nodes.start();
}

fn await_readers(world: &mut World) {
    consumers::calm(world);
    for _ in 0..LOOKS {
        if world.expected.is_paused || consumers::up_to_date(world).is_empty() {
            return;
        }
        world.nodes.wait(LOOK_EVERY);
    }
}

fn command(nodes: &Nodes, from: &str, to: &str) -> Command {
    nodes.stead(&["store", "copy", "--from", from, "--to", to, "--shards", "4"])
}
