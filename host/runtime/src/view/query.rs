//! Answers the methods of views, and the queries of operators, from the query database.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::limits;
use crate::reader::stores::GroupStores;
use crate::request::Request;
use crate::view::freshness::Freshness;
use crate::view::notice_check::NoticeChecks;
use crate::view::served::{ServedViews, WantedView};
use stead_common::{EntityId, Status, clock};
use stead_journal::Journal;
use stead_query::{
    AdHocPage, AdHocQuery, PageRead, QueryMethod, SelectQuery, TableIndex, ViewLayout,
};
use stead_registry::{Live, Method, Service, ViewMethod, ViewSchema};
use stead_tables::{QueryDatabase, ReadKind, ViewTable};

/// The rows of all views. Cheap to clone.
#[derive(Clone)]
pub struct Views {
    pub(crate) stores: GroupStores,
    pub(crate) served: Arc<ServedViews>,
    pub(super) live_reads: Arc<Semaphore>,
    pub(super) freshness: Freshness,
    pub(super) notice_checks: NoticeChecks,
    learned: Arc<LearnedIndexes>,
}

/// The indexes that this node has asked for since it started, by their table.
struct LearnedIndexes {
    asked: Mutex<HashSet<(u64, TableIndex)>>,
    building: Arc<Semaphore>,
}

/// A call of a view's method, with the tables that answer it.
pub(super) struct ViewCall<'r> {
    request: &'r Request,
    view: &'r ViewSchema,
    method: &'r ViewMethod,
    pub tables: Vec<Arc<ViewTable>>,
    /// None for a get method.
    pub read: Option<PageRead>,
}

/// One page of an operator's query.
pub struct AdHocAnswer {
    /// The name and the type of each.
    pub columns: Vec<(String, &'static str)>,
    pub page: AdHocPage,
    /// On the first page: the writes that the views lack.
    pub warnings: Vec<String>,
}

impl Views {
    /// Nothing is served yet.
    pub fn new(journal: Journal, database: QueryDatabase) -> Self {
        let stores = GroupStores { journal, database };
        let learned =
            LearnedIndexes { asked: Mutex::default(), building: Arc::new(Semaphore::new(1)) };
        Self {
            freshness: Freshness::new(stores.clone()),
            stores,
            served: Arc::default(),
            notice_checks: NoticeChecks::default(),
            live_reads: Arc::new(Semaphore::new(limits::QUERY_READERS_OF_LIVE)),
            learned: Arc::new(learned),
        }
    }

    pub fn stores(&self) -> &GroupStores {
        &self.stores
    }

    /// Calls a method of a view. Events that were acknowledged a moment ago may not be in its rows
    /// yet, unless the request has their write tokens or the method is fresh.
    pub async fn call(&self, request: &Request) -> Result<Bytes, Status> {
        let answer = async {
            let mut call = match Self::may_wait(request) {
                true => Box::pin(self.caught_up(request)).await?.0,
                false => self.prepare(request).await?,
            };
            self.answer(&mut call).await
        };
        let late =
            || Status::deadline_exceeded("the deadline passed before the query had its answer");
        tokio::time::timeout_at(request.deadline, answer).await.unwrap_or_else(|_| Err(late()))
    }

    /// Returns once the rows have the writes that the request must see, and whether there may be any.
    pub async fn wait_for_writes(&self, request: &Request) -> Result<bool, Status> {
        Ok(Self::may_wait(request) && self.caught_up(request).await?.1)
    }

    fn may_wait(request: &Request) -> bool {
        is_fresh(request) || request.writes.as_ref().is_some_and(|writes| !writes.is_empty())
    }

    async fn caught_up<'r>(&self, request: &'r Request) -> Result<(ViewCall<'r>, bool), Status> {
        loop {
            let call = self.prepare(request).await?;
            let has_writes = tokio::select! {
                biased;
                waited = self.freshness.wait(request, &call.tables, is_fresh(request)) => waited?,
                // Nothing moves a table on once another has taken its place.
                () = self.served.replaced(&call.tables) => continue,
            };
            return Ok((call, has_writes));
        }
    }

