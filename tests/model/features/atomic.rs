//! Atomic commands: of the entities that all other operations use, and of the guest `together`.

use std::time::Duration;

use stead_common::account::DropReason;
use stead_tests::rng::Rng;
use stead_tests::together::deals::{Deal, Trade};
use stead_tests::together::{REJECTED, path};

use super::calls::{sink, witnessed};
use crate::expected::{NEVER_MS, kind_and_id};
use crate::nodes::{Request, text};
use crate::operation::Argument::{Entity, OneOf};
use crate::operation::{Feature, Invariant, Operation};
use crate::world::World;

const RESPONSES: &str = "an atomic command succeeds, or has the rejection of an entity";
const DEALS_AT_ONCE: usize = 12;

pub const FEATURE: Feature = Feature {
    operations: &[
        Operation {
            name: "together",
            weight: 6,
            arguments: &[Entity, Entity, OneOf("write effect delete reject")],
            then: "write erase delete restore passivate",
            run: together,
        },
        Operation {
            name: "trade",
            weight: 4,
            arguments: &[OneOf("calm calm calm kill term")],
            then: "",
            run: trade,
        },
    ],
    pairs: &[],
    calm: |_| {},
    invariants: &[
        Invariant { name: "a transfer has both halves once", check: |it| audit(it, Trade::Bank) },
        Invariant {
            name: "a checkout is whole, and never oversells",
            check: |it| audit(it, Trade::Checkout),
        },
        Invariant { name: "a name has one user", check: |it| audit(it, Trade::Renames) },
        Invariant { name: "the sink and its mirror change together", check: mirrored },
    ],
};

/// The first entity writes a mark, together with what the second is told.
fn together(world: &mut World, arguments: &[&str]) {
    let (home, other, at) = (arguments[0], arguments[1], world.nodes.clock.now());
    // No response tells whether a participant had expired, or which code it has.
    let may_expire = world.expected.entity(other).expiry_ms(other, false) != NEVER_MS;
    let is_opaque = may_expire || other.starts_with("log/") || other.starts_with("card/");
    let how = if is_opaque { "reject" } else { arguments[2] };
    let order = match how {
        "write" => String::new(),
        "effect" => format!("effect {}", world.expect_call("effect", witnessed(other))),
        _ => how.into(),
    };
    // The participant has the step's first mark, since that is the mark of its call.
    let mark = if how == "delete" { String::new() } else { world.mark(0) };
    let orders = [format!("together {} {mark} {order}", kind_and_id(other).1)];
    let command = world.prepare(home, vec![world.mark(1)], &orders);
    match how {
        "reject" => {
            let error = world.nodes.send(&command.request).body;
            if error["code"] != REJECTED || !text(&error["message"]).contains(other) {
                world.blame(other, RESPONSES, &format!("rejects, and the response is {error}"));
            }
            world.look(home);
        }
        "delete" => {
            world.complete(command);
            world.expected.entity(other).end_life(world.step, at);
            world.expected.drop_timers(other, DropReason::Deletion, &world.nodes.clock);
        }
        _ => {
            world.complete(command);
            world.note_marks(other, vec![mark], at, false);
        }
    }
    // Otherwise the next step may meet the participant's pending write.
    if world.step.is_multiple_of(2) {
        world.look(other);
    }
}

/// Sends transfers, checkouts and renames at once, and may stop a node among them.
fn trade(world: &mut World, arguments: &[&str]) {
    let mut rng = Rng::new(world.step.into());
    let request = |deal: &Deal| Request {
        key: Some(deal.token.clone()),
        ..Request::new("POST", &path(deal.method), deal.body.clone())
    };
    if arguments[0] != "calm" {
        world.nodes.read_metrics();
    }
    let mut attempts = Vec::new();
    for (index, trade) in (0..DEALS_AT_ONCE).zip(Trade::ALL.into_iter().cycle()) {
        let deal = trade.deal(format!("deal{index}-{}", world.step), &mut rng);
        attempts.push((world.nodes.launch(&request(&deal)), deal));
    }
    if arguments[0] != "calm" {
        while !attempts.iter().any(|(attempt, _)| attempt.is_finished()) {
            std::thread::sleep(Duration::from_millis(1));
        }
        super::faults::restart_at_once(world, arguments[0]);
    }
    for (attempt, mut deal) in attempts {
        let first = world.nodes.finish(attempt).expect("the client does not panic");
        let is_repeated = first.is_transient();
        let response = if is_repeated { world.nodes.send(&request(&deal)) } else { first };
        if !response.is_ok() && response.body["code"] != REJECTED {
            world.violate(RESPONSES, &format!("{} gets {}", deal.token, response.body));
        }
        deal.settle(response.is_ok(), is_repeated);
        world.expected.deals.push(deal);
    }
}

fn audit(world: &mut World, trade: Trade) -> Vec<String> {
    if world.expected.deals.is_empty() {
        return Vec::new();
    }
    world.nodes.runtime.block_on(trade.audit(world.nodes.host(), &world.expected.deals))
}

/// The sink takes tokens that end in 1, 4 or 7 with an atomic command. So effects, forwards, steps,
/// consumers and messages call such commands, also during backups and faults.
fn mirrored(world: &mut World) -> Vec<String> {
    let (mut tokens, mirror) = (sink(world, "tokens"), sink(world, "mirror"));
    tokens.retain(|token| token.ends_with(['1', '4', '7']));
    tokens.symmetric_difference(&mirror).map(|token| format!("{token} is in only one")).collect()
}
