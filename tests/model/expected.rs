//! The model: what the store should hold, and what it still owes.
//!
//! Each event has a *mark*, and each call a *token*. Both are unique, and name their step.

use std::collections::{BTreeMap, BTreeSet};

use stead_common::account::DropReason;
use stead_tests::together::deals::Deal;

use crate::clock::{Clock, DAY_MS, Moment};
use crate::nodes::Request;

/// What readers get for a tombstone.
pub const DELETED: &str = "DELETED";
pub const ERASED: &str = "ERASED";
pub const ENDS: [&str; 3] = [DELETED, "EXPIRED", ERASED];
pub const NEVER_MS: u64 = u64::MAX;

/// An entity type of the guest.
pub struct Kind {
    pub journal: &'static str,
    pub service: &'static str,
    pub view: Option<&'static str>,
    pub is_value: bool,
}

pub const KINDS: &[Kind] = &[
    Kind { journal: "ledger", service: "Ledgers", view: Some("LedgerView"), is_value: false },
    Kind { journal: "log", service: "Logs", view: Some("LogView"), is_value: false },
    Kind { journal: "trace", service: "Traces", view: None, is_value: false },
    Kind { journal: "file", service: "Files", view: Some("FileView"), is_value: false },
    Kind { journal: "note", service: "Notes", view: Some("NoteView"), is_value: true },
    Kind { journal: "card", service: "Cards", view: Some("CardView"), is_value: true },
];

/// Splits a name such as `note/a`.
pub fn kind_and_id(name: &str) -> (&'static Kind, &str) {
    let (journal, id) = name.split_once('/').unwrap_or_default();
    let kind = KINDS.iter().find(|kind| kind.journal == journal);
    (kind.unwrap_or_else(|| panic!("{name} is no entity of the guest")), id)
}

/// A state, with all that a restore or a fork takes along.
#[derive(Clone, Default)]
pub struct Life {
    pub marks: Vec<String>,
    /// How many marks the id had written before this life.
    pub began: usize,
    /// What a command has ordered.
    pub expiry_ms: Option<u64>,
    /// How many of its events have the field that only the newer code knows.
    pub newer_events: u64,
    /// The entities from which it was forked, directly or not.
    pub sources: BTreeSet<String>,
    /// It was restored or forked.
    pub is_rewritten: bool,
    pub has_expired: bool,
}

#[derive(Clone, Default)]
pub struct Entity {
    pub life: Life,
    /// The last life, while the entity is deleted, and the earliest time of its end.
    pub deleted: Option<(Life, Moment)>,
    /// The state after each command since the last erasure.
    pub past: Vec<Life>,
    /// The marks since the last erasure.
    pub written: Vec<String>,
    /// What its readers must get, each with the first step in which it may have been stored.
    pub owed: Vec<(u32, String)>,
    pub written_at: Moment,
    pub written_in: u32,
    /// Only the newer code has had it since that write.
    pub has_newer_code: bool,
    pub has_forks: bool,
    pub was_erased: bool,
    pub was_restored: bool,
    /// One of its deleted lives was erased with the source of that fork.
    pub is_partly_erased: bool,
    /// The offset that a reader of its stream has saved, and the marks that it has read.
    pub stream: Option<(String, Vec<String>)>,
    /// An outcome is unknown, or a violation is reported. Nothing more is expected of the entity.
    pub is_doubtful: bool,
}

impl Entity {
    pub fn exists(&self) -> bool {
        !self.life.marks.is_empty()
    }

    pub fn expiry_ms(&self, name: &str, has_newer_code: bool) -> u64 {
        self.life.expiry_ms.unwrap_or(match kind_and_id(name).0.journal {
            "card" if has_newer_code => 30 * DAY_MS,
            "card" => 4_000,
            _ => NEVER_MS,
        })
    }

    pub fn may_have_expired(&self, name: &str, clock: &Clock) -> bool {
        let expiry_ms = self.expiry_ms(name, self.has_newer_code);
        self.exists() && clock.may_have_passed(self.written_at, expiry_ms)
    }

