//! Answers the get and list methods of views from the store.

use std::collections::HashMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::{BufMut, Bytes, BytesMut};
use parking_lot::Mutex;
use prost::Message as _;
use prost::encoding::{WireType, encode_key, encode_varint};
use tokio::sync::watch;

use crate::consumer::freshness::Freshness;
use crate::consumer::record::{RowSet, ViewRecord};
use crate::registry::view_definition::ViewDefinition;
use crate::registry::{ListMethod, ListRequest, Method, Service, ViewMethod, ViewSchema};
use crate::request::Request;
use stead_common::{JournalName, Status, limits};
use stead_journal::{Journal, StoreError, ViewQuery, ViewRange};

/// The rows of all views. Cheap to clone.
#[derive(Clone)]
pub struct Views {
    pub(super) journal: Journal,
    freshness: Freshness,
    /// By service.
    serving: Arc<watch::Sender<HashMap<String, ServedView>>>,
    /// Why rows that are being built are not served yet, by their group.
    pub(super) waiting_reasons: Arc<Mutex<HashMap<String, String>>>,
}

/// The rows that answer the queries of a view.
#[derive(Clone, PartialEq)]
pub(super) struct ServedView {
    /// None until the first rows are complete.
    rows: Option<RowSet>,
}

impl ServedView {
    pub(super) fn of(record: &ViewRecord) -> Self {
        Self { rows: record.served.clone() }
    }

    /// The name of the rows, unless they would answer wrongly for this code, or lack one of its indexes.
    fn name_for(&self, service: &Service, indexes: &[&str]) -> Option<Arc<str>> {
        let (rows, view) = self.rows.as_ref().zip(service.view.as_ref())?;
        let is_readable = rows.digests().next_back() == Some(service.module.digest)
            || rows.definition.can_be_read_as(&ViewDefinition::of(view));
        let has = |index: &&str| rows.definition.indexes.iter().any(|it| it == index);
        (is_readable && indexes.iter().all(has)).then(|| rows.group.as_str().into())
    }
}

/// Where the page before ended, as callers see it.
#[derive(Clone, PartialEq, prost::Message)]
struct ListToken {
    /// Hash of the request without its page, since a token is only valid for the same request.
    #[prost(uint64, tag = "1")]
    request: u64,
    #[prost(bytes = "vec", repeated, tag = "2")]
    values: Vec<Vec<u8>>,
    #[prost(string, tag = "3")]
    key: String,
}

impl Views {
    /// Nothing is served yet.
    pub fn new(journal: Journal) -> Self {
        let freshness = Freshness::new(journal.clone());
        Self { journal, freshness, serving: Arc::default(), waiting_reasons: Arc::default() }
    }

    pub(super) fn serve(&self, service: &str, served: ServedView) {
        self.serving
            .send_if_modified(|all| all.insert(service.into(), served.clone()) != Some(served));
    }

    pub(super) fn retain(&self, is_live: impl Fn(&str) -> bool) {
        self.serving.send_if_modified(|all| all.extract_if(|name, _| !is_live(name)).count() > 0);
    }

    pub(super) fn is_serving(&self, group: &str) -> bool {
        self.serving.borrow().values().flat_map(|view| &view.rows).any(|rows| rows.group == group)
    }

    pub(super) fn watch_serving(&self) -> watch::Receiver<HashMap<String, ServedView>> {
        self.serving.subscribe()
    }

    /// Calls a method of a view. Events that were acknowledged a moment ago may not be in its rows
    /// yet, unless the request has their write tokens.
    pub async fn call(&self, request: &Request) -> Result<Bytes, Status> {
        loop {
            let groups = self.groups_of(request).await?;
            let has_writes = self.freshness.wait(request, &groups).await?;
            let answer = self.answer(request).await;
            // Rebuilt rows that have replaced these meanwhile may be a moment behind them.
            if !has_writes || self.groups_of(request).await? == groups {
                return answer;
            }
        }
    }

    /// Returns once the rows have the writes that the request knows of, and whether there are any.
    pub async fn wait_for_writes(&self, request: &Request) -> Result<bool, Status> {
        self.freshness.wait(request, &self.groups_of(request).await?).await
    }

    /// The groups whose rows answer a request, each with the journal that it reads.
    async fn groups_of(&self, request: &Request) -> Result<Vec<(Arc<str>, JournalName)>, Status> {
        let Some(view) = &request.service.view else { return Ok(Vec::new()) };
        Ok(vec![(self.rows_of(&request.service, &[]).await?, view.journal.clone())])
    }

