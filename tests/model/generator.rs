//! Makes a history from a seed, by swarm testing: each part of a history uses only some operations
//! and entity types, so that these meet often.

use stead_tests::releases::stores::StoreKind;
use stead_tests::rng::Rng;

use crate::expected::KINDS;
use crate::features::{FEATURES, operation, operations};
use crate::history::{History, Step};
use crate::operation::{Argument, Operation};

const PARTS: usize = 4;
const STEPS_OF_PART: usize = 25;
const STRANDS: usize = 8;
const STEPS_OF_STRAND: usize = 12;
/// A single node needs the real clock for jumps, so only the seeds that are multiples of this keep them.
const JUMPS_EVERY: u64 = 10;
/// Visitors talk right before each of these operations.
const UPHEAVALS: &str =
    "kill kill-during restart outage join leave canary rollback backup copy-store";
/// Before one in so many other steps, something happens in a room.
const ROOMS_EVERY: u64 = 10;
const SETTINGS: [(&str, &str); 3] = [
    ("STEAD_TEST_SMALL_LIMITS", "1 1 0"),
    ("STEAD_PURGE_AFTER", "0s 2s 1h"),
    ("STEAD_EFFECT_TRIES", "4 20"),
];

fn choose<T>(rng: &mut Rng, items: impl IntoIterator<Item = T>) -> T {
    let mut items: Vec<_> = items.into_iter().collect();
    items.swap_remove(rng.below(items.len() as u64) as usize)
}

fn word<'a>(rng: &mut Rng, words: &'a str) -> &'a str {
    choose(rng, words.split(' '))
}

pub fn generate(store: StoreKind, seed: u64) -> History {
    let rng = &mut Rng::new(seed);
    let settings = SETTINGS.map(|(name, values)| (name.into(), word(rng, values).into())).into();
    let mut history = History { settings, steps: Vec::new() };
    for _ in 0..PARTS {
        add_part(rng, &mut history.steps);
    }
    for strand in 1..=STRANDS {
        weave_strand(rng, strand, &mut history.steps);
    }
    if store == StoreKind::Sqlite && !seed.is_multiple_of(JUMPS_EVERY) {
        history.steps.retain(|step| !["jump", "mend-clocks"].contains(&step.operation.as_str()));
    }
    weave_rooms(rng, &mut history.steps);
    history.steps.iter_mut().zip(1..).for_each(|(step, number)| step.number = number);
    history
}

/// None unless the operation is the second of a pair.
fn is_awaited(operation: &Operation, steps: &[Step]) -> Option<bool> {
    let mut pairs = FEATURES.iter().flat_map(|feature| feature.pairs);
    let (first, second) = pairs.find(|pair| pair.1 == operation.name)?;
    let last = |name: &str| steps.iter().rposition(|step| step.operation == name);
    Some(last(first) > last(second))
}

/// The entity that the next step is about.
struct Focus {
    journal: &'static str,
    id: &'static str,
    suffix: String,
}

fn step(rng: &mut Rng, operation: &Operation, focus: &mut Focus) -> Step {
    let mut arguments = Vec::new();
    for argument in operation.arguments {
        arguments.push(match argument {
            Argument::OneOf(words) => word(rng, words).to_owned(),
            Argument::Entity => {
                // A second entity is another of the same type.
                if !arguments.is_empty() {
                    focus.id =
                        choose(rng, ["a", "b", "c"].into_iter().filter(|it| *it != focus.id));
                }
                format!("{}/{}{}", focus.journal, focus.id, focus.suffix)
            }
        });
    }
    Step { number: 0, operation: operation.name.into(), arguments }
}

fn follower(rng: &mut Rng, last: &Operation) -> Option<&'static Operation> {
    let follows = !last.then.is_empty() && rng.below(3) < 2;
    follows.then(|| operation(word(rng, last.then)).expect("`then` names operations"))
}

fn by_weight(rng: &mut Rng, all: impl Iterator<Item = &'static Operation>) -> &'static Operation {
    choose(rng, all.flat_map(|it| (0..it.weight).map(move |_| it)))
}

fn add_part(rng: &mut Rng, steps: &mut Vec<Step>) {
    let chosen: Vec<_> = operations()
        .filter(|operation| operation.weight > 0)
        .map(|it| (it, it.name == "write" || rng.below(5) < 2))
        .collect();
    let journals = [choose(rng, KINDS).journal, choose(rng, KINDS).journal];
    let mut focus = Focus { journal: journals[0], id: "a", suffix: String::new() };
    let mut next = operation("write").expect("an operation");
    for _ in 0..STEPS_OF_PART {
        steps.push(step(rng, next, &mut focus));
        if let Some(follower) = follower(rng, next) {
            next = follower;
            continue;
        }
        let possible =
            chosen.iter().filter(|(it, is_chosen)| is_awaited(it, steps).unwrap_or(*is_chosen));
        next = by_weight(rng, possible.map(|it| it.0));
        if rng.below(3) == 0 {
            (focus.journal, focus.id) = (choose(rng, journals), word(rng, "a a a b"));
        }
    }
}

/// Spreads the steps of further ids over the history. They share its costly faults, and no later
/// part erases what they have done wrong.
fn weave_strand(rng: &mut Rng, strand: usize, steps: &mut Vec<Step>) {
    let is_cheap =
        |it: &&Operation| it.weight > 1 && matches!(it.arguments, [Argument::Entity, ..]);
    let chosen: Vec<_> = operations()
        .filter(is_cheap)
        .filter(|it| it.name == "delete" || rng.below(2) == 0)
        .collect();
    let mut focus =
        Focus { journal: choose(rng, KINDS).journal, id: "a", suffix: strand.to_string() };
    let (mut next, mut at) = (operation("write").expect("an operation"), 0);
    for index in 0..STEPS_OF_STRAND {
        if index % 4 == 0 {
            at += rng.below((steps.len() - at) as u64 * 2 / 3 + 1) as usize;
        }
        steps.insert(at, step(rng, next, &mut focus));
        at += 1;
        next = follower(rng, next).filter(is_cheap).unwrap_or_else(|| {
            focus.id = choose(rng, [focus.id, "a"]);
            by_weight(rng, chosen.iter().copied())
        });
    }
}

/// A connection ends with its node, so rooms are filled again throughout the history.
fn weave_rooms(rng: &mut Rng, steps: &mut Vec<Step>) {
    let mut focus = Focus { journal: "", id: "", suffix: String::new() };
    for next in std::mem::take(steps) {
        let name = if UPHEAVALS.split(' ').any(|name| name == next.operation) {
            Some("chat")
        } else if rng.below(ROOMS_EVERY) == 0 {
            Some(word(rng, "chat chat chat hang-up hang-up announce announce delete-room"))
        } else {
            None
        };
        if let Some(name) = name {
            steps.push(step(rng, operation(name).expect("an operation"), &mut focus));
        }
        steps.push(next);
    }
}

#[test]
fn a_printed_history_is_read_back() {
    for history in (0..100).map(|seed| generate(StoreKind::Postgres, seed)) {
        assert_eq!(History::parse(&history.to_string()), Ok(history));
    }
}
