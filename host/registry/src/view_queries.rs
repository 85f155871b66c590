//! Checks the queries of a module's views, which may read each other's tables, and derives from them what each view stores.

use std::sync::Arc;

use prost_reflect::DescriptorPool;
use tokio::sync::Semaphore;

use crate::Service;
use crate::limits::{QUERY_READERS_OF_METHOD, VIEW_TABLE_INDEXES_MAX};
use crate::view::{DeclaredQuery, ViewMethod, ViewSchema};
use stead_query::{ListShape, QueryMethod, SelectQuery, TableIndex, ViewLayout, declared_query};

/// Returns the faults, as sentences for the author of the module.
pub fn link(views: &mut [&mut ViewSchema], pool: &DescriptorPool) -> Vec<String> {
    let mut faults = Vec::new();
    let tables: Vec<_> = views.iter().map(|view| view.tables.clone()).collect();
    let definitions: Vec<_> = views.iter().map(|view| view.definition.clone()).collect();
    let definition = |service: &Arc<str>| {
        Some(definitions[tables.iter().position(|it| it.service == *service)?].clone())
    };
    let mut queries: Vec<SelectQuery> = Vec::new();
    for view in views.iter_mut() {
        let Some(service) = pool.get_service_by_name(&view.tables.service) else { continue };
        for method in service.methods().filter(|method| !method.is_client_streaming()) {
            let Some(text) = declared_query(&method) else { continue };
            match QueryMethod::declared(&method, &text, &tables) {
                Ok(query) => {
                    queries.push(query.query().clone());
                    let definitions = query.query().services().filter_map(definition).collect();
                    let readers = Arc::new(Semaphore::new(QUERY_READERS_OF_METHOD));
                    view.methods.insert(
                        method.name().into(),
                        ViewMethod::Query(DeclaredQuery { query, definitions, readers }),
                    );
                }
                Err(fault) => {
                    faults.push(format!("{}: in its (stead.query), {fault}", method.full_name()))
                }
            }
        }
    }
    for view in views {
        let service = &*view.tables.service;
        view.layout = ViewLayout::of(&view.tables, queries.iter());
        let ordered = view.indexes.iter().map(|it| ListShape {
            order: vec![(it.field.number(), false)],
            ..ListShape::default()
        });
        let lists: Vec<SelectQuery> =
            ordered.filter_map(|shape| shape.query(&view.tables).ok()).collect();
        view.table_indexes = TableIndex::distinct(
            queries.iter().chain(&lists).flat_map(|it| it.indexes(service)).collect(),
        );
        if view.table_indexes.len() > VIEW_TABLE_INDEXES_MAX {
            faults.push(format!(
                "{service}: the queries need {} indexes of its tables; the limit is {VIEW_TABLE_INDEXES_MAX}",
                view.table_indexes.len()
            ));
        }
    }
    faults
}

/// What a deploy says about the queries of a view whose time grows with a table.
pub fn scans(view: &ViewSchema) -> impl Iterator<Item = String> {
    view.methods.iter().filter_map(|(name, method)| {
        let ViewMethod::Query(declared) = method else { return None };
        Some(format!(
            "{}.{name} gets slower as its view grows: {}",
            view.tables.service,
            declared.query.query().scan()?
        ))
    })
}

/// What a deploy says about the live queries of a view that the writes of other callers wake.
pub fn unkeyed(view: &ViewSchema) -> impl Iterator<Item = String> {
    view.methods.iter().filter_map(|(name, method)| {
        let ViewMethod::Query(DeclaredQuery { query, .. }) = method else { return None };
        if !query.is_live() {
            return None;
        }
        let tables = Vec::from_iter(query.query().unkeyed_tables()).join(" or ");
        (!tables.is_empty()).then(|| {
            format!(
                "{}.{name} may run again after any change of {tables}, because no column there must equal a parameter \
                 or a claim",
                view.tables.service
            )
        })
    })
}

/// The warnings of a deploy about SQL that PostgreSQL would refuse, or read in another way.
pub fn doubts(view: &ViewSchema) -> Vec<String> {
    let service = &view.tables.service;
    let mut warnings = Vec::new();
    for (name, method) in &view.methods {
        for doubt in method.query().into_iter().flat_map(QueryMethod::doubts) {
            warnings.push(format!("{service}.{name}: in its (stead.query), {doubt}"));
        }
    }
    warnings
}

/// The claims that limit what a method returns.
pub fn claims<'s>(service: &'s Service, method: &str) -> Vec<&'s str> {
    let method = service.view().and_then(|view| view.methods.get(method));
    method.and_then(ViewMethod::query).into_iter().flat_map(QueryMethod::claims).collect()
}

/// The note of a deploy about a view that must be rebuilt or copied into a new table.
pub fn new_table(old: &ViewSchema, new: &ViewSchema) -> Option<String> {
    let service = &new.tables.service;
    if !old.definition.covers(&new.definition) {
        return Some(format!(
            "{service} is rebuilt from its events; its old rows are served meanwhile"
        ));
    }
    let lacks = "requests that need its new columns or words wait until it is filled";
    (!old.layout.covers(&new.layout)).then(|| format!("{service} gets a new table; {lacks}"))
}
