//! Runs of `stead bulk` that are killed, and continued before a restore and after the last step.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::json;
use stead_tests::files;

use crate::expected::{Call, Duty};
use crate::nodes::{Request, output, words};
use crate::operation::Argument::OneOf;
use crate::operation::{Feature, Invariant, Operation};
use crate::world::World;

const LINES: usize = 40;
const IN_ORDER: &str = "the lines of a bulk run apply once, in order";

pub const FEATURE: Feature = Feature {
    operations: &[Operation {
        name: "bulk",
        weight: 1,
        arguments: &[OneOf("whole killed slow")],
        then: "kill outage",
        run: begin,
    }],
    pairs: &[],
    calm: continue_all,
    invariants: &[Invariant { name: IN_ORDER, check: in_order }],
};

/// Each run writes to a sink with its own name.
fn sink(world: &World, run: &str) -> Vec<String> {
    words(&world.nodes.send(&Request::call("Sinks/Get", json!({"id": run}))).body["marks"])
}

fn command(world: &World, file: &Path) -> Command {
    let mut command = Command::new(files::binary());
    command.args(["bulk", "Sinks/Put", "--attempts=30"]).arg(file);
    command.env("STEAD_ADMIN_URL", world.nodes.host().admin.base());
    command
}

fn file(world: &World, run: &str) -> PathBuf {
    world.nodes.all[0].data.with_file_name(format!("{run}.csv"))
}

/// A restore takes the runs since its backup out of the expected calls.
fn runs(world: &World) -> Vec<String> {
    world.expected.calls.keys().filter(|it| it.starts_with("bulk")).cloned().collect()
}

fn begin(world: &mut World, arguments: &[&str]) {
    let run = world.expect_call("bulk", Call { duty: Duty::May, ..Call::default() });
    let lines: String = (0..LINES).map(|at| format!("{run},{at}\n")).collect();
    std::fs::write(file(world, &run), format!("id,token\n{lines}")).expect("the file is written");
    let mut command = command(world, &file(world, &run));
    if arguments[0] == "whole" {
        output(&mut command);
        return;
    }
    if arguments[0] == "slow" {
        // The kill then always leaves lines unsent.
        command.args(["--rate=1/h", "--concurrency=1"]);
    }
    let mut running =
        command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("it starts");
    let start = Instant::now();
    while sink(world, &run).is_empty() && start.elapsed() < world.patience {
        std::thread::sleep(start.elapsed() / 50 + Duration::from_millis(2));
    }
    running.kill().and_then(|()| running.wait()).expect("it ends");
}

pub fn continue_all(world: &mut World) {
    for run in runs(world) {
        output(&mut command(world, &file(world, &run)));
    }
}

fn in_order(world: &mut World) -> Vec<String> {
    for run in runs(world) {
        let found = sink(world, &run);
        if found != (0..LINES).map(|at| at.to_string()).collect::<Vec<_>>() {
            world.violate(IN_ORDER, &format!("{run} has applied {}", found.join(" ")));
        }
    }
    Vec::new()
}
