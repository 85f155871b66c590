//! Which rows a view has, and what they belong to. All nodes read this record from the store, and any of them may replace
//! it, if no other was faster.
//!
//! Rows are stored under the name of their group. That is `view:SERVICE@VERSION` unless other rows have the name, because
//! nodes without records know only that one. The other names are `view:SERVICE#NUMBER`, which such nodes leave alone.
//!
//! The rows belong to a definition of the view. The record says which rows are served and which are being built. New
//! code keeps the rows if it computes the same ones as the old code (`comparison.rs`).

use std::sync::Arc;

use prost::Message as _;

use crate::limits::{LIST_PAGE_MAX, VIEW_MODULES_MAX};
use stead_common::{Digest, Message, shrunk};
use stead_journal::{Journal, StoreError, VIEW_RECORDS};
use stead_query::ViewLayout;
use stead_registry::host_record::AFTER_HOST_RECORDS;
use stead_registry::view_definition::ViewDefinition;
use stead_tables::ViewTable;

const RECORD_TYPE: &str = "stead.ViewRecord";

#[derive(Clone, PartialEq, prost::Message)]
pub struct ViewRecord {
    /// The newest revision that the record has followed.
    #[prost(uint64, tag = "1")]
    pub revision: u64,
    #[prost(message, optional, tag = "2")]
    pub served: Option<RowSet>,
    /// Replaces the served rows once every entity is in it.
    #[prost(message, optional, tag = "3")]
    pub building: Option<RowSet>,
    /// To be deleted.
    #[prost(message, repeated, tag = "4")]
    pub retired: Vec<RowSet>,
    /// Counts the sets of rows that were begun.
    #[prost(uint64, tag = "5")]
    begun: u64,
    #[prost(message, required, tag = "6")]
    pub seen: SeenSteps,
}

/// How many steps the served table had when a node last looked. One with fewer is from a backup.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct SeenSteps {
    #[prost(fixed64, tag = "1")]
    pub table_id: u64,
    #[prost(uint64, tag = "2")]
    pub steps: u64,
    /// It was from a backup, and went on because the journal is trimmed.
    #[prost(bool, tag = "3")]
    pub has_gaps: bool,
}

/// The rows of one group.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RowSet {
    #[prost(string, tag = "1")]
    pub group: String,
    #[prost(message, required, tag = "2")]
    pub definition: ViewDefinition,
    /// The digests of the modules that have written the rows: first the one that began them, last the newest. When that
    /// is known to compute the same rows as the others, it alone stays. None if they are not known, or if the deletion
    /// of the rows has begun.
    #[prost(bytes = "vec", repeated, tag = "3")]
    pub modules: Vec<Vec<u8>>,
    /// Random, so that a store which is restored takes no later table for its own. 0 for rows that an earlier release has
    /// stored beside the journal.
    #[prost(fixed64, tag = "4")]
    pub table_id: u64,
    #[prost(message, required, tag = "5")]
    pub layout: ViewLayout,
    /// The group whose rows the table begins with, or else it begins with the first event. Its own group stands for the rows
    /// of an earlier release.
    #[prost(string, tag = "6")]
    pub copy_of: String,
    /// The table has been seen. If it is missing after that, it is lost.
    #[prost(bool, tag = "7")]
    pub is_created: bool,
    /// An operator has skipped an event, which later code may accept.
    #[prost(bool, tag = "8")]
    pub has_skips: bool,
    /// `modules` lacks some, which may have consumed events on which the first one fails.
    #[prost(bool, tag = "9")]
    pub lacks_modules: bool,
}

/// The name that rows get if it is free.
pub fn versioned_group(service: &str, version: u32) -> String {
    format!("view:{service}@{version}")
}

/// The service of a view's group.
pub fn service_of(group: &str) -> Option<&str> {
    Some(group.strip_prefix("view:")?.rsplit_once(['@', '#'])?.0)
}

fn new_table_id() -> u64 {
    getrandom::u64().unwrap_or_else(|_| stead_common::clock::unix_nanos()).max(1)
}

impl RowSet {
    pub fn table(&self) -> Option<Arc<ViewTable>> {
        let (id, group, layout) = (self.table_id, self.group.clone(), self.layout.clone());
        (id != 0).then(|| {
            Arc::new(ViewTable {
                id,
                group,
                journal: self.definition.journal.as_str().into(),
                layout,
            })
        })
    }

