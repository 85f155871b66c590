//! Does what an operator does.

use http::Method;
use serde_json::json;
use stead_tests::Answer;
use stead_tests::postgres::Server;

use crate::cell::{Act, Cell, State, Work};
use crate::rig::{GROUP, Rig, SUBSCRIPTION};
use crate::variant::Variant;
use crate::verdict;

/// The host's error, if it has refused an act.
pub type Refusal = Option<String>;

/// Returns an entry for each cell.
pub async fn perform(rig: &mut Rig, act: Act, cells: &[Cell]) -> Vec<Refusal> {
    let for_all = match act {
        Act::Deploy => refusal(rig.deploy(Variant::Newer, json!({})).await),
        Act::Canary => {
            refusal(rig.deploy(Variant::Newer, json!({"canary": {"percents": [99, 100]}})).await)
        }
        Act::Rollback => refusal(rig.post("revisions:rollBack", json!({})).await),
        // It leaves entities without a service, whether or not they have work.
        Act::Undeploy => refusal(rig.deploy(Variant::Bare, json!({"force": true})).await),
        Act::Restore => restore(rig, &[]).await,
        Act::RestoreErased => restore(rig, cells).await,
        Act::Copy => copy(rig).await,
        Act::Pause => {
            rig.pause().await;
            None
        }
        Act::EraseSource => {
            return each(cells, async |cell| order(rig, &cell.source(), "erase").await).await;
        }
        Act::EraseTarget => {
            return each(cells, async |cell| order(rig, &cell.target(), "erase").await).await;
        }
        Act::DeleteSource => {
            return each(cells, async |cell| delete(rig, &cell.source()).await).await;
        }
        Act::DeleteTarget => {
            return each(cells, async |cell| delete(rig, &cell.target()).await).await;
        }
        Act::Cancel => {
            return each(cells, async |cell| order(rig, &workflow(cell), "cancel").await).await;
        }
        Act::Terminate => {
            return each(cells, async |cell| order(rig, &workflow(cell), "terminate").await).await;
        }
        Act::Skip => {
            rig.interrupt_bulk_runs().await;
            return each(cells, async |cell| skip(rig, cell).await).await;
        }
    };
    vec![for_all; cells.len()]
}

async fn each(cells: &[Cell], mut act: impl AsyncFnMut(Cell) -> Refusal) -> Vec<Refusal> {
    let mut refusals = Vec::new();
    for cell in cells {
        refusals.push(act(*cell).await);
    }
    refusals
}

fn refusal(answer: Answer) -> Refusal {
    if answer.status.is_success() { None } else { Some(answer.text()) }
}

fn workflow(cell: Cell) -> String {
    if cell.work == Work::Signal { cell.target() } else { cell.source() }
}

async fn order(rig: &Rig, entity: &str, verb: &str) -> Refusal {
    refusal(rig.post(&format!("entities/{entity}:{verb}"), json!({})).await)
}

async fn delete(rig: &Rig, entity: &str) -> Refusal {
    let path = format!("/v1/entities/{entity}");
    refusal(rig.host().admin.send(Method::DELETE, &path, "application/json", "").await)
}

async fn skip(rig: &Rig, cell: Cell) -> Refusal {
    let answer = match cell.work {
        Work::Compensation => {
            rig.post(&format!("workflows/{}:skip", cell.source()), json!({})).await
        }
        Work::Event if cell.state == State::Due => {
            rig.post("consumers:reset", json!({"group": GROUP, "to": "NOW"})).await
        }
        Work::Event => {
            let event = json!({"group": GROUP, "entityId": cell.id("source"), "seq": 1});
            rig.post("consumers:skipEvent", event).await
        }
        Work::Message if cell.state != State::Dead => {
            rig.post("consumers:move", json!({"group": SUBSCRIPTION, "to": "END"})).await
        }
        Work::BulkLine => {
            rig.run_bulk(cell, &["--skip-failed"]).await;
            return None;
        }
        Work::EntityEffect
        | Work::ActionEffect
        | Work::EffectAfterErasure
        | Work::Timer
        | Work::Step
        | Work::Signal
        | Work::ChildResult
        | Work::Message => {
            return rig.settle_dead_letters(cell, "drop").await.into_iter().find_map(refusal);
        }
    };
    refusal(answer)
}

async fn restore(rig: &mut Rig, erased: &[Cell]) -> Refusal {
    // The runs only continue afterwards. The model has runs whose lines a restore loses.
    rig.interrupt_bulk_runs().await;
    let backup = rig.path("backup");
    rig.store(&["backup", &backup]).await.ok();
    rig.resume().await;
    rig.restart_later().await;
    verdict::await_rest(rig).await;
    for cell in erased {
        assert_eq!(order(rig, &cell.target(), "erase").await, None, "{cell}");
    }
    rig.stop().await;
    rig.dropped.clear();
    let log = rig.path("data/erasures.jsonl");
    let mut arguments = vec!["restore", backup.as_str()];
    if !erased.is_empty() {
        arguments.extend(["--erasures", log.as_str()]);
    }
    move_store(rig, &arguments).await
}

async fn copy(rig: &mut Rig) -> Refusal {
    rig.stop().await;
    let original = format!("sqlite:{}", rig.data.display());
    let database = Server::shared().database();
    let copied = rig.store(&["copy", "--from", &original, "--to", &database, "--shards=4"]).await;
    if copied.code != 0 {
        rig.start().await;
        return Some(copied.stderr);
    }
    let moved = format!("sqlite:{}", rig.path("moved"));
    move_store(rig, &["copy", "--from", &database, "--to", &moved]).await
}

/// Starts the host on the directory `moved`, which this command of `stead store` fills.
async fn move_store(rig: &mut Rig, arguments: &[&str]) -> Refusal {
    rig.data = rig.path("moved").into();
    rig.store(arguments).await.ok();
    rig.start().await;
    rig.is_paused = rig.host().metric("stead_paused").await > 0.0;
    None
}
