//! Runs a history, checks the invariants at rest, and reports a failure.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::time::{Duration, Instant};

use stead_common::testing::PATIENCE;
use stead_runtime::limits::LAGGARD_BACKOFF_MAX;
use stead_tests::files;
use stead_tests::releases::stores::StoreKind;

use crate::features::{FEATURES, consumers, deploys, operation};
use crate::history::History;
use crate::world::{Violation, World};

const SHOWN_OF_AN_INVARIANT: usize = 6;
const SHOWN_TIMES: usize = 10;
/// Most runs that shrink a history wait until their time is up.
const SHRINKING_PATIENCE: Duration = Duration::from_secs(15);

pub fn number_from(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable} must be a whole number")))
}

/// Panics if the history violates an invariant, after shrinking it for some minutes.
pub fn check(store: StoreKind, name: &str, history: &History, shrink_minutes: u64) {
    let name = format!("{store:?}-{name}").to_lowercase();
    let dir = files::target_dir().join("model").join(&name);
    let patience = number_from("STEAD_MODEL_PATIENCE").map_or(PATIENCE, Duration::from_secs);
    let start = Instant::now();
    let violations = run(store, history, &dir, patience, None);
    let speed = speed(history.steps.len(), start.elapsed());
    println!("{name}: {} violations, {speed}", violations.len());
    let Some(first) = violations.first() else {
        return std::fs::remove_dir_all(dir).expect("the logs are removed");
    };
    println!("{}", report(&violations));
    let minutes = number_from("STEAD_MODEL_SHRINK_MINUTES").unwrap_or(shrink_minutes);
    let end = Instant::now() + Duration::from_mins(minutes);
    let mut left = violations.clone();
    let shortened = history.clone().shrunk(&first.text, |shorter| {
        let attempt = || {
            run(
                store,
                shorter,
                &dir.join("attempt"),
                patience.min(SHRINKING_PATIENCE),
                Some(first.invariant),
            )
        };
        let found = (Instant::now() < end).then(attempt)?;
        let fails = found.iter().any(|it| it.invariant == first.invariant);
        println!("with {} steps it {}", shorter.steps.len(), if fails { "fails" } else { "holds" });
        if fails {
            left = found;
        }
        Some(fails)
    });
    let (file, text) = (dir.join("shortened.txt"), format!("{}\n{shortened}", report(&left)));
    std::fs::write(&file, &text).expect("the history is saved");
    panic!("{name} fails. Run it again with STEAD_MODEL_HISTORY={}\n{text}", file.display());
}

pub fn speed(operations: usize, time: Duration) -> String {
    let per_minute = operations as f64 * 60.0 / time.as_secs_f64();
    format!("{operations} operations in {time:.0?}, {per_minute:.0} a minute")
}

/// The real time that each operation has taken in a run.
struct Timesheet<'a> {
    spent: BTreeMap<&'a str, Duration>,
    last: Instant,
}

impl<'a> Timesheet<'a> {
    /// Books the time since the last booking.
    fn book(&mut self, name: &'a str) {
        *self.spent.entry(name).or_default() += self.last.elapsed();
        self.last = Instant::now();
    }

    fn longest(&self) -> String {
        let mut all: Vec<_> = self.spent.iter().collect();
        all.sort_by_key(|(_, time)| Reverse(**time));
        let shown = all.iter().take(SHOWN_TIMES);
        shown
            .map(|(name, time)| format!("{name} {:.1}s", time.as_secs_f64()))
            .collect::<Vec<_>>()
            .join(", ")
    }
}

/// As comments of a history.
fn report(violations: &[Violation]) -> String {
    let mut lines = Vec::new();
    for (index, Violation { invariant, text }) in violations.iter().enumerate() {
        let earlier = violations[..index].iter().filter(|it| it.invariant == *invariant);
        if earlier.count() < SHOWN_OF_AN_INVARIANT {
            lines.push(format!("# {invariant}: {:.700}", text.replace('\n', " ")));
        }
    }
    lines.join("\n")
}

fn has_violated(world: &World, invariant: Option<&str>) -> bool {
    world.violations.iter().any(|it| Some(it.invariant) == invariant)
}

