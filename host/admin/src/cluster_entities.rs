//! Makes one list of entities from the pages of all nodes.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashSet};

use prost_types::Timestamp;
use stead_proto::admin::v1 as api;
use stead_proto::admin::v1::list_entities_request::Temperature;

use crate::{Admin, page};
use stead_common::{Address, Status};

impl Admin {
    /// An entity is hot if it is in the memory of any node.
    pub(crate) async fn list_entities_of_all(
        &self,
        request: api::ListEntitiesRequest,
    ) -> Result<api::ListEntitiesResponse, Status> {
        self.check_entity_type(&request.entity_type).await?;
        if self.membership.is_none() || request.temperature() == Temperature::Deleted {
            return self.list_entities(request).await;
        }
        let limit = page::size(request.page_size)?;
        let (own, answers) = tokio::join!(
            self.list_entities(request.clone()),
            self.answers_of_others("ListEntities", &request)
        );
        let (own, mut pages, mut silent_nodes) = (own?, Vec::new(), Vec::new());
        for (node, answer) in answers {
            match answer {
                Ok(page) => pages.push(page),
                Err(status) => {
                    tracing::warn!(?node, %status, "a node did not list its entities in memory");
                    silent_nodes.push(node.to_string());
                }
            }
        }
        let page = if request.temperature() == Temperature::Cold {
            cold_on_all(own, &pages)?
        } else {
            pages.push(own);
            merged(pages, limit)
        };
        Ok(api::ListEntitiesResponse { silent_nodes, ..page })
    }
}

/// Each node leaves out what it has in memory itself. The page ends where the first of them has stopped reading.
fn cold_on_all(
    mut own: api::ListEntitiesResponse,
    others: &[api::ListEntitiesResponse],
) -> Result<api::ListEntitiesResponse, Status> {
    let mut end = page::parse_token(&own.next_page_token)?;
    for other in others {
        end = end.into_iter().chain(page::parse_token(&other.next_page_token)?).min();
        let cold: HashSet<_> = other.entities.iter().map(|row| (&row.journal, &row.id)).collect();
        own.entities.retain(|row| cold.contains(&(&row.journal, &row.id)));
    }
    own.next_page_token = end.as_ref().map(page::token).unwrap_or_default();
    Ok(own)
}

/// Merges the pages of several nodes. If one of them has more pages, later addresses of that node are unknown,
/// so the merged page ends where the shortest such page does.
fn merged(pages: Vec<api::ListEntitiesResponse>, limit: usize) -> api::ListEntitiesResponse {
    let key = |row: &api::EntitySummary| (row.journal.clone(), row.id.clone());
    let unfinished = pages.iter().filter(|page| !page.next_page_token.is_empty());
    let known_to = unfinished.filter_map(|page| page.entities.last().map(key)).min();
    let mut rows: BTreeMap<(String, String), api::EntitySummary> = BTreeMap::new();
    for row in pages.into_iter().flat_map(|page| page.entities) {
        let at = key(&row);
        if known_to.as_ref().is_some_and(|known_to| at > *known_to) {
            continue;
        }
        match rows.entry(at) {
            Entry::Vacant(new) => _ = new.insert(row),
            Entry::Occupied(mut known) => {
                let known = known.get_mut();
                let crash_time = newest(known.crash_time, row.crash_time);
                if row.hot && !known.hot {
                    *known = row;
                }
                known.crash_time = crash_time;
            }
        }
    }
    let more = known_to.is_some() || rows.len() > limit;
    let entities: Vec<_> = rows.into_values().take(limit).collect();
    let last = entities.last().filter(|_| more);
    let next_page_token =
        last.map(|row| page::token(&Address::new(row.journal.as_str(), row.id.as_str())));
    let next_page_token = next_page_token.unwrap_or_default();
    api::ListEntitiesResponse { next_page_token, entities, ..Default::default() }
}

fn newest(a: Option<Timestamp>, b: Option<Timestamp>) -> Option<Timestamp> {
    a.into_iter().chain(b).max_by_key(|time| (time.seconds, time.nanos))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(ids: &[(&str, bool)], more: bool) -> api::ListEntitiesResponse {
        let row = |(id, hot): &(&str, bool)| api::EntitySummary {
            journal: "carts".into(),
            id: (*id).into(),
            hot: *hot,
            ..Default::default()
        };
        api::ListEntitiesResponse {
            entities: ids.iter().map(row).collect(),
            next_page_token: if more { "more".into() } else { String::new() },
            ..Default::default()
        }
    }

    #[test]
    fn pages_of_nodes_are_merged_as_far_as_all_of_them_reach() {
        let pages = || {
            vec![
                page(&[("a", false), ("b", true), ("c", false)], true),
                page(&[("a", true), ("b", false), ("c", false), ("d", true)], false),
            ]
        };
        let all = merged(pages(), 10);
        let rows: Vec<_> = all.entities.iter().map(|row| (&*row.id, row.hot)).collect();
        assert_eq!(rows, [("a", true), ("b", true), ("c", false)]);
        assert!(!all.next_page_token.is_empty());
        let first = merged(pages(), 2);
        assert_eq!(first.entities.len(), 2);
        let next = page::parse_token(&first.next_page_token).unwrap();
        assert_eq!(next, Some(Address::new("carts", "b")));
        assert!(merged(vec![page(&[("a", true)], false)], 2).next_page_token.is_empty());
    }

    #[test]
    fn an_entity_is_cold_if_all_nodes_that_have_read_so_far_say_so() {
        let ending_at = |id: &str, ids: &[(&str, bool)]| api::ListEntitiesResponse {
            next_page_token: page::token(&Address::new("carts", id)),
            ..page(ids, false)
        };
        let own = page(&[("a", false), ("b", false), ("c", false), ("f", false)], false);
        let others = vec![
            ending_at("f", &[("b", false), ("c", false), ("f", false)]),
            ending_at("e", &[("a", false), ("c", false), ("d", false)]),
        ];
        assert_eq!(cold_on_all(own.clone(), &others).unwrap(), ending_at("e", &[("c", false)]));
        assert_eq!(cold_on_all(own.clone(), &[]).unwrap(), own);
    }
}
