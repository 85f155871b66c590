//! Brings the piece of a cell into its state.

use anyhow::ensure;
use serde_json::{Value, json};
use stead_tests::eventually::becomes;

use crate::cell::{Cell, State, Work};
use crate::rig::{Rig, TOPIC, items, names, number, sum};

/// Creates the entities of a cell and uses up its rate. This needs a store that is not paused.
pub async fn prepare(rig: &Rig, cell: Cell) {
    let is_paced = cell.state == State::WaitingForRate;
    let obstacle = json!({"id": cell.id("obstacle"), "cell": cell.to_string(), "isObstacle": true});
    let for_target = piece(rig, cell, "target");
    rig.call("Sinks/Open", &for_target).await;
    match cell.work {
        Work::EntityEffect
        | Work::ActionEffect
        | Work::EffectAfterErasure
        | Work::Timer
        | Work::Step
        | Work::Event => {
            if is_paced {
                rig.call("Sinks/TakePaced", &obstacle).await;
            }
        }
        Work::BulkLine => {
            if is_paced {
                rig.call("Sinks/ImportPaced", &obstacle).await;
            }
        }
        Work::Message => {
            if is_paced {
                publish(rig, "paced-v2", &obstacle);
                has_field(rig, &format!("entities/sink/{}", cell.id("obstacle")), "/seq", "1")
                    .await;
            }
        }
        // Its own first attempt uses up the rate, because only a compensation that has failed can be skipped.
        Work::Compensation => {
            rig.call("Flows/Start", &piece(rig, cell, "source")).await;
            has_field(rig, &format!("workflows/{}", cell.source()), "/steps/1/state", "SUCCEEDED")
                .await;
        }
        Work::Signal if cell.state == State::Blocked => {
            rig.call("Listeners/Start", &obstacle).await;
            rig.call("Sources/Cause", &with(piece(rig, cell, "source"), "way", "start")).await;
        }
        Work::Signal => {
            rig.call("Listeners/Start", &for_target).await;
            if is_paced {
                rig.call("Listeners/NudgePaced", &with(for_target, "isObstacle", true)).await;
            }
        }
        Work::ChildResult => {
            rig.call("Flows/Start", &piece(rig, cell, "source")).await;
            has_field(rig, &format!("workflows/{}", cell.target()), "/workflow/journal", "child")
                .await;
        }
    }
}

/// After this, the host owes the piece.
pub async fn cause(rig: &mut Rig, cell: Cell) {
    let for_source = piece(rig, cell, "source");
    let for_target = piece(rig, cell, "target");
    match cell.work {
        Work::EntityEffect | Work::ActionEffect | Work::EffectAfterErasure | Work::Signal => {
            rig.call("Sources/Cause", &for_source).await;
        }
        Work::Timer => _ = rig.call("Sinks/Remind", &for_target).await,
        Work::Step => _ = rig.call("Flows/Start", &for_source).await,
        Work::Compensation => _ = rig.call("Flows/Proceed", &for_source).await,
        Work::ChildResult => {
            if cell.state == State::Due {
                rig.call("Children/Proceed", &for_target).await;
            }
        }
        Work::Event => {
            for event in queue(cell, for_source) {
                rig.call("Logs/Append", &event).await;
            }
        }
        Work::Message => {
            let kind = if cell.state == State::WaitingForRate { "paced-v2" } else { "plain-v2" };
            for message in queue(cell, for_target) {
                publish(rig, kind, &message);
            }
        }
        Work::BulkLine => {
            let lines: Vec<_> = queue(cell, for_target).iter().map(Value::to_string).collect();
            std::fs::write(rig.bulk_file(cell), lines.join("\n") + "\n").expect("a file");
            if cell.state == State::Dead {
                rig.run_bulk(cell, &[]).await;
            } else {
                rig.spawn_bulk(cell);
            }
        }
    }
}

/// Fails until the host shows the piece in its state.
pub async fn check_state(rig: &Rig, cell: Cell) -> anyhow::Result<()> {
    let is_reached = match cell.state {
        State::Due => true,
        State::WaitingForRate => waits_for_rate(rig, cell).await,
        State::InBackoff | State::HalfDone | State::Blocked => is_held_back(rig, cell).await,
        State::Dead if cell.work == Work::BulkLine => is_held_back(rig, cell).await,
        State::Dead => rig.dead_letters().await.iter().any(|letter| names(letter, cell)),
    };
    ensure!(is_reached, "it never reaches its state");
    Ok(())
}

