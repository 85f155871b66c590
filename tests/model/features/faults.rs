//! Crashes, outages, nodes that join and leave, and clocks that jump.

use std::time::Duration;

use crate::clock::milliseconds;
use crate::expected::Call;
use crate::operation::Argument::{Entity, OneOf};
use crate::operation::{Feature, Invariant, Operation};
use crate::world::World;

const NODES_MAX: usize = 3;
const ALARMS: [&str; 2] = ["panicked", "damaged"];

pub const FEATURE: Feature = Feature {
    operations: &[
        Operation {
            name: "kill",
            weight: 1,
            arguments: &[],
            then: "retry",
            run: |world, _| restart(world, "kill"),
        },
        Operation {
            name: "restart",
            weight: 2,
            arguments: &[],
            then: "retry",
            run: |world, _| restart(world, "term"),
        },
        Operation {
            name: "kill-during",
            weight: 1,
            arguments: &[Entity, OneOf("1ms 4ms 15ms")],
            then: "",
            run: kill_during,
        },
        Operation {
            name: "outage",
            weight: 2,
            arguments: &[OneOf("3h 25h 25h"), OneOf("kill term")],
            then: "",
            run: outage,
        },
        Operation {
            name: "join",
            weight: 2,
            arguments: &[OneOf("0s 0s 2d -1h")],
            then: "retry leave",
            run: join,
        },
        Operation {
            name: "leave",
            weight: 1,
            arguments: &[OneOf("kill term term")],
            then: "retry",
            run: leave,
        },
        Operation {
            name: "jump",
            weight: 2,
            arguments: &[OneOf("1h 365d 365d -1h")],
            then: "write wait",
            run: jump,
        },
        Operation {
            name: "mend-clocks",
            weight: 3,
            arguments: &[],
            then: "",
            run: |world, _| mend_clocks(world),
        },
    ],
    pairs: &[("join", "leave"), ("jump", "mend-clocks")],
    calm: mend_clocks,
    invariants: &[Invariant { name: "the log reports no damage", check: quiet_log }],
};

fn restart(world: &mut World, how: &str) {
    world.nodes.read_metrics();
    restart_at_once(world, how);
}

pub fn restart_at_once(world: &mut World, how: &str) {
    world.nodes.stop(world.step as usize % world.nodes.all.len(), how);
    world.nodes.start();
}

/// Kills a node while a command with an effect is on its way, and retries that command.
fn kill_during(world: &mut World, arguments: &[&str]) {
    let call = Call { owner: arguments[0].into(), is_witnessed: true, ..Call::default() };
    let orders = [format!("effect {}", world.expect_call("effect", call))];
    let command = world.prepare(arguments[0], vec![world.mark(0)], &orders);
    world.nodes.read_metrics();
    let attempt = world.nodes.launch(&command.request);
    std::thread::sleep(Duration::from_millis(milliseconds(arguments[1]) as u64));
    restart_at_once(world, "kill");
    world.complete(command);
    world.nodes.runtime.block_on(attempt).expect("the client does not panic");
}

fn outage(world: &mut World, arguments: &[&str]) {
    world.nodes.stop_all(arguments[1]);
    world.nodes.skip(milliseconds(arguments[0]) as u64);
    world.nodes.start();
}

/// The argument is the error of the new node's clock.
fn join(world: &mut World, arguments: &[&str]) {
    if world.nodes.postgres.is_some() && world.nodes.all.len() < NODES_MAX {
        world.nodes.add(milliseconds(arguments[0]));
        world.nodes.start();
    }
}

fn leave(world: &mut World, arguments: &[&str]) {
    if world.nodes.all.len() > 1 {
        world.nodes.read_metrics();
        world.nodes.stop(0, arguments[0]);
        world.nodes.all.remove(0);
    }
}

fn jump(world: &mut World, arguments: &[&str]) {
    world.nodes.set_skew(0, milliseconds(arguments[0]));
}

fn mend_clocks(world: &mut World) {
    (0..world.nodes.all.len()).for_each(|node| world.nodes.set_skew(node, 0));
}

fn quiet_log(world: &mut World) -> Vec<String> {
    let log = world.nodes.log();
    let mut lines = log.lines().filter(|it| !it.starts_with("MODEL") && !it.contains("readers.rs"));
    if let Some(line) = lines.find(|line| ALARMS.iter().any(|alarm| line.contains(alarm))) {
        world.violate("the log reports no damage", line);
    }
    Vec::new()
}
