//! Makes the record of a view whose rows were stored without one.

use crate::consumer::record::{RowSet, ViewRecord, service_of, versioned_group};
use crate::registry::view_definition::ViewDefinition;
use stead_common::{Digest, limits};
use stead_journal::{Journal, StoreError};

/// The rows that a node without records would serve and build, among these groups. The rows of the live version are taken
/// to be those of the live module.
pub async fn adopt(
    journal: &Journal,
    groups: &[String],
    service: &str,
    live: Option<(&ViewDefinition, Digest)>,
) -> Result<ViewRecord, StoreError> {
    let mut groups: Vec<_> = groups.iter().filter(|it| service_of(it) == Some(service)).collect();
    groups.sort_by_key(|group| group.rsplit('@').next().and_then(|it| it.parse::<u32>().ok()));
    let mut record = ViewRecord::default();
    for group in groups {
        let mut rows = RowSet { group: group.clone(), ..RowSet::default() };
        let sample = journal.list_view(group, None, limits::LIST_PAGE_DEFAULT).await?;
        let indexes = sample.into_iter().filter_map(|change| change.row).map(|row| row.index);
        let indexes: Vec<Vec<String>> =
            indexes.map(|index| index.into_iter().map(|(name, _)| name).collect()).collect();
        let own = live.filter(|(it, _)| *group == versioned_group(service, it.version));
        match own {
            Some((definition, module)) => {
                (rows.definition, rows.modules) = (definition.clone(), vec![module.0.to_vec()]);
            }
            None => rows.definition.indexes = indexes.first().cloned().unwrap_or_default(),
        }
        // An index may have been added without a rebuild.
        rows.definition.indexes.retain(|name| indexes.iter().all(|row| row.contains(name)));
        match own {
            Some(_) => record.building = Some(rows),
            None => record.retired.extend(record.served.replace(rows)),
        }
    }
    if record.served.is_none() {
        record.serve_new_rows();
    }
    if let Some((definition, module)) = live
        && record.newest().is_some_and(|rows| !rows.definition.covers(definition))
    {
        record.rebuild(service, definition, module);
    }
    Ok(record)
}
