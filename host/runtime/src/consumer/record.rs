//! Which rows a view has, and what they belong to. All nodes read this record from the store, and any of them may replace
//! it, if no other was faster.
//!
//! Rows are stored under the name of their group. That is `view:SERVICE@VERSION` unless other rows have the name, because
//! nodes without records know only that one. The other names are `view:SERVICE#NUMBER`, which such nodes leave alone.

use prost::Message as _;

use crate::registry::view_definition::ViewDefinition;
use stead_common::limits::VIEW_MODULES_MAX;
use stead_common::{Digest, Message};
use stead_journal::{Journal, StoreError, VIEW_RECORDS};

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
}

/// The name that rows get if it is free.
pub fn versioned_group(service: &str, version: u32) -> String {
    format!("view:{service}@{version}")
}

/// The service of a view's group.
pub fn service_of(group: &str) -> Option<&str> {
    Some(group.strip_prefix("view:")?.rsplit_once(['@', '#'])?.0)
}

/// Whether only nodes that keep records write the group.
pub fn is_numbered(group: &str) -> bool {
    group.starts_with("view:") && group.contains('#')
}

impl RowSet {
    pub fn digests(&self) -> impl DoubleEndedIterator<Item = Digest> {
        self.modules.iter().filter_map(|module| Some(Digest(module[..].try_into().ok()?)))
    }

    pub fn is_only_of(&self, module: Digest) -> bool {
        self.digests().eq([module])
    }

    /// Lets a module continue the rows, if its definition allows that.
    fn pass_to(&mut self, definition: &ViewDefinition, module: Digest) -> bool {
        let others = self.digests().filter(|other| *other != module).count();
        if self.modules.is_empty()
            || others >= VIEW_MODULES_MAX
            || !self.definition.covers(definition)
        {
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

    pub fn all(&self) -> impl Iterator<Item = &RowSet> {
        self.served.iter().chain(&self.building).chain(&self.retired)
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
        self.begun += 1;
        let mut group = versioned_group(service, definition.version);
        if self.all().any(|rows| rows.group == group) {
            group = format!("view:{service}#{}", self.begun);
        }
        let modules = vec![module.0.to_vec()];
        self.building = Some(RowSet { group, definition: definition.clone(), modules });
    }

    /// The newest module computes the same rows as those before it.
    pub fn confirm(&mut self) {
        if let Some(rows) = self.building.as_mut().or(self.served.as_mut()) {
            rows.modules = rows.modules.pop().into_iter().collect();
        }
    }

    pub fn serve_new_rows(&mut self) {
        if let Some(new) = self.building.take() {
            self.retired.extend(self.served.replace(new));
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
        let stored = journal.view_row(VIEW_RECORDS, service).await?.map(|row| row.message);
        let record = stored.as_ref().map(|stored| ViewRecord::decode(stored.data.clone()));
        let record = record.transpose().map_err(|error| StoreError::Corrupt {
            reason: format!("the record of the view {service} cannot be read: {error}").into(),
        })?;
        Ok(Self { record: record.unwrap_or_default(), stored })
    }

    pub fn is_new(&self) -> bool {
        self.stored.is_none()
    }

    /// Stores the changes. False if another node has changed the record since it was read.
    pub async fn store(&mut self, journal: &Journal, service: &str) -> Result<bool, StoreError> {
        let new = Message::new("stead.ViewRecord", self.record.encode_to_vec());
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