async fn waits_for_rate(rig: &Rig, cell: Cell) -> bool {
    let sample = match cell.work {
        Work::Step | Work::Compensation => return has_step(rig, cell, "WAITING").await,
        Work::Event => return rig.failing_event(cell).await.is_some(),
        Work::Timer => return has_failed_timer(rig, cell).await,
        Work::EntityEffect
        | Work::ActionEffect
        | Work::EffectAfterErasure
        | Work::Signal
        | Work::ChildResult => "stead_limit_waiting",
        Work::Message => "stead_limit_deferred_total{limit=\"crossing.v1.Sinks/ReceivePaced\"",
        Work::BulkLine => "stead_limit_deferred_total{limit=\"crossing.v1.Sinks/ImportPaced\"",
    };
    sum(&rig.host().metrics().await, sample) > 0
}

async fn is_held_back(rig: &Rig, cell: Cell) -> bool {
    let is_blocked = cell.state == State::Blocked;
    match cell.work {
        Work::Step if is_blocked => has_step(rig, cell, "PAUSED").await,
        Work::Step | Work::Compensation => has_step(rig, cell, "RETRYING").await,
        Work::Event => rig.failing_event(cell).await.is_some(),
        // They wait for what `prepare` has begun.
        Work::Signal | Work::ChildResult if is_blocked => true,
        Work::EntityEffect | Work::Signal | Work::ChildResult => {
            let entity = rig.get(&format!("entities/{}", cell.source())).await;
            number(&entity["effects"][0]["tries"]) > 0
        }
        Work::Timer => has_failed_timer(rig, cell).await,
        Work::ActionEffect | Work::EffectAfterErasure | Work::Message | Work::BulkLine => {
            let path = format!("/v1/output?newest=10&entityId={}", cell.id(cell.witness()));
            rig.host().admin.get(&path).await.text().contains("held back")
        }
    }
}

fn piece(rig: &Rig, cell: Cell, role: &str) -> Value {
    let is_held = match cell.state {
        State::Due => false,
        State::WaitingForRate => cell.work == Work::Compensation,
        State::InBackoff | State::HalfDone | State::Blocked | State::Dead => true,
    };
    let held_until_ms = if is_held { rig.held_until_ms } else { 0 };
    json!({
        "id": cell.id(role),
        "cell": cell.to_string(),
        "heldUntilMs": held_until_ms,
        "isPaced": cell.state == State::WaitingForRate,
        "isForwarded": cell.state == State::HalfDone,
        "way": way(cell),
    })
}

/// What the guest's source does with the piece.
fn way(Cell { work, state, .. }: Cell) -> &'static str {
    match work {
        Work::EntityEffect => "effect",
        Work::ActionEffect => "action",
        Work::EffectAfterErasure => "erasing action",
        Work::Step if state == State::Blocked => "committed step",
        Work::Step if state == State::Dead => "result",
        Work::Step => "step",
        Work::Compensation if state == State::Blocked => "second compensation",
        Work::Compensation => "compensation",
        Work::Signal => "signal",
        Work::ChildResult if state == State::Due => "waiting child",
        Work::ChildResult if state == State::Blocked => "sleeping child",
        Work::ChildResult => "child",
        Work::Timer | Work::Event | Work::Message | Work::BulkLine => "",
    }
}

/// A blocked piece would succeed, but follows one that fails.
fn queue(cell: Cell, piece: Value) -> Vec<Value> {
    if cell.state != State::Blocked {
        return vec![piece];
    }
    vec![with(piece.clone(), "isObstacle", true), with(piece, "heldUntilMs", 0)]
}

fn with(mut piece: Value, field: &str, value: impl Into<Value>) -> Value {
    piece[field] = value.into();
    piece
}

fn publish(rig: &Rig, kind: &str, piece: &Value) {
    let data = piece.to_string();
    rig.broker.client().publish(TOPIC, &[("ce-type", kind)], [data.as_bytes()]);
}

async fn has_step(rig: &Rig, cell: Cell, state: &str) -> bool {
    let workflow = rig.get(&format!("workflows/{}", cell.source())).await;
    items(&workflow["steps"]).iter().any(|step| step["state"] == state)
}

async fn has_failed_timer(rig: &Rig, cell: Cell) -> bool {
    let entity = rig.get(&format!("entities/{}", cell.target())).await;
    number(&entity["timers"][0]["tries"]) > 0
}

async fn has_field(rig: &Rig, path: &str, pointer: &str, wanted: &str) {
    becomes(path, Some(json!(wanted)), async || rig.get(path).await.pointer(pointer).cloned())
        .await;
}
