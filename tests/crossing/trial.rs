//! Takes the cells of one host through their states, their act and their release.

use std::time::Instant;

use anyhow::anyhow;
use serde_json::json;
use stead_tests::eventually::back_off;
use stead_tests::nats::NatsServer;

use crate::cell::{Act, Cell, State, Work};
use crate::rig::{GROUP, MANY_ATTEMPTS, Rig, SUBSCRIPTION};
use crate::table::{self, End};
use crate::variant::Variant;
use crate::verdict::{self, CHANCE, Faults};
use crate::{acts, setup};

struct Trial<'a> {
    rig: Rig,
    act: Act,
    cells: Vec<Cell>,
    /// Only the first fault of a cell is reported.
    failed: Vec<Cell>,
    faults: &'a mut Faults,
}

/// The cells have the same act, and either all are due or none is.
pub async fn run(broker: NatsServer, cells: Vec<Cell>, faults: &mut Faults) {
    let start = Instant::now();
    let first = cells[0];
    let mut variants = vec![Variant::Usual];
    if first.act == Act::Rollback {
        variants.insert(0, Variant::Older);
    }
    // Until the first restart, one failure makes a dead letter.
    let rig = Rig::new(broker, &variants, 1).await;
    let mut trial = Trial { rig, act: first.act, cells, failed: Vec::new(), faults };
    trial.set_up().await;
    trial.perform_act().await;
    trial.release().await;
    trial.judge().await;
    println!(
        "the host of {first} has tried {} cells in {:.0?}",
        trial.cells.len(),
        start.elapsed()
    );
    if !trial.faults.wrong_ends.is_empty() || !trial.faults.wrong_counts.is_empty() {
        println!("{}", std::fs::read_to_string(trial.rig.path("log")).unwrap_or_default());
    }
}