    /// Answers from the rows as they are.
    pub(super) async fn answer(&self, request: &Request) -> Result<Bytes, Status> {
        let Request { service, method, payload, .. } = request;
        let Some(view) = &service.view else {
            return Err(Status::internal(format!("{} is no view", service.name)));
        };
        match view.methods.get(&method.name) {
            Some(ViewMethod::Get) => {
                self.get(&self.rows_of(service, &[]).await?, method, payload).await
            }
            Some(ViewMethod::List(list)) => self.list(service, view, list, payload).await,
            None => Err(Status::unimplemented(format!("{} is no method of the view", method.path))),
        }
    }

    /// The name of the rows that are served. Waits for rows with these indexes, which a deploy may have just begun.
    pub(super) async fn rows_of(
        &self,
        service: &Service,
        indexes: &[&str],
    ) -> Result<Arc<str>, Status> {
        let name = service.name.as_str();
        let mut serving = self.serving.subscribe();
        let mut rows = None;
        let known = serving.wait_for(|serving| {
            rows = serving.get(name).and_then(|view| view.name_for(service, indexes));
            rows.is_some()
        });
        _ = tokio::time::timeout(limits::VIEW_SERVED_WITHIN, known).await.is_ok();
        rows.ok_or_else(|| {
            Status::unavailable(format!(
                "the view {name} is not served yet, because the rows for this query are being built; a retry \
                 is safe, and `stead consumers list` shows the progress"
            ))
        })
    }

    async fn get(&self, rows: &str, method: &Method, payload: &[u8]) -> Result<Bytes, Status> {
        let Some(key) = &method.key else {
            return Err(Status::internal(format!("{} has no key", method.path)));
        };
        let key = key.read(payload).map_err(|error| Status::invalid_argument(error.to_string()))?;
        let row = self.journal.view_row(rows, key.as_str()).await.map_err(from_store)?;
        let row = row.ok_or_else(|| Status::not_found(format!("the view has no row {key:?}")))?;
        Ok(row.message.data)
    }

    async fn list(
        &self,
        service: &Service,
        view: &ViewSchema,
        list: &ListMethod,
        payload: &[u8],
    ) -> Result<Bytes, Status> {
        let request = list.read(view, payload).map_err(Status::invalid_argument)?;
        let size = page_size(request.page_size)?;
        let (order, filters) = (request.order.iter(), request.filters.iter());
        let used = order.map(|order| order.0).chain(filters.map(|filter| filter.0));
        let used: Vec<&str> = used.map(|index| &*view.indexes[index].name).collect();
        let rows = &*self.rows_of(service, &used).await?;
        let hash = hash(rows, &request);
        let mut plan = ListPlan::of(view, &request);
        if !request.page_token.is_empty() {
            plan.query.after = Some(read_token(&request.page_token, hash)?);
        }
        let mut page = ListResponse { list, answer: BytesMut::new(), rows: 0 };
        // Rows that the filters leave out are read too; after too many reads the page stays short.
        for _ in 0..limits::VIEW_READS_MAX {
            plan.query.limit = match plan.residual.is_empty() {
                true => size - page.rows + 1,
                false => limits::VIEW_ROWS_READ,
            };
            let rows = self.journal.view_rows(rows, &plan.query).await.map_err(from_store)?;
            let bytes: usize = rows.iter().map(|row| row.message.size()).sum();
            let is_last = rows.len() < plan.query.limit && bytes < limits::ROWS_READ_BYTES_MAX;
            for row in rows {
                let data = &row.message.data;
                if plan.matches(view, data)? && !page.add(data, size) {
                    return Ok(page.finish(plan.query.after.map(|at| token(hash, at))));
                }
                plan.query.after = Some((row.values, row.key));
            }
            if is_last {
                return Ok(page.finish(None));
            }
        }
        Ok(page.finish(plan.query.after.map(|at| token(hash, at))))
    }
}

/// How to read a list from the store.
struct ListPlan {
    /// The next read.
    query: ViewQuery,
    /// Filters that the index does not cover.
    residual: Vec<(usize, Vec<u8>)>,
}

impl ListPlan {
    fn of(view: &ViewSchema, request: &ListRequest) -> Self {
        let mut residual = request.filters.clone();
        let name = |index: usize| view.indexes[index].name.to_string();
        let descending = request.order.first().is_some_and(|(_, descending)| *descending);
        let further = request.order.iter().skip(1);
        let then_by = further.map(|(index, descending)| (name(*index), *descending)).collect();
        let index =
            request.order.first().map(|order| order.0).or(residual.first().map(|filter| filter.0));
        let index = index.map(|index| {
            let equal = residual.iter().position(|(filtered, _)| *filtered == index);
            let range = match equal {
                Some(place) => ViewRange::equal(residual.remove(place).1),
                None => ViewRange::ALL,
            };
            (name(index), range)
        });
        Self { query: ViewQuery { index, descending, then_by, ..ViewQuery::default() }, residual }
    }