    pub fn end_life(&mut self, step: u32, at: Moment) {
        let next = Life { began: self.written.len(), ..Life::default() };
        let ended = std::mem::replace(&mut self.life, next);
        if !ended.marks.is_empty() {
            self.deleted = Some((ended, at));
            self.owed.push((step, DELETED.into()));
        }
    }

    /// The marks of the state that this id has written itself.
    pub fn own_marks(&self) -> Vec<String> {
        let written: BTreeSet<_> = self.written.iter().collect();
        self.life.marks.iter().filter(|mark| written.contains(mark)).cloned().collect()
    }
}

#[derive(Clone, Copy, Default, PartialEq)]
pub enum Duty {
    #[default]
    Must,
    May,
    MustNot,
}

/// Whose work a call is, which says under which kinds the account has it.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Sender {
    #[default]
    Function,
    Workflow,
    Broker,
}

/// A call that should reach the sink.
#[derive(Clone, Default)]
pub struct Call {
    /// The entity whose erasure drops it.
    pub owner: String,
    /// The mark of the command that has caused it.
    pub mark: String,
    /// It is of a deleted fork whose source was erased.
    pub is_erased: bool,
    pub duty: Duty,
    pub made_at: Moment,
    pub delay_ms: u64,
    /// The sink forwards it to the witness.
    pub is_witnessed: bool,
    pub sender: Sender,
    /// The reasons that the history gives to drop it.
    pub reasons: BTreeSet<DropReason>,
    /// It must either arrive, or be reported as dropped.
    pub is_accountable: bool,
}

impl Call {
    /// An act has dropped the call, unless it had arrived.
    pub fn drop_for(&mut self, reason: DropReason) {
        self.is_accountable |= self.duty == Duty::Must;
        self.reasons.insert(reason);
        self.excuse();
    }

    pub fn excuse(&mut self) {
        if self.duty == Duty::Must {
            self.duty = Duty::May;
        }
    }

    pub fn cancel(&mut self, clock: &Clock) {
        match clock.may_have_passed(self.made_at, self.delay_ms) {
            true => self.excuse(),
            false => self.duty = Duty::MustNot,
        }
    }
}

/// A command that has left a receipt.
#[derive(Clone)]
pub struct Receipt {
    pub entity: String,
    pub request: Request,
    pub response: serde_json::Value,
    pub sent_at: Moment,
    /// The entity was erased or restored since.
    pub may_be_refused: bool,
}

/// A backup clones it, and a restore goes back to that clone.
#[derive(Clone, Default)]
pub struct Expected {
    pub entities: BTreeMap<String, Entity>,
    /// By token.
    pub calls: BTreeMap<String, Call>,
    pub receipts: Vec<Receipt>,
    pub deals: Vec<Deal>,
    /// The caller who has started each purchase.
    pub buyers: BTreeMap<String, String>,
    /// Some work has a target that only the newer code has.
    pub needs_newer_code: bool,
    /// The variants of the guest that are live, and that a canary has.
    pub code: String,
    pub canary: Option<String>,
    /// The digest of each variant that the store has.
    pub uploaded: BTreeMap<String, String>,
    /// The step that first deployed the group `ledger/late`.
    pub late_since: Option<u32>,
    pub is_paused: bool,
    /// Older code may have stored a snapshot without the newer field, at a restore or a fork.
    pub has_older_snapshot: bool,
}

impl Expected {
    pub fn entity(&mut self, name: &str) -> &mut Entity {
        self.entities.entry(name.into()).or_default()
    }

    /// The entities of which something is expected.
    pub fn known(&self) -> impl Iterator<Item = (&String, &Entity)> {
        self.entities.iter().filter(|(_, entity)| !entity.is_doubtful)
    }

    pub fn calls_of(&mut self, name: &str) -> impl Iterator<Item = &mut Call> {
        self.calls.values_mut().filter(move |call| call.owner == name)
    }

    pub fn cancel_timers(&mut self, name: &str, clock: &Clock) {
        self.calls_of(name).filter(|call| call.delay_ms > 0).for_each(|call| call.cancel(clock));
    }

    pub fn drop_timers(&mut self, name: &str, reason: DropReason, clock: &Clock) {
        self.calls_of(name).filter(|call| call.delay_ms > 0).for_each(|call| call.drop_for(reason));
        self.cancel_timers(name, clock);
    }

