//! The account of dropped work. A report names no token, so the invariants compare numbers, by kind and reason.
//!
//! The log outlives a kill, but leaves out lines that come in a flood. The metric counts all, but only until it was
//! last read. So the greater of both numbers counts.

use std::collections::{BTreeMap, BTreeSet};

use stead_common::account::DropReason::{Cancellation, Deletion, Erasure, Operator};
use stead_common::account::{DropReason, OwedWork};

use super::calls::sink;
use crate::expected::{Call, Sender, brief};
use crate::operation::{Feature, Invariant};
use crate::world::World;

const REASONS: &str = "no work is dropped without a reason";
/// A call may be two effects at once, such as an entity's effect and that of the action which it has called.
const EFFECTS_OF_CALL: u64 = 2;

pub const FEATURE: Feature = Feature {
    operations: &[],
    pairs: &[],
    calm: |_| {},
    invariants: &[
        Invariant { name: "work that never arrives is reported as dropped", check: unreported },
        Invariant { name: REASONS, check: unfounded },
    ],
};

/// What the nodes have reported as dropped.
#[derive(Default)]
struct Account {
    counts: BTreeMap<(OwedWork, DropReason), u64>,
    /// The lines of the log that follow no operation which could have caused them.
    without_cause: Vec<String>,
}

impl Account {
    fn of(world: &mut World) -> Self {
        world.nodes.read_metrics();
        let metrics = world.nodes.metrics.values().flat_map(|text| text.lines());
        Self::read(&world.nodes.log(), metrics)
    }

    fn read<'a>(log: &str, metrics: impl Iterator<Item = &'a str>) -> Self {
        let mut account = Self::default();
        let mut operations = BTreeSet::new();
        for line in log.lines() {
            if line.starts_with("MODEL") {
                if let [_, _, "step", _, operation, ..] = line.split(' ').collect::<Vec<_>>()[..] {
                    operations.insert(operation);
                }
            } else if line.contains("work was dropped") {
                // A kill may have cut the line off.
                let Some((work, reason, count)) = report(line, " count=") else { continue };
                *account.counts.entry((work, reason)).or_default() += count;
                if !causes(work, reason).iter().any(|cause| operations.contains(cause)) {
                    account.without_cause.push(line.into());
                }
            }
        }
        let mut counted = BTreeMap::<_, u64>::new();
        for line in metrics.filter(|line| line.starts_with("stead_dropped_work_total{")) {
            let (work, reason, count) = report(line, "} ").expect("the metric has both labels");
            *counted.entry((work, reason)).or_default() += count;
        }
        for (labels, count) in counted {
            let logged = account.counts.entry(labels).or_default();
            *logged = count.max(*logged);
        }
        account
    }

    fn count(&self, kinds: &[OwedWork], reasons: &[DropReason]) -> u64 {
        let mut sum = 0;
        for ((work, reason), count) in &self.counts {
            if kinds.contains(work) && reasons.contains(reason) {
                sum += count;
            }
        }
        sum
    }
}

/// Reads a line of the log or of the metrics.
fn report(line: &str, before_count: &str) -> Option<(OwedWork, DropReason, u64)> {
    let has = |label: &str, name: &str| line.contains(&format!("{label}=\"{name}\""));
    let work = OwedWork::ALL.into_iter().find(|work| has("work", work.name()))?;
    let reason = DropReason::ALL.into_iter().find(|reason| has("reason", reason.name()))?;
    let count = line.split_once(before_count)?.1.split(' ').next()?.parse().ok()?;
    Some((work, reason, count))
}

/// The operations after which such a report may come.
fn causes(work: OwedWork, reason: DropReason) -> &'static [&'static str] {
    match (work, reason) {
        (OwedWork::Effect | OwedWork::Timer | OwedWork::Signal, Erasure) => &["erase"],
        // Some entities expire without an operation.
        (OwedWork::Timer, Deletion) => &["timer", "crowd", "failing-call"],
        (OwedWork::Step, Operator | Cancellation) => &["act", "end-job"],
        (OwedWork::Step, Erasure) => &["end-job"],
        (OwedWork::Compensation, Operator) => &["act", "skip-refund"],
        (OwedWork::Event, Operator) => &["skip", "poison"],
        (OwedWork::Event, Erasure) => &["erase", "erase-members", "farewell"],
        (OwedWork::Message, Operator) => &["position"],
        (OwedWork::Message, Erasure) => &["erase-members"],
        (OwedWork::Close, Deletion) => &["delete-room"],
        _ => &[],
    }
}