    pub fn digests(&self) -> impl DoubleEndedIterator<Item = Digest> {
        self.modules.iter().filter_map(|module| Some(Digest(module[..].try_into().ok()?)))
    }

    /// Stands for the table with its modules, in the audit's record.
    pub fn comparison_id(&self) -> u64 {
        xxhash_rust::xxh3::xxh3_64_with_seed(&self.modules.concat(), self.table_id)
    }

    /// Leaves out the oldest modules after the first until there is room for this one. Returns whether it had to.
    fn make_room(&mut self, module: Digest) -> bool {
        let before = self.modules.len();
        while self.is_full(module) && self.modules.len() > 1 {
            self.modules.remove(1);
        }
        self.modules.len() < before
    }

    /// Whether other code, which has rows of its own, can also compute a row of these. Another version says that a
    /// row means something else, so its code would make one that is neither old nor new.
    pub fn takes_stand_in(&self, definition: &ViewDefinition, module: Digest) -> bool {
        self.digests().next() != Some(module) && self.definition.covers(definition)
    }

    pub fn is_only_of(&self, module: Digest) -> bool {
        self.digests().eq([module])
    }

    /// Whether the module would have to be compared with too many others.
    pub fn is_full(&self, module: Digest) -> bool {
        self.digests().filter(|other| *other != module).count() >= shrunk!(VIEW_MODULES_MAX, 2)
    }

    /// Lets a module continue the rows, if its definition allows that.
    fn pass_to(&mut self, definition: &ViewDefinition, module: Digest) -> bool {
        if self.modules.is_empty() || self.is_full(module) || !self.definition.covers(definition) {
            return false;
        }
        let mut later = self.modules.split_off(1);
        later.retain(|other| other[..] != module.0);
        self.modules.extend(later.into_iter().chain([module.0.to_vec()]));
        self.modules.dedup();
        self.definition = definition.clone();
        true
    }
}

impl ViewRecord {
    /// The rows that the live module writes.
    pub fn newest(&self) -> Option<&RowSet> {
        self.building.as_ref().or(self.served.as_ref())
    }

    /// The same, while it is not known whether that module agrees with the others that have written them.
    pub fn uncompared(&self) -> Option<&RowSet> {
        self.newest().filter(|rows| rows.modules.len() > 1)
    }

    pub fn all(&self) -> impl Iterator<Item = &RowSet> {
        self.served.iter().chain(&self.building).chain(&self.retired)
    }

    /// Keeps the number of modules from forcing a rebuild. Those that go could change served rows only as the first one
    /// allowed. Rows that are being built lack that check, so they begin again, if the journal can give them again.
    pub fn make_room(&mut self, module: Digest, can_rebuild: bool) {
        if let Some(rows) = &mut self.served {
            rows.lacks_modules |= rows.make_room(module) && can_rebuild;
        }
        if !can_rebuild && let Some(rows) = &mut self.building {
            rows.make_room(module);
        }
    }

    /// Gives the view to a module.
    pub fn follow(&mut self, service: &str, definition: &ViewDefinition, module: Digest) {
        if self.newest().is_some_and(|rows| rows.digests().next_back() == Some(module)) {
            return;
        }
        let is_back = self.served.as_ref().is_some_and(|it| it.digests().next() == Some(module));
        if !is_back && self.building.as_mut().is_some_and(|it| it.pass_to(definition, module)) {
            return;
        }
        if self.served.as_mut().is_some_and(|it| it.pass_to(definition, module)) {
            self.retired.extend(self.building.take());
            return;
        }
        self.rebuild(service, definition, module);
    }

    /// Begins new rows, or continues retired ones that only this module has written.
    pub fn rebuild(&mut self, service: &str, definition: &ViewDefinition, module: Digest) {
        self.retired.extend(self.building.take());
        let is_own = |rows: &RowSet| rows.is_only_of(module) && rows.definition.covers(definition);
        if let Some(own) = self.retired.iter().position(is_own) {
            self.building = Some(self.retired.remove(own));
            return;
        }
        self.begin(service, definition, module);
    }

    /// Begins new rows, and continues none that exist.
    pub fn begin_again(&mut self, service: &str, definition: &ViewDefinition, module: Digest) {
        self.retired.extend(self.building.take());
        self.retired.iter_mut().for_each(|rows| rows.modules.clear());
        self.begin(service, definition, module);
    }

