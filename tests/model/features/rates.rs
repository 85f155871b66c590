//! Effects that wait for a declared rate. The invariants of `calls` demand that each is delivered once.

use std::time::Duration;

use serde_json::json;

use super::calls::witnessed;
use crate::expected::{Call, Duty};
use crate::nodes::Request;
use crate::operation::Argument::{Entity, OneOf};
use crate::operation::{Feature, Invariant, Operation};
use crate::world::World;

const WITHIN: &str = "a method gets no more calls than it declares";
const PERIOD: Duration = Duration::from_millis(200);
/// The rate allows two, and two more after a jump of the clock or a restore.
const MOST: usize = 4;

pub const FEATURE: Feature = Feature {
    operations: &[
        Operation {
            name: "paced",
            weight: 2,
            arguments: &[Entity],
            then: "outage erase",
            run: paced,
        },
        Operation {
            name: "queue",
            weight: 2,
            arguments: &[Entity, OneOf("crawl book")],
            then: "erase delete kill pause",
            run: queue,
        },
        Operation { name: "overbook", weight: 1, arguments: &[], then: "", run: overbook },
    ],
    pairs: &[],
    calm: |_| {},
    invariants: &[Invariant { name: WITHIN, check: within_rate }],
};

fn paced(world: &mut World, arguments: &[&str]) {
    let call = Call { owner: arguments[0].into(), ..Call::default() };
    let order = |index| {
        format!("paced {}", world.expect_call(&format!("paced{index}-effect"), call.clone()))
    };
    let mut orders: Vec<_> = (0..2 * MOST).map(order).collect();
    // These go to a limited method of an entity.
    for index in 0..MOST {
        orders.push(format!(
            "pace {}",
            world.expect_call(&format!("pace{index}-effect"), call.clone())
        ));
    }
    world.command(arguments[0], &orders);
}

/// The second effect waits for seconds, and so meets the next steps. With `book`, each is an atomic command that needs all permits.
fn queue(world: &mut World, arguments: &[&str]) {
    let name = arguments[0];
    let order = arguments[1];
    let orders = ["first", "second"].map(|place| {
        let token = world.expect_call(&format!("{order}-{place}"), witnessed(name));
        format!("{order} limit{} {token}", world.step)
    });
    world.command(name, &orders);
}

/// An atomic command needs more permits than the rate has.
fn overbook(world: &mut World, _: &[&str]) {
    let token = world.expect_call("overbook", Call { duty: Duty::MustNot, ..Call::default() });
    let booking = json!({"id": token, "token": token, "seats": 3, "show": token});
    let error = world.nodes.send(&Request::call("Desks/Book", booking)).body;
    if error["code"] != "failed_precondition" {
        world.violate(
            "what can never fit a rate is refused for good",
            &format!("{token} gets {error}"),
        );
    }
}

fn within_rate(world: &mut World) -> Vec<String> {
    let times = world.witness.testimony().paced.clone();
    if times.windows(MOST + 1).any(|run| run[MOST] - run[0] < PERIOD) {
        world.violate(WITHIN, &format!("the witness got more than {MOST} in {PERIOD:?}"));
    }
    Vec::new()
}
