//! Callers with tokens of their own, who choose the same ids and idempotency keys.

use serde_json::json;

use crate::expected::Call;
use crate::nodes::Request;
use crate::operation::Argument::OneOf;
use crate::operation::{Feature, Operation};
use crate::world::World;

pub const FEATURE: Feature = Feature {
    operations: &[Operation {
        name: "purchase",
        weight: 3,
        arguments: &[OneOf("a a b"), OneOf("ada bob eve"), OneOf("keyed plain forged")],
        then: "purchase purchase restart",
        run: purchase,
    }],
    pairs: &[],
    calm: |_| {},
    invariants: &[],
};

/// Starts a workflow whose rule admits only its customer. With `forged`, the caller names another customer.
fn purchase(world: &mut World, arguments: &[&str]) {
    let id = format!("purchase-{}", arguments[0]);
    let caller = arguments[1];
    let how = arguments[2];
    let customer = if how == "forged" { "another" } else { caller };
    let response = world.nodes.send(&Request {
        key: (how == "keyed").then(|| id.clone()),
        caller: Some(caller.into()),
        ..Request::call("Talks/Start", json!({"id": id, "way": "plain", "customer": customer}))
    });
    let is_right = if how == "forged" {
        response.body["code"] == "permission_denied"
    } else {
        world.expected.calls.insert(id.clone(), Call::default());
        let buyer = world.expected.buyers.entry(id.clone()).or_insert_with(|| caller.into());
        response.is_ok() == (buyer.as_str() == caller)
    };
    if !is_right {
        let text = format!("{id} responds to {caller} with {}", response.body);
        world.violate("a start succeeds only for the caller whose run it is", &text);
    }
}