    fn begin(&mut self, service: &str, definition: &ViewDefinition, module: Digest) -> &mut RowSet {
        self.begun += 1;
        let mut group = versioned_group(service, definition.version);
        if self.all().any(|rows| rows.group == group) {
            group = format!("view:{service}#{}", self.begun);
        }
        let (definition, modules) = (definition.clone(), vec![module.0.to_vec()]);
        self.building.insert(RowSet {
            group,
            definition,
            modules,
            table_id: new_table_id(),
            ..RowSet::default()
        })
    }

    /// Decides on the tables of new rows, and of those of an earlier release. Served rows that are right, but lack a column
    /// or have outdated words or JSON, are copied into a new table.
    pub fn lay_out(
        &mut self,
        service: &str,
        (definition, layout): (&ViewDefinition, &ViewLayout),
        module: Digest,
    ) {
        for rows in self.served.iter_mut().chain(&mut self.building) {
            // From now on the names are mixed, and a rollback does not undo that.
            if rows.digests().next_back() == Some(module)
                && rows.layout.json_names != layout.json_names
            {
                rows.layout.json_names = 0;
            }
        }
        let is_outgrown =
            |it: &&RowSet| it.is_created && it.is_only_of(module) && !it.layout.covers(layout);
        if let Some(served) =
            self.served.as_ref().filter(is_outgrown).filter(|_| self.building.is_none())
        {
            let source = (served.group.clone(), served.has_skips);
            let copy = self.begin(service, definition, module);
            (copy.copy_of, copy.has_skips) = source;
        }
        for rows in self.served.iter_mut().chain(&mut self.building) {
            if rows.table_id == 0 {
                (rows.table_id, rows.copy_of) = (new_table_id(), rows.group.clone());
            }
            if rows.definition.journal.is_empty() {
                rows.definition.journal = definition.journal.clone();
            }
            if rows.layout.tables.is_empty() {
                rows.layout = layout.clone();
                if rows.digests().any(|other| other != module) {
                    rows.layout.json_names = 0;
                }
                rows.layout
                    .tables
                    .retain(|it| !it.is_appended || rows.definition.appended.contains(&it.field));
            }
        }
    }

    /// Retires rows whose table is lost. Served ones stay, unanswering, if nothing may replace them.
    pub fn forget(&mut self, is_lost: impl Fn(&RowSet) -> bool, may_rebuild: bool) {
        let building = self.building.take_if(|rows| is_lost(rows));
        let served =
            self.served.take_if(|rows| is_lost(rows) && (may_rebuild || self.building.is_some()));
        self.retired.extend(
            building.into_iter().chain(served).map(|rows| RowSet { modules: Vec::new(), ..rows }),
        );
    }

    /// The newest module computes the same rows as those before it.
    pub fn confirm(&mut self) {
        if let Some(rows) = self.building.as_mut().or(self.served.as_mut()) {
            rows.modules = rows.modules.pop().into_iter().collect();
            rows.lacks_modules = false;
        }
    }

    pub fn serve_new_rows(&mut self) {
        if let Some(new) = self.building.take() {
            self.retired.extend(self.served.replace(new));
        }
    }
}

fn decode(service: &str, stored: &Message) -> Result<ViewRecord, StoreError> {
    ViewRecord::decode(stored.data.clone()).map_err(|error| StoreError::Corrupt {
        reason: format!("the record of the view {service} cannot be read: {error}").into(),
    })
}

/// The record of each view that has ever been deployed, with its service.
pub async fn all(journal: &Journal) -> Result<Vec<(String, ViewRecord)>, StoreError> {
    let mut records = Vec::new();
    let mut after = AFTER_HOST_RECORDS.to_owned();
    loop {
        let page = journal.list_view(VIEW_RECORDS, Some(&after), LIST_PAGE_MAX).await?;
        let Some(last) = page.last() else { return Ok(records) };
        after.clone_from(&last.key);
        for change in page {
            if let Some(stored) = change.row.filter(|it| *it.type_name == *RECORD_TYPE) {
                records.push((change.key.clone(), decode(&change.key, &stored)?));
            }
        }
    }
}

/// Comes before the skip is stored.
pub async fn note_skip(journal: &Journal, service: &str, group: &str) -> Result<(), StoreError> {
    loop {
        let mut stored = StoredRecord::read(journal, service).await?;
        let ViewRecord { served, building, retired, .. } = &mut stored.record;
        for rows in served.iter_mut().chain(building).chain(retired) {
            rows.has_skips |= rows.group == group || rows.copy_of == group;
        }
        if stored.store(journal, service).await? {
            return Ok(());
        }
    }
}