/// With a `sought` invariant, the run ends once that is decided.
fn run(
    store: StoreKind,
    history: &History,
    dir: &Path,
    patience: Duration,
    sought: Option<&str>,
) -> Vec<Violation> {
    let _ = std::fs::remove_dir_all(dir);
    std::fs::create_dir_all(dir).expect("a directory for logs");
    std::fs::write(dir.join("history.txt"), history.to_string()).expect("the history is saved");
    let mut times = Timesheet { spent: BTreeMap::new(), last: Instant::now() };
    let has_jumps = history.steps.iter().any(|step| step.operation == "jump");
    let Some(mut world) = World::new(store, &history.settings, has_jumps, dir, patience) else {
        return Vec::new();
    };
    let ended = catch_unwind(AssertUnwindSafe(|| {
        world.nodes.start();
        deploys::deploy(&mut world, &["first"]);
        times.book("the start");
        let start = world.nodes.elapsed();
        for step in &history.steps {
            world.step = step.number;
            world.nodes.note(&format!("step {step}"));
            let arguments: Vec<_> = step.arguments.iter().map(String::as_str).collect();
            (operation(&step.operation).expect("it was parsed").run)(&mut world, &arguments);
            times.book(&step.operation);
            if has_violated(&world, sought) {
                return;
            }
        }
        world.step += 1;
        world.nodes.note("at rest");
        FEATURES.iter().for_each(|feature| (feature.calm)(&mut world));
        // A backoff that doubles can be as long as the history.
        let mut patience = patience + (world.nodes.elapsed() - start);
        // Each deploy retries blocked entities, so their backoff can be far longer than the history.
        // A purge that waits for one doubles its own backoff meanwhile, and can take as long again.
        patience += consumers::longest_backoff(&world) * 2;
        // An outage makes a retry due at once, so its backoff doubles while no real time passes.
        let has_outages = history.steps.iter().any(|step| step.operation == "outage");
        if has_outages && sought.is_none() {
            patience = patience.max(LAGGARD_BACKOFF_MAX);
        }
        // What held at first must still hold once everything has arrived, and after a deploy.
        let is_at_rest = await_invariants(&mut world, patience, sought);
        times.book("coming to rest");
        if has_violated(&world, sought) {
            return;
        }
        deploys::deploy_same_code(&mut world);
        if is_at_rest {
            await_invariants(&mut world, patience, sought);
        }
        times.book("the last deploy and check");
    }));
    if let Err(panic) = ended {
        let text = panic.downcast_ref::<String>().map_or("see the panic above", String::as_str);
        world.violate("the nodes serve", text);
    }
    let (known, all) = (world.expected.known().count(), world.expected.entities.len());
    println!("{known} of {all} entities were checked to the end");
    let clock = if world.nodes.has_test_clock { "test" } else { "real" };
    println!("{:.0?} passed on the {clock} clock: {}", world.nodes.elapsed(), times.longest());
    world.violations
}

fn await_invariants(world: &mut World, patience: Duration, sought: Option<&str>) -> bool {
    let all = FEATURES.iter().flat_map(|feature| feature.invariants);
    let mut open: Vec<_> = all.map(|invariant| (invariant, Vec::new())).collect();
    let is_awaited = open.iter().any(|it| Some(it.0.name) == sought);
    let start = world.nodes.elapsed();
    let real_start = Instant::now();
    loop {
        let waited = world.nodes.elapsed() - start;
        // No skip hurries the broker, or a busy machine.
        let is_last = waited > patience && real_start.elapsed() > world.patience;
        world.notice_expiries();
        open.retain_mut(|(invariant, faults)| {
            *faults = (invariant.check)(world);
            !faults.is_empty()
        });
        if has_violated(world, sought)
            || is_awaited && open.iter().all(|it| Some(it.0.name) != sought)
        {
            return true;
        }
        if open.is_empty() || is_last {
            break;
        }
        world.nodes.note(&format!("waiting, since {:.200}", open[0].1[0]));
        if waited > patience {
            std::thread::sleep(Duration::from_secs(1));
        } else if world.nodes.has_test_clock {
            // Here a check costs more than a wait.
            world.nodes.wait(Duration::from_secs(3) + waited / 2);
        } else {
            world.nodes.wait(Duration::from_millis(300) + waited / 5);
        }
    }
    for (invariant, faults) in &open {
        faults.iter().for_each(|text| world.violate(invariant.name, text));
    }
    open.is_empty()
}