    /// An expiry drops the timers that are due after it.
    pub fn excuse_late_timers(&mut self, name: &str) {
        let entity = self.entity(name);
        let expiry_ms = entity.expiry_ms(name, entity.has_newer_code);
        for call in self.calls_of(name).filter(|call| call.delay_ms >= expiry_ms) {
            call.reasons.insert(DropReason::Deletion);
            call.excuse();
        }
    }

    pub fn void_receipts(&mut self, name: &str) {
        let own = self.receipts.iter_mut().filter(|receipt| receipt.entity == name);
        own.for_each(|receipt| receipt.may_be_refused = true);
    }

    /// Erases an entity and its forks. Returns their names and marks.
    pub fn erase(&mut self, name: &str, step: u32, clock: &Clock) -> Vec<(String, Vec<String>)> {
        self.calls_of(name).for_each(|call| call.drop_for(DropReason::Erasure));
        self.cancel_timers(name, clock);
        self.void_receipts(name);
        let entity = self.entity(name);
        let mut old = std::mem::take(entity);
        entity.owed.extend(match old.exists() {
            true if old.may_have_expired(name, clock) => Some((old.written_in, DELETED.into())),
            true => Some((step, ERASED.into())),
            false => old.owed.pop(),
        });
        (entity.stream, entity.is_doubtful) = (old.stream, old.is_doubtful);
        (entity.written_at, entity.was_erased) = (old.written_at, true);
        let mut erased = Vec::new();
        for other in self.entities.keys().cloned().collect::<Vec<_>>() {
            let fork = self.entity(&other);
            if fork.life.sources.contains(name) {
                erased.extend(self.erase(&other, step, clock));
            } else if fork.past.iter().any(|life| life.sources.contains(name)) {
                let lives = fork.past.extract_if(.., |life| life.sources.contains(name));
                let marks: BTreeSet<_> = lives.flat_map(|life| life.marks).collect();
                fork.owed.retain(|(_, word)| fork.life.marks.contains(word));
                fork.is_partly_erased = true;
                // After a restore, the whole id may count as the fork.
                fork.is_doubtful |= fork.was_restored;
                for call in self.calls_of(&other).filter(|call| marks.contains(&call.mark)) {
                    call.is_erased = true;
                    call.drop_for(DropReason::Erasure);
                }
                self.void_receipts(&other);
            }
        }
        erased.push((name.to_owned(), old.written));
        erased
    }
}

/// Shortens a list for a message.
pub fn brief(words: &[String]) -> String {
    match words {
        [first, second, .., last] if words.len() > 8 => {
            format!("[{first} {second} .. {last}: {} in all]", words.len())
        }
        _ => format!("[{}]", words.join(" ")),
    }
}

/// Says what a reader lacks. It may get more, and anything again, but no mark before an earlier one.
pub fn shortfall(owed: &[String], received: &[String]) -> Option<String> {
    let is_end = |word: &String| ENDS.contains(&word.as_str());
    let mut seen = BTreeSet::new();
    let firsts: Vec<_> = received.iter().filter(|it| is_end(it) || seen.insert(*it)).collect();
    let (mut rest, mut missing) = (&firsts[..], Vec::new());
    for word in owed {
        match rest.iter().position(|got| *got == word || word == DELETED && is_end(got)) {
            Some(index) => rest = &rest[index + 1..],
            None => missing.push(word.clone()),
        }
    }
    let describe = || format!("lacks {} in order; it got {}", brief(&missing), brief(received));
    (!missing.is_empty()).then(describe)
}

#[test]
fn a_reader_may_get_repeats_but_no_gap_and_no_other_order() {
    let words = |text: &str| text.split(' ').map(String::from).collect::<Vec<_>>();
    let is_enough = |got| shortfall(&words("ERASED a b DELETED"), &words(got)).is_none();
    assert!(is_enough("x ERASED a b a b EXPIRED"));
    for got in ["ERASED a DELETED", "ERASED b a b DELETED", "DELETED a b DELETED", "ERASED a b"] {
        assert!(!is_enough(got), "{got}");
    }
}