    /// Whether the answers of a method depend on the caller's claims. If not, live callers with different tokens share them.
    pub fn uses_claims(service: &Service, method: &Method) -> bool {
        let method = service.view().and_then(|view| view.methods.get(&method.name));
        method.and_then(ViewMethod::query).is_some_and(QueryMethod::uses_claims)
    }

    /// One page of a query over all live views. With `is_fresh`, it fails if they lack writes that are still to come.
    pub async fn ad_hoc(
        &self,
        live: &Live,
        text: String,
        (page_size, page_token): (u32, String),
        is_fresh: bool,
    ) -> Result<AdHocAnswer, Status> {
        let is_first = page_token.is_empty();
        let views = || live.services.values().filter_map(|it| Some((it, it.view()?)));
        let tables: Vec<_> = views().map(|(_, view)| view.tables.clone()).collect();
        let read = tokio::task::spawn_blocking(move || {
            AdHocQuery::new(&text, &tables, page_size, &page_token)
        });
        let mut query = read.await.map_err(|error| Status::internal(error.to_string()))??;
        let mut wanted: Vec<WantedView> = Vec::new();
        for name in query.read.query().services() {
            let Some((service, view)) = views().find(|(it, _)| it.name.as_str() == &**name) else {
                continue;
            };
            if !query.read.query().can_read(name, &view.layout) {
                return Err(Status::invalid_argument(
                    "only the columns that a method's query searches with `matches` have their words stored",
                ));
            }
            wanted.push((name, service.module.digest, &view.definition));
        }
        let tables = self.served.tables(&wanted, Some(&query.read)).await?;
        if is_first && is_fresh {
            self.require_complete(&tables).await?;
        }
        query.read.adapt_to(&layouts(&tables));
        let rows = self.stores.database.query(ReadKind::AdHoc, &query.read, &ids(&tables)).await?;
        let page = query.page(rows)?;
        let warnings = if is_first { self.lacks(&tables).await? } else { Vec::new() };
        Ok(AdHocAnswer { columns: query.columns, page, warnings })
    }