/// A record, and what the store has of it.
pub struct StoredRecord {
    pub record: ViewRecord,
    stored: Option<Message>,
}

impl StoredRecord {
    pub async fn read(journal: &Journal, service: &str) -> Result<Self, StoreError> {
        let stored = journal.view_row(VIEW_RECORDS, service).await?;
        let record = stored.as_ref().map(|stored| decode(service, stored)).transpose()?;
        Ok(Self { record: record.unwrap_or_default(), stored })
    }

    pub fn is_new(&self) -> bool {
        self.stored.is_none()
    }

    /// Stores the changes. False if another node has changed the record since it was read.
    pub async fn store(&mut self, journal: &Journal, service: &str) -> Result<bool, StoreError> {
        let new = Message::new(RECORD_TYPE, self.record.encode_to_vec());
        let old = self.stored.as_ref();
        let is_stored =
            old == Some(&new) || journal.swap_view_row(VIEW_RECORDS, service, old, &new).await?;
        if is_stored {
            self.stored = Some(new);
        }
        Ok(is_stored)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn module(number: u8) -> Digest {
        Digest([number; 32])
    }

    fn version(version: u32) -> ViewDefinition {
        let mut definition = ViewDefinition::default();
        definition.version = version;
        definition
    }

    fn deploy(record: &mut ViewRecord, of_version: u32, number: u8) {
        record.follow("V", &version(of_version), module(number));
    }

    fn serving() -> ViewRecord {
        let mut record = ViewRecord::default();
        deploy(&mut record, 1, 1);
        assert_eq!(groups(&record), (None, Some("view:V@1")));
        record.serve_new_rows();
        record
    }

    fn groups(record: &ViewRecord) -> (Option<&str>, Option<&str>) {
        (record.served.as_ref().map(|it| &*it.group), record.building.as_ref().map(|it| &*it.group))
    }

    #[test]
    fn a_module_with_the_same_definition_continues_the_rows_until_it_is_found_to_differ() {
        let mut record = serving();
        deploy(&mut record, 1, 2);
        assert_eq!(groups(&record), (Some("view:V@1"), None));
        record.confirm();
        assert!(record.newest().unwrap().is_only_of(module(2)));
        deploy(&mut record, 1, 3);
        record.rebuild("V", &version(1), module(3));
        assert_eq!(groups(&record), (Some("view:V@1"), Some("view:V#2")));
        // After a rollback, what the other module has written is still in doubt.
        deploy(&mut record, 1, 2);
        assert_eq!(groups(&record), (Some("view:V@1"), None));
        assert!(record.newest().unwrap().digests().eq([module(2), module(3), module(2)]));
    }

    #[test]
    fn served_rows_outlast_any_number_of_deploys_during_a_comparison() {
        let mut record = serving();
        for number in 2..=9 {
            record.make_room(module(number), true);
            deploy(&mut record, 1, number);
        }
        assert_eq!(groups(&record), (Some("view:V@1"), None));
        assert!(record.newest().unwrap().digests().eq([1, 7, 8, 9].map(module)));
    }

    #[test]
    fn rows_that_were_written_with_other_names_are_copied_also_after_a_rollback() {
        let mut record = serving();
        let lay_out = |record: &mut ViewRecord, number: u8| {
            let tables = vec![Default::default()];
            let layout = ViewLayout { tables, json_names: number.into(), ..ViewLayout::default() };
            deploy(record, 1, number);
            record.lay_out("V", (&version(1), &layout), module(number));
            record.served.as_ref().unwrap().layout.json_names
        };
        assert_eq!([1, 2, 1].map(|number| lay_out(&mut record, number)), [1, 0, 0]);
        record.served.as_mut().unwrap().is_created = true;
        record.confirm();
        lay_out(&mut record, 1);
        let copy = record.building.unwrap();
        assert_eq!((&*copy.copy_of, copy.layout.json_names), ("view:V@1", 1));
    }

    #[test]
    fn retired_rows_come_back_only_for_their_own_module() {
        let mut record = serving();
        deploy(&mut record, 2, 2);
        record.serve_new_rows();
        deploy(&mut record, 1, 1);
        assert_eq!(groups(&record), (Some("view:V@2"), Some("view:V@1")));
        record.serve_new_rows();
        deploy(&mut record, 2, 3);
        assert_eq!(groups(&record), (Some("view:V@1"), Some("view:V#3")));
        assert_eq!(service_of("view:a.V#3"), Some("a.V"));
    }
}