fn kinds(sender: Sender) -> &'static [OwedWork] {
    match sender {
        Sender::Function => &[OwedWork::Effect, OwedWork::Timer, OwedWork::Signal],
        Sender::Workflow => &[OwedWork::Step, OwedWork::Compensation],
        Sender::Broker => &[OwedWork::Message],
    }
}

fn is_doubtful(world: &World, call: &Call) -> bool {
    world.expected.entities.get(&call.owner).is_some_and(|entity| entity.is_doubtful)
}

fn unreported(world: &mut World) -> Vec<String> {
    let account = Account::of(world);
    let mut faults = unreported_calls(world, &account);
    let skipped = account.count(&[OwedWork::Event], &[Operator]);
    if skipped < world.skipped_events {
        faults
            .push(format!("{} events were skipped, and {skipped} reported", world.skipped_events));
    }
    let read = world.witness.words("ledger/reader");
    let mut unread = Vec::new();
    for (mark, name) in &world.erased {
        if name.starts_with("ledger/") && !read.contains(mark) {
            unread.push(mark.clone());
        }
    }
    let erased = account.count(&[OwedWork::Event], &[Erasure]);
    if erased < unread.len() as u64 {
        faults.push(format!("{} were erased unread, and {erased} events reported", brief(&unread)));
    }
    faults
}

/// A call may have several reasons. So for each set of reasons, there must be a report for each call that has no others.
fn unreported_calls(world: &mut World, account: &Account) -> Vec<String> {
    let applied = sink(world, "tokens");
    let told = world.witness.words("target");
    let mut lost = world.expected.calls.clone();
    lost.retain(|token, call| {
        let has_arrived = applied.contains(token) && (!call.is_witnessed || told.contains(token));
        call.is_accountable && !has_arrived && !is_doubtful(world, call)
    });
    let mut faults = BTreeSet::new();
    for Call { sender, reasons, .. } in lost.values() {
        let alike = lost
            .iter()
            .filter(|(_, call)| call.sender == *sender && call.reasons.is_subset(reasons));
        let tokens: Vec<_> = alike.map(|(token, _)| token.clone()).collect();
        let reported = account.count(kinds(*sender), &Vec::from_iter(reasons.clone()));
        if reported < tokens.len() as u64 {
            faults.insert(format!(
                "{} have not arrived, and {reported} are reported for {reasons:?}",
                brief(&tokens)
            ));
        }
    }
    faults.into_iter().collect()
}

fn unfounded(world: &mut World) -> Vec<String> {
    let account = Account::of(world);
    for line in &account.without_cause {
        world.violate(REASONS, line);
    }
    for reason in [Deletion, Erasure] {
        let mut timers = 0;
        let mut effects = 0;
        for call in world.expected.calls.values().chain(&world.undone_calls) {
            if call.reasons.contains(&reason) || is_doubtful(world, call) {
                timers += u64::from(call.delay_ms > 0);
                effects += EFFECTS_OF_CALL;
            }
        }
        for (work, most) in [(OwedWork::Timer, timers), (OwedWork::Effect, effects)] {
            let reported = account.count(&[work], &[reason]);
            if reported > most {
                let text = format!(
                    "{reported} of {work:?} are reported for {reason:?}, which at most {most} had"
                );
                world.violate(REASONS, &text);
            }
        }
    }
    Vec::new()
}

#[test]
fn the_account_takes_the_greater_number_and_finds_a_report_before_its_cause() {
    let line = r#"INFO work was dropped work="timer" reason="erasure" count=2 owner="note""#;
    let log = format!("{line}\nMODEL 1.00s step 1 erase note/a operator\n{line}");
    let metric = r#"stead_dropped_work_total{work="timer",reason="erasure"} 3"#;
    for (processes, count) in [(1, 4), (2, 6)] {
        let account = Account::read(&log, std::iter::repeat_n(metric, processes));
        assert_eq!(account.count(&[OwedWork::Timer], &[Erasure]), count);
        assert_eq!(account.without_cause, [line]);
    }
}
