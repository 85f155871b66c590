//! Compares what has become of the pieces with the table.

use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use serde_json::{Value, json};
use stead_tests::eventually::back_off;

use crate::acts::Refusal;
use crate::cell::{Cell, Work};
use crate::rig::{DroppedCounts, Rig, items, names, number, sum};
use crate::table::{self, End};

/// The time that a host gets to do what it should not. On a slow machine a fault may go unseen, but no right host fails.
pub const CHANCE: Duration = Duration::from_secs(1);

#[derive(Default)]
pub struct Faults {
    pub wrong_ends: Vec<String>,
    pub wrong_counts: Vec<String>,
}

/// Longer than the longest backoff of an effect.
pub fn patience() -> Duration {
    let seconds = std::env::var("STEAD_TEST_CELL_SECONDS").ok().and_then(|text| text.parse().ok());
    Duration::from_secs(seconds.unwrap_or(60))
}

/// The end of the piece, before an operator retries dead letters.
pub fn first_end(cell: Cell) -> End {
    let end = table::end(cell);
    if matches!(end, End::Refused(..)) { table::without_act(cell.work, cell.state) } else { end }
}

pub fn last_end(cell: Cell) -> End {
    let end = first_end(cell);
    if let End::DeadLetter(retried) = end { *retried } else { end }
}

/// Waits until the outbox stays empty. Returns false if it does not.
pub async fn await_rest(rig: &Rig) -> bool {
    let start = Instant::now();
    let mut busy_at = start;
    while start.elapsed() < patience() {
        let metrics = rig.host().metrics().await;
        if sum(&metrics, "stead_outbox_effects ") + sum(&metrics, "stead_limit_waiting") > 0 {
            busy_at = Instant::now();
        } else if busy_at.elapsed() >= CHANCE {
            return true;
        }
        tokio::time::sleep(CHANCE / 4).await;
    }
    false
}

/// Waits until a group has passed all events or messages. Returns false if it does not.
pub async fn await_group(rig: &Rig, name: &str) -> bool {
    let start = Instant::now();
    while start.elapsed() < patience() {
        if number(&rig.group(name).await["behind"]) == 0 {
            return true;
        }
        back_off(start).await;
    }
    false
}

pub fn check_refusal(cell: Cell, refusal: Refusal) -> anyhow::Result<()> {
    // The command line wraps its errors.
    let error = refusal.map(|text| text.split_whitespace().collect::<Vec<_>>().join(" "));
    if let End::Refused(words) = table::end(cell) {
        let Some(error) = error else { bail!("the act is accepted") };
        ensure!(error.contains(words), "the act is refused for another reason: {error}");
    } else if let Some(error) = error {
        bail!("the act is refused: {error}");
    }
    Ok(())
}

pub async fn check_undone(rig: &Rig, cell: Cell) -> anyhow::Result<()> {
    let pieces = arrived(rig, cell, cell.witness()).await;
    ensure!(pieces == 0, "it has taken effect while it should wait");
    Ok(())
}

pub async fn check_end(rig: &Rig, cell: Cell, end: End, letters: &[Value]) -> anyhow::Result<()> {
    let at_target = arrived(rig, cell, "target").await;
    ensure!(at_target == 0 || !cell.act.erases_target(), "the erased target has data again");
    ensure!(at_target <= 1, "it has changed its target {at_target} times");

    let should_be_dead = matches!(end, End::DeadLetter(..));
    match letters.iter().find(|letter| names(letter, cell)) {
        Some(letter) => {
            ensure!(should_be_dead, "it is a dead letter: {}", letter["effect"]["error"])
        }
        None => ensure!(!should_be_dead, "it is no dead letter"),
    }
    if !should_be_dead {
        check_source(rig, cell, end).await?;
    }
    let pieces = arrived(rig, cell, cell.witness()).await;
    ensure!(pieces == u64::from(end == End::Done), "it has taken effect {pieces} times");
    Ok(())
}

/// The piece must not wait any longer, or hold up its source.
async fn check_source(rig: &Rig, cell: Cell, end: End) -> anyhow::Result<()> {
    match cell.work {
        Work::EntityEffect | Work::Signal => {
            let entity = rig.get(&format!("entities/{}", cell.source())).await;
            ensure!(items(&entity["effects"]).is_empty(), "it waits: {}", entity["effects"]);
        }
        Work::Timer => {
            let entity = rig.get(&format!("entities/{}", cell.target())).await;
            ensure!(items(&entity["timers"]).is_empty(), "it waits: {}", entity["timers"]);
        }
        Work::Step | Work::ChildResult => {
            let shown = rig.get(&format!("workflows/{}", cell.source())).await;
            let state = &shown["workflow"]["state"];
            let is_dropped = matches!(end, End::Dropped(..));
            let is_right = if is_dropped && cell.work == Work::Step && cell.act.erases_target() {
                *state == "FAILED"
            } else if is_dropped {
                *state != "RETRYING" && *state != "PAUSED"
            } else {
                *state == "COMPLETED"
            };
            ensure!(is_right, "its workflow is {state}: {}", shown["workflow"]["step"]["error"]);
        }
        Work::Compensation => {
            let shown = rig.get(&format!("workflows/{}", cell.source())).await;
            let workflow = &shown["workflow"];
            let is_open = workflow["state"] == "STUCK" || workflow["state"] == "COMPENSATING";
            ensure!(
                !is_open || workflow["step"]["name"] == "last",
                "it waits: {}",
                workflow["step"]
            );
        }
        Work::Event => {
            if let Some(event) = rig.failing_event(cell).await {
                bail!("it blocks its entity: {}", event["error"]);
            }
        }
        // The host does not list these one by one. The trial asks for all of them together.
        Work::ActionEffect | Work::EffectAfterErasure | Work::Message | Work::BulkLine => {}
    }
    Ok(())
}

/// The metric does not name the pieces, so the cells of a host are counted together. A cell that has `failed` may or
/// may not be counted.
pub fn wrong_counts(counted: &DroppedCounts, cells: &[Cell], failed: &[Cell]) -> Vec<String> {
    let mut faults = Vec::new();
    for (&(work, reason), &count) in counted {
        let mut least = 0;
        let mut most = 0;
        for &cell in cells {
            if table::counted_as(cell) == work && last_end(cell) == End::Dropped(reason) {
                let times = table::times_counted(cell);
                if !failed.contains(&cell) {
                    least += *times.start();
                }
                most += *times.end();
            }
        }
        if cells.iter().any(|cell| last_end(*cell) == End::Dropped(reason)) {
            let obstacles = cells.iter().flat_map(|cell| table::obstacles(*cell));
            most += obstacles.filter(|obstacle| **obstacle == work).count() as u64;
        }
        if count < least || count > most {
            let labels = format!("{}/{}", work.name(), reason.name());
            faults.push(format!(
                "the host of {}: {labels} is {count}, not {least} to {most}",
                cells[0]
            ));
        }
    }
    faults
}

async fn arrived(rig: &Rig, cell: Cell, role: &str) -> u64 {
    number(&rig.call("Sinks/Get", &json!({"id": cell.id(role)})).await["pieces"])
}