    pub(super) async fn prepare<'r>(&self, request: &'r Request) -> Result<ViewCall<'r>, Status> {
        let Request { service, method, .. } = request;
        let Some(view) = service.view() else {
            return Err(Status::internal(format!("{} is no view", service.name)));
        };
        let Some(method) = view.methods.get(&method.name) else {
            return Err(Status::unimplemented(format!("{} is no method of the view", method.path)));
        };
        let module = service.module.digest;
        let Request { payload, metadata, .. } = request;
        let mut wanted: Vec<WantedView> = vec![(service.name.as_str(), module, &*view.definition)];
        let mut read = match method {
            ViewMethod::Get => None,
            ViewMethod::List(list) => {
                let (request, query) = list.read(view, payload)?;
                Some(list.query.read(request, metadata, Some(query))?)
            }
            ViewMethod::Query(declared) => {
                let views = declared.query.query().services().zip(&declared.definitions);
                wanted = views.map(|(name, it)| (&**name, module, &**it)).collect();
                Some(declared.query.read(declared.query.decode(payload)?, metadata, None)?)
            }
        };
        let tables = self.served.tables(&wanted, read.as_ref()).await?;
        if let Some(read) = &mut read {
            read.adapt_to(&layouts(&tables));
        }
        Ok(ViewCall { request, view, method, tables, read })
    }

    /// Answers from the rows as they are.
    pub(super) async fn answer(&self, call: &mut ViewCall<'_>) -> Result<Bytes, Status> {
        if let Some(read) = &mut call.read {
            read.set_time(clock::unix_ms());
        }
        match (call.method, &call.read) {
            (ViewMethod::Get, _) | (_, None) => self.get(call).await,
            (ViewMethod::List(list), Some(read)) => {
                let (answer, took) = self.run(&list.query, &list.readers, read, call).await?;
                if took > limits::VIEW_LIST_SLOW_AFTER {
                    self.learn(call, read.query());
                }
                Ok(answer)
            }
            (ViewMethod::Query(declared), Some(read)) => {
                Ok(self.run(&declared.query, &declared.readers, read, call).await?.0)
            }
        }
    }

    async fn get(&self, call: &ViewCall<'_>) -> Result<Bytes, Status> {
        let (Some(key), Some(table)) = (call.key().transpose()?, call.tables.first()) else {
            return Err(Status::internal(format!("{} has no key", call.request.method.path)));
        };
        let (mut rows, _) =
            self.stores.database.rows(ReadKind::Query, table, &[key.as_str()]).await?;
        let row = rows.remove(key.as_str());
        Ok(row.ok_or_else(|| Status::not_found(format!("the view has no row {key:?}")))?.message)
    }

    /// Returns also how long the database has taken. `readers` keep one slow method from taking all connections.
    async fn run(
        &self,
        method: &QueryMethod,
        readers: &Semaphore,
        read: &PageRead,
        call: &ViewCall<'_>,
    ) -> Result<(Bytes, Duration), Status> {
        let _turn = readers.acquire().await;
        let began = clock::now();
        let rows = self.stores.database.query(ReadKind::Query, read, &ids(&call.tables)).await?;
        let took = began.elapsed();
        Ok((method.answer(read, rows)?, took))
    }

    /// Callers choose the filters and the order of a list, and there are too many combinations to build an index for each.
    fn learn(&self, call: &ViewCall<'_>, query: &SelectQuery) {
        let index = query.indexes(call.request.service.name.as_str()).into_iter().next();
        let index =
            index.filter(|index| !call.view.table_indexes.iter().any(|it| it.covers(index)));
        let (Some(index), Some(table)) = (index, call.tables.first().cloned()) else { return };
        let Ok(turn) = self.learned.building.clone().try_acquire_owned() else { return };
        {
            let mut asked = self.learned.asked.lock();
            let count = asked.iter().filter(|(id, _)| *id == table.id).count();
            if count > limits::VIEW_LEARNED_INDEXES_MAX || !asked.insert((table.id, index.clone()))
            {
                return;
            }
        }
        let (database, learned) = (self.stores.database.clone(), self.learned.clone());
        stead_common::spawn(async move {
            let group = &table.group;
            match database.learn_index(&table, &index).await {
                Ok(true) => {
                    tracing::info!(group, "a view has an index for the order of a slow list")
                }
                Ok(false) => tracing::warn!(
                    group,
                    "a list is slow, and its view has no room for another index; declare its query"
                ),
                Err(error) => {
                    tracing::warn!(group, %error, "cannot build an index for a slow list yet");
                    tokio::time::sleep(limits::VIEW_LOOK_EVERY).await;
                    learned.asked.lock().remove(&(table.id, index));
                }
            }
            drop(turn);
        });
    }
}

impl ViewCall<'_> {
    /// None unless it is a get method.
    pub fn key(&self) -> Option<Result<EntityId, Status>> {
        let key =
            self.request.method.key.as_ref().filter(|_| matches!(self.method, ViewMethod::Get))?;
        Some(
            key.read(&self.request.payload)
                .map_err(|error| Status::invalid_argument(error.to_string())),
        )
    }

    pub fn uses_clock(&self) -> bool {
        self.method.query().is_some_and(QueryMethod::uses_clock)
    }
}

fn is_fresh(request: &Request) -> bool {
    request.service.view().is_some_and(|view| view.fresh.contains(&request.method.name))
}

fn layouts(tables: &[Arc<ViewTable>]) -> Vec<&ViewLayout> {
    tables.iter().map(|table| &table.layout).collect()
}

fn ids(tables: &[Arc<ViewTable>]) -> Vec<u64> {
    tables.iter().map(|table| table.id).collect()
}
