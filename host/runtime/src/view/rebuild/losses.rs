//! Finds tables that are gone, are ahead of a restored journal, or are from a backup.

use crate::limits;
use crate::reader::resumption;
use crate::reader::stores::GroupStores;
use crate::view::rebuild::{Rebuild, ViewProgress, is_ready};
use crate::view::record::{RowSet, SeenSteps, ViewRecord};
use crate::view::served::WaitingReason;
use crate::view::table_upkeep::TableStates;
use stead_common::clock;
use stead_journal::StoreError;
use stead_registry::ViewSchema;
use stead_tables::TableState;

const LOST: &str =
    "its table is missing in the query database, or has events that the journal lacks";
const GAPS: &str = "its table is from a backup and its journal is trimmed, so it may lack events that were trimmed since, and \
    have rows of entities that were purged or erased since; raise the view's version to build it from the events that are left";

/// The served group and what is wrong with it, if its table is from a backup and could not be rebuilt.
pub(super) fn gaps(record: &ViewRecord) -> Option<(String, WaitingReason)> {
    let SeenSteps { table_id, has_gaps, .. } = record.seen;
    let rows = record.served.as_ref().filter(|rows| has_gaps && rows.table_id == table_id)?;
    Some((rows.group.clone(), WaitingReason::Fault(GAPS.into())))
}

impl Rebuild {
    /// Before this node serves a table, it looks whether that has events which a restored journal lacks.
    pub(super) async fn marks_lost(
        &self,
        record: &ViewRecord,
        states: &TableStates,
        progress: &mut ViewProgress,
    ) -> Result<bool, StoreError> {
        let served = record.served.as_ref().filter(|rows| is_ready(rows, states));
        let unchecked = served.filter(|rows| rows.table_id != progress.checked_table);
        let Some(table) = unchecked.and_then(RowSet::table) else { return Ok(false) };
        let GroupStores { journal, database } = &self.stores;
        let positions = database.positions(&table).await?;
        let is_lost = !resumption::has_read_this_journal(journal, &positions).await?;
        if is_lost {
            database.mark_lost(table.id).await?;
        }
        progress.checked_table = table.id;
        Ok(is_lost)
    }

    /// Whether the served table is from a backup, and can be rebuilt. It catches up, but not with what was purged or erased since.
    pub(super) async fn misses_removals(
        &self,
        record: &mut ViewRecord,
        view: &ViewSchema,
        states: &TableStates,
    ) -> Result<bool, StoreError> {
        let served = record.served.as_ref().filter(|rows| is_ready(rows, states));
        let Some(table) = served.and_then(RowSet::table) else { return Ok(false) };
        let positions = self.stores.database.positions(&table).await?;
        let steps = positions.iter().map(|it| it.step).sum();
        let seen = &mut record.seen;
        if seen.table_id != table.id {
            *seen = SeenSteps { table_id: table.id, ..SeenSteps::default() };
        }
        if positions.is_empty() || std::mem::replace(&mut seen.steps, steps) <= steps {
            return Ok(false);
        }
        let is_trimmed = self.stores.journal.has_trimmed(&view.journal).await?;
        seen.has_gaps |= is_trimmed;
        let outcome = if is_trimmed { GAPS } else { "it is served until it is rebuilt" };
        tracing::warn!(
            group = table.group,
            outcome,
            "the table of a view is older than its journal"
        );
        Ok(!is_trimmed)
    }

    /// Only one node gives a table up, or one with a wrong `--query-store` would undo the rows of all.
    pub(super) async fn note_losses(
        &self,
        record: &mut ViewRecord,
        view: &ViewSchema,
        states: &TableStates,
        progress: &mut ViewProgress,
    ) -> Result<(), StoreError> {
        for rows in record.served.iter_mut().chain(&mut record.building) {
            rows.is_created |= states.contains_key(&rows.table_id);
        }
        let is_lost = |rows: &RowSet| {
            rows.is_created && states.get(&rows.table_id).is_none_or(|it| *it == TableState::Lost)
        };
        let lost = record.served.iter().chain(&record.building).filter(|rows| is_lost(rows));
        let lost: Vec<String> = lost.map(|rows| rows.group.clone()).collect();
        if lost.is_empty() {
            return Ok(());
        }
        let is_trimmed = self.stores.journal.has_trimmed(&view.journal).await?;
        let reason = match is_trimmed {
            true => format!(
                "{LOST}, and the journal is trimmed; restore the table, or raise the view's version"
            ),
            false => format!("{LOST}; it is rebuilt, unless nodes differ in --query-store"),
        };
        if progress.told_at.is_none_or(|at| at.elapsed() >= limits::VIEW_LOOK_EVERY) {
            tracing::warn!(group = lost.join(", "), reason, "the rows of a view are lost");
            progress.told_at = Some(clock::now());
        }
        let reason =
            if is_trimmed { WaitingReason::Fault(reason) } else { WaitingReason::Progress(reason) };
        progress.waiting.extend(lost.into_iter().map(|group| (group, reason.clone())));
        if self.is_leader() {
            record.forget(is_lost, !is_trimmed);
        }
        Ok(())
    }
}
