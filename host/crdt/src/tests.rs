//! Replicas that change their copies at random, and a network between them that loses, repeats and reorders.

mod encodings;
mod laws;
mod retirement;
mod types;

use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;

use crate::node::Node;
use crate::unpacked::Unpacked;
use crate::{Clock, Context, Data, Edit, Replica};

const REPLICAS: usize = 3;

/// A change that a test makes, at one of a few places, so that they meet.
#[derive(Clone, Debug)]
enum Change {
    Add(i8),
    Insert(u8),
    Remove(u8),
    Clear,
    Set(u8, Clock),
    Enable,
    Vote(bool),
    RemoveKey,
    ClearMap,
}

#[derive(Clone, Debug)]
enum Step {
    /// One command.
    Change {
        replica: usize,
        changes: Vec<(u8, Change)>,
    },
    /// The replica gets one of the deltas that there were so far, perhaps again.
    Deliver {
        delta: prop::sample::Index,
        to: usize,
    },
    Exchange {
        from: usize,
        to: usize,
    },
}

fn config() -> ProptestConfig {
    ProptestConfig { failure_persistence: None, ..ProptestConfig::default() }
}

fn clocks() -> impl Strategy<Value = Clock> {
    prop_oneof![
        Just(Clock::Time),
        Just(Clock::ReverseTime),
        (0..4i64).prop_map(Clock::Custom),
        (0..4i64).prop_map(Clock::CustomOrNext),
    ]
}

fn changes() -> impl Strategy<Value = Vec<(u8, Change)>> {
    let change = prop_oneof![
        any::<i8>().prop_map(Change::Add),
        (0..4u8).prop_map(Change::Insert),
        (0..4u8).prop_map(Change::Insert),
        (0..4u8).prop_map(Change::Remove),
        Just(Change::Clear),
        (any::<u8>(), clocks()).prop_map(|(value, clock)| Change::Set(value, clock)),
        Just(Change::Enable),
        any::<bool>().prop_map(Change::Vote),
        Just(Change::RemoveKey),
        Just(Change::ClearMap),
    ];
    vec((0..5u8, change), 1..4)
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        3 => (0..REPLICAS, changes())
            .prop_map(|(replica, changes)| Step::Change { replica, changes }),
        3 => (any::<prop::sample::Index>(), 0..REPLICAS)
            .prop_map(|(delta, to)| Step::Deliver { delta, to }),
        1 => (0..REPLICAS, 0..REPLICAS).prop_map(|(from, to)| Step::Exchange { from, to }),
    ];
    vec(step, 0..30)
}

struct Cluster {
    copies: Vec<Data>,
    deltas: Vec<Data>,
    steps: u64,
    /// The number of the first replica.
    first: u64,
}

impl Cluster {
    fn new() -> Self {
        Self { copies: vec![Data::default(); REPLICAS], deltas: Vec::new(), steps: 0, first: 1 }
    }

    fn after(steps: Vec<Step>) -> Self {
        let mut cluster = Self::new();
        cluster.run(steps);
        cluster
    }

    fn run(&mut self, steps: Vec<Step>) {
        for step in steps {
            self.steps += 1;
            match step {
                Step::Change { replica, changes } => self.change(replica, changes),
                Step::Deliver { .. } if self.deltas.is_empty() => {}
                Step::Deliver { delta, to } => {
                    self.copies[to].merge(delta.get(&self.deltas));
                }
                Step::Exchange { from, to } => {
                    let from = self.copies[from].clone();
                    self.copies[to].merge(&from);
                }
            }
        }
    }

    fn change(&mut self, replica: usize, changes: Vec<(u8, Change)>) {
        let context = Context {
            replica: Replica(self.first + replica as u64),
            // The clocks go differently.
            now_ms: self.steps * (1 + replica as u64),
            members: Arc::new([]),
        };
        let mut edit = Edit::new(self.copies[replica].clone(), context);
        for (place, change) in changes {
            make(&mut edit, place, change);
        }
        let nothing = Data::from(Unpacked { is_delta: true, ..Unpacked::default() });
        let (data, delta) = edit.finish().unwrap_or((self.copies[replica].clone(), nothing));
        self.copies[replica] = data;
        self.deltas.push(delta);
    }

    /// Everybody gets everything.
    fn settle(&mut self) {
        let all = self.copies.iter().fold(Data::default(), |mut all, copy| {
            all.merge(copy);
            all
        });
        for copy in &mut self.copies {
            copy.merge(&all);
        }
    }
}

fn make(edit: &mut Edit, place: u8, change: Change) {
    let places: [&[&[u8]]; 5] =
        [&[b"field"], &[b"map", b"a"], &[b"map", b"b"], &[b"map", b"a", b"deep"], &[b"other"]];
    let at = places[usize::from(place)];
    let (key, map) = at.split_last().expect("every place has a name");
    let done = match change {
        Change::Add(n) => edit.counter_add(at, n.into()).map(drop),
        Change::Insert(element) => edit.set_insert(at, &[element]).map(drop),
        Change::Remove(element) => edit.set_remove(at, &[element]).map(drop),
        Change::Clear => edit.set_clear(at),
        Change::Set(value, clock) => edit.register_set(at, &[value], clock).map(drop),
        Change::Enable => edit.flag_enable(at),
        Change::Vote(vote) => edit.vote(at, vote),
        Change::RemoveKey if map.is_empty() => Ok(()),
        Change::RemoveKey => edit.map_remove(map, key).map(drop),
        Change::ClearMap if map.is_empty() => Ok(()),
        Change::ClearMap => edit.map_clear(map),
    };
    done.expect("the changes are within the limits");
}

/// What a function would read.
fn visible(data: &Data) -> Vec<String> {
    fn collect(path: &str, node: &Node, lines: &mut Vec<String>) {
        match node {
            Node::Flag(_) => lines.push(format!("{path}: there")),
            Node::Counter(dots) => {
                let sum: i64 = dots.iter().map(|(_, n)| n).sum();
                lines.push(format!("{path}: {sum}"));
            }
            // Those of departed replicas do not count.
            Node::Votes(_) => {}
            Node::Register(dots) => {
                let present = Node::present(dots).map(|(_, stamped)| &stamped.value);
                lines.push(format!("{path}: {present:?}"));
            }
            Node::Set(entries) | Node::Map(entries) => {
                for entry in entries.iter() {
                    collect(&format!("{path}/{}", entry.key.escape_ascii()), &entry.node, lines);
                }
            }
        }
    }
    let mut lines = Vec::new();
    collect("", &Node::Map(data.unpacked().fields.clone()), &mut lines);
    lines
}