    fn matches(&self, view: &ViewSchema, row: &[u8]) -> Result<bool, Status> {
        if self.residual.is_empty() {
            return Ok(true);
        }
        let values = view.index_values(row).map_err(Status::data_loss)?;
        Ok(self.residual.iter().all(|(index, wanted)| {
            let name = &view.indexes[*index].name;
            values.iter().any(|(found, value)| found == name && value == wanted)
        }))
    }
}

/// Builds the encoded response of a list method, row by row.
struct ListResponse<'l> {
    list: &'l ListMethod,
    answer: BytesMut,
    rows: usize,
}

impl ListResponse<'_> {
    /// False if there is no room for the row.
    fn add(&mut self, row: &[u8], rows_max: usize) -> bool {
        let room = limits::REPLY_BYTES_MAX - limits::VIEW_TOKEN_BYTES_MAX;
        let is_full = self.rows == rows_max || self.answer.len() + row.len() + 16 > room;
        if is_full && self.rows > 0 {
            return false;
        }
        encode_key(self.list.rows, WireType::LengthDelimited, &mut self.answer);
        encode_varint(row.len() as u64, &mut self.answer);
        self.answer.put_slice(row);
        self.rows += 1;
        true
    }

    fn finish(mut self, token: Option<String>) -> Bytes {
        if let (Some(number), Some(token)) = (self.list.next_page_token, token) {
            prost::encoding::string::encode(number, &token, &mut self.answer);
        }
        self.answer.freeze()
    }
}

fn page_size(requested: i64) -> Result<usize, Status> {
    match usize::try_from(requested) {
        Ok(0) => Ok(limits::LIST_PAGE_DEFAULT),
        Ok(size) => Ok(size.min(limits::LIST_PAGE_MAX)),
        Err(_) => Err(Status::invalid_argument(format!(
            "page_size is {requested}; it must be 0, for {}, or a number up to {}",
            limits::LIST_PAGE_DEFAULT,
            limits::LIST_PAGE_MAX
        ))),
    }
}

/// Identifies a request without its page.
fn hash(rows: &str, request: &ListRequest) -> u64 {
    let mut text = format!("{rows}\n{:?}\n", request.order).into_bytes();
    for (index, value) in &request.filters {
        text.extend((*index as u64).to_be_bytes());
        text.extend((value.len() as u64).to_be_bytes());
        text.extend(value);
    }
    xxhash_rust::xxh3::xxh3_64(&text)
}

fn token(hash: u64, (values, key): (Vec<Vec<u8>>, String)) -> String {
    URL_SAFE_NO_PAD.encode(ListToken { request: hash, values, key }.encode_to_vec())
}

fn read_token(text: &str, hash: u64) -> Result<(Vec<Vec<u8>>, String), Status> {
    let bytes = URL_SAFE_NO_PAD.decode(text).ok();
    let token = bytes.and_then(|bytes| ListToken::decode(bytes.as_slice()).ok());
    match token.filter(|token| token.request == hash) {
        Some(token) => Ok((token.values, token.key)),
        None => Err(Status::invalid_argument(
            "page_token is not from an answer to the same request; begin again without it",
        )),
    }
}

fn from_store(error: StoreError) -> Status {
    Status::unavailable(format!("the view cannot be read; a retry is safe: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(filters: &[(usize, &[u8])], order: &[(usize, bool)]) -> ListRequest {
        let filters = filters.iter().map(|(index, value)| (*index, value.to_vec())).collect();
        ListRequest { order: order.to_vec(), filters, ..ListRequest::default() }
    }

    #[test]
    fn a_token_is_good_for_the_same_request_only() {
        let first = request(&[(0, b"a")], &[]);
        let at = (vec![b"v".to_vec()], "key".to_owned());
        let token = token(hash("v", &first), at.clone());
        assert_eq!(read_token(&token, hash("v", &first)), Ok(at));
        for other in
            [request(&[(0, b"b")], &[]), request(&[(1, b"a")], &[]), request(&[], &[(0, true)])]
        {
            assert!(read_token(&token, hash("v", &other)).is_err());
        }
        assert!(read_token(&token, hash("w", &first)).is_err());
        assert!(read_token("no token", hash("v", &first)).is_err());
    }

    #[test]
    fn page_sizes_are_bounded_and_not_negative() {
        assert_eq!(page_size(0), Ok(limits::LIST_PAGE_DEFAULT));
        assert_eq!(page_size(7), Ok(7));
        assert_eq!(page_size(i64::MAX), Ok(limits::LIST_PAGE_MAX));
        assert!(page_size(-1).expect_err("refused").message.contains("page_size is -1"));
    }
}