impl Trial<'_> {
    async fn set_up(&mut self) {
        self.rig.attempts = MANY_ATTEMPTS;
        let cells = self.cells.clone();
        if cells[0].state == State::Due {
            self.prepare(&cells).await;
            self.rig.pause().await;
            self.cause(&cells).await;
        } else {
            let (dead, others): (Vec<Cell>, Vec<Cell>) =
                cells.into_iter().partition(|cell| cell.state == State::Dead);
            self.prepare(&dead).await;
            self.cause(&dead).await;
            self.rig.stop().await;
            self.rig.start().await;
            self.prepare(&others).await;
            self.cause(&others).await;
        }
        self.check_undone().await;
    }

    async fn prepare(&self, cells: &[Cell]) {
        for &cell in cells {
            setup::prepare(&self.rig, cell).await;
        }
    }

    async fn cause(&mut self, cells: &[Cell]) {
        for &cell in cells {
            setup::cause(&mut self.rig, cell).await;
        }
        let start = Instant::now();
        for &cell in cells {
            let mut reached = setup::check_state(&self.rig, cell).await;
            while reached.is_err() && start.elapsed() < verdict::patience() {
                back_off(start).await;
                reached = setup::check_state(&self.rig, cell).await;
            }
            self.note(cell, reached);
        }
    }

    async fn perform_act(&mut self) {
        let cells = self.sound_cells();
        let refusals = acts::perform(&mut self.rig, self.act, &cells).await;
        for (cell, refusal) in cells.into_iter().zip(refusals) {
            self.note(cell, verdict::check_refusal(cell, refusal));
        }
    }

    /// Releases the work twice: in the process that has seen the act, and in one that has only the store.
    async fn release(&mut self) {
        // Only the pause holds due work back.
        if self.cells[0].state != State::Due {
            self.rig.let_the_hour_pass().await;
        }
        if self.act == Act::Pause {
            tokio::time::sleep(CHANCE).await;
            self.check_undone().await;
        }
        self.rig.resume().await;
        if matches!(self.act, Act::Rollback | Act::Undeploy) {
            self.run_without_targets().await;
        } else {
            // Their backoff is a timer, which the outbox does not show.
            let mut compensations = self.sound_cells();
            compensations.retain(|cell| cell.work == Work::Compensation);
            self.await_ends(compensations, verdict::first_end).await;
            verdict::await_rest(&self.rig).await;
        }
        self.rig.restart_later().await;
        for cell in self.sound_cells() {
            self.continue_by_hand(cell).await;
        }
    }

    async fn run_without_targets(&mut self) {
        tokio::time::sleep(CHANCE).await;
        self.rig.restart_later().await;
        tokio::time::sleep(CHANCE).await;
        if self.act == Act::Rollback {
            verdict::await_group(&self.rig, SUBSCRIPTION).await;
        }
        self.rig.deploy(Variant::Usual, json!({"force": true})).await.ok();
    }

    /// A paused step and an interrupted bulk run wait for an operator.
    async fn continue_by_hand(&mut self, cell: Cell) {
        if cell.work == Work::Step && cell.state == State::Blocked {
            // This is refused if the act has ended the workflow.
            self.rig.post(&format!("workflows/{}:resume", cell.source()), json!({})).await;
        }
        if cell.work == Work::BulkLine {
            let ended = self.rig.run_bulk(cell, &[]).await;
            let reports_erasure = matches!(self.act, Act::EraseTarget | Act::RestoreErased)
                && ended.stderr.contains("the dropped lines")
                && !ended.stderr.contains("the same command")
                && !ended.stderr.contains("the rejected lines");
            if ended.code != 0 && self.act != Act::Skip && !reports_erasure {
                self.note(cell, Err(anyhow!("its run fails: {:?}", ended.stderr)));
            }
        }
    }

    async fn judge(&mut self) {
        self.await_ends(self.sound_cells(), verdict::first_end).await;
        for cell in self.sound_cells() {
            if matches!(verdict::first_end(cell), End::DeadLetter(..)) {
                for answer in self.rig.settle_dead_letters(cell, "retry").await {
                    answer.ok();
                }
            }
        }
        for (part, has_ended) in [
            (GROUP, verdict::await_group(&self.rig, GROUP).await),
            (SUBSCRIPTION, verdict::await_group(&self.rig, SUBSCRIPTION).await),
            ("the outbox", verdict::await_rest(&self.rig).await),
        ] {
            if !has_ended {
                self.faults
                    .wrong_ends
                    .push(format!("the host of {}: work stays in {part}", self.cells[0]));
            }
        }
        self.await_ends(self.sound_cells(), verdict::last_end).await;
        self.rig.stop().await;
        self.faults.wrong_counts =
            verdict::wrong_counts(&self.rig.dropped, &self.cells, &self.failed);
    }

    async fn await_ends(&mut self, cells: Vec<Cell>, end_of: fn(Cell) -> End) {
        let start = Instant::now();
        let mut letters = self.rig.dead_letters().await;
        for cell in cells {
            let mut ended = verdict::check_end(&self.rig, cell, end_of(cell), &letters).await;
            while ended.is_err() && start.elapsed() < verdict::patience() {
                back_off(start).await;
                letters = self.rig.dead_letters().await;
                ended = verdict::check_end(&self.rig, cell, end_of(cell), &letters).await;
            }
            self.note(cell, ended);
        }
    }

    async fn check_undone(&mut self) {
        for cell in self.sound_cells() {
            let undone = verdict::check_undone(&self.rig, cell).await;
            self.note(cell, undone);
        }
    }

    fn sound_cells(&self) -> Vec<Cell> {
        self.cells.iter().copied().filter(|cell| !self.failed.contains(cell)).collect()
    }

    fn note(&mut self, cell: Cell, checked: anyhow::Result<()>) {
        if let Err(fault) = checked {
            self.failed.push(cell);
            self.faults
                .wrong_ends
                .push(format!("{cell} should be {:?}, but {fault}", table::end(cell)));
        }
    }
}
