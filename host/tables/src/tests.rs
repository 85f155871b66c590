//! Tables in a real SQLite file and a real PostgreSQL.

mod agreement;
mod answers;
mod copies;
mod live;
mod plans;
mod postgres_answers;
mod steps;
mod transfers;

use std::path::Path;
use std::sync::Arc;

use crate::limits;
use prost::Message as _;
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor};
use protox::file::{
    ChainFileResolver, File, FileResolver, GoogleFileResolver, IncludeFileResolver,
};
use serde_json::Value as Json;
use sqlx::sqlite::{SqliteConnectOptions, SqliteRow};
use sqlx::{AssertSqlSafe, ConnectOptions, Executor, Row};
use stead_common::Status;
use stead_common::config::Secret;
use stead_query::{
    AdHocQuery, QueryMethod, TableIndex, TableOption, ViewLayout, ViewTables, declared_query,
};
use stead_test_postgres::Server;

use crate::{NewViewRow, QueryDatabase, ReadKind, RowWrite, TableError, TableStep, ViewTable};

const HEAD: &str =
    r#"syntax = "proto3"; import "stead/options.proto"; import "google/protobuf/timestamp.proto";"#;

struct InMemory(String);

impl FileResolver for InMemory {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        match name {
            "test.proto" => File::from_source(name, &self.0),
            _ => Err(protox::Error::file_not_found(name)),
        }
    }
}

/// An empty query database.
struct TestDatabase {
    database: QueryDatabase,
    /// That of PostgreSQL's database.
    name: Option<String>,
    dir: tempfile::TempDir,
}

impl TestDatabase {
    fn sqlite() -> Self {
        let dir = tempfile::tempdir().unwrap();
        Self { database: QueryDatabase::sqlite(dir.path()), name: None, dir }
    }

    fn postgres(url: String) -> Self {
        let name = url.rsplit('/').next().map(str::to_owned);
        let database = QueryDatabase::postgres(&Secret::new(url), &[]).unwrap();
        Self { database, name, dir: tempfile::tempdir().unwrap() }
    }

    fn both() -> [Self; 2] {
        [Self::sqlite(), Self::postgres(Server::shared().database())]
    }

    /// As another program, with `|` between columns.
    async fn sql(&self, text: &str) -> String {
        if let Some(name) = &self.name {
            return Server::shared()
                .sql(name, &format!("SET search_path = stead_views, public; {text}"));
        }
        let file = SqliteConnectOptions::new().filename(self.dir.path().join(crate::FILE));
        let mut connection = file.connect().await.unwrap();
        let rows = connection.fetch_all(AssertSqlSafe(text)).await.unwrap();
        let line = |row: &SqliteRow| {
            let cell = |at| row.try_get_unchecked::<Vec<u8>, _>(at).unwrap();
            let cells = (0..row.len()).map(|at| String::from_utf8_lossy(&cell(at)).into_owned());
            cells.collect::<Vec<_>>().join("|")
        };
        rows.iter().map(line).collect::<Vec<_>>().join("\n")
    }
}

/// The views of a source, each with its table in a database.
struct TestViews {
    database: QueryDatabase,
    pool: DescriptorPool,
    views: Vec<Arc<ViewTables>>,
    tables: Vec<ViewTable>,
}

impl TestViews {
    /// Creates no table. The ids of the tables begin with `first_id`.
    fn describe(database: &QueryDatabase, source: &str, first_id: u64) -> Self {
        let mut resolver = ChainFileResolver::new();
        resolver.add(InMemory(format!("{HEAD}{source}")));
        resolver.add(GoogleFileResolver::new());
        resolver.add(IncludeFileResolver::new(
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../../proto"),
        ));
        let mut compiler = protox::Compiler::with_file_resolver(resolver);
        compiler.include_imports(true).open_file("test.proto").unwrap();
        let pool = DescriptorPool::decode(&*compiler.encode_file_descriptor_set()).unwrap();
        let view = |service| {
            let row = pool.get_message_by_name(&TableOption::of(&service).unwrap().row).unwrap();
            Arc::new(ViewTables::of(&service, row).unwrap())
        };
        let views = pool.services().map(view).collect();
        let mut this = Self { database: database.clone(), pool, views, tables: Vec::new() };
        let methods = this.methods();
        let table = |(view, id): (&Arc<ViewTables>, u64)| ViewTable {
            id,
            group: format!("view:{}#{id}", view.service),
            journal: "j".into(),
            layout: ViewLayout::of(view, methods.iter().map(|(_, it)| it.query())),
        };
        this.tables = this.views.iter().zip(first_id..).map(table).collect();
        this
    }

    async fn create(database: &QueryDatabase, source: &str) -> Self {
        let this = Self::describe(database, source, u64::MAX - 10);
        for (view, table) in this.views.iter().zip(&this.tables) {
            database.create(table, Some(2)).await.unwrap();
            let indexes = this
                .methods()
                .iter()
                .flat_map(|(_, it)| it.query().indexes(&view.service))
                .collect();
            database.keep_indexes(table, &TableIndex::distinct(indexes)).await.unwrap();
        }
        this
    }

    fn methods(&self) -> Vec<(String, QueryMethod)> {
        let methods =
            self.pool.services().flat_map(|service| service.methods().collect::<Vec<_>>());
        let declared = |method| {
            QueryMethod::declared(&method, &declared_query(&method)?, &self.views)
                .map(Some)
                .unwrap()
                .map(|it| (method.name().to_owned(), it))
        };
        methods.filter_map(declared).collect()
    }

    /// What a step writes when `update` has returned these rows. Null deletes one.
    async fn writes(&self, view: usize, rows: &[(&str, Json)]) -> Vec<RowWrite> {
        let (table, kind) = (&self.tables[view], &self.views[view].row);
        let ids: Vec<&str> = rows.iter().map(|(id, _)| *id).collect();
        let (stored, _) = self.database.rows(ReadKind::Own, table, &ids).await.unwrap();
        let write = |(id, row): &(&str, Json)| {
            let mut unfit = Vec::new();
            let new = (!row.is_null()).then(|| {
                NewViewRow::of(&table.layout, kind, encoded(kind, row).into(), &mut unfit)
            });
            assert_eq!(unfit, [""; 0]);
            RowWrite::new(
                (*id).into(),
                (&table.layout, kind),
                stored.get(*id),
                (new, row.is_null()),
            )
        };
        rows.iter().filter_map(write).collect()
    }

    /// A step of the first feed, over one event.
    async fn next_step(&self, view: usize) -> TableStep {
        let mut position = self.database.positions(&self.tables[view]).await.unwrap()[0];
        position.offset += 1;
        TableStep { position, laggards: Vec::new(), caught_up: Vec::new() }
    }

    async fn store(
        &self,
        view: usize,
        step: TableStep,
        writes: &[RowWrite],
    ) -> Result<(), TableError> {
        self.database.store(&self.tables[view], &[step], &writes.iter().collect::<Vec<_>>()).await
    }

    async fn put(&self, view: usize, rows: &[(&str, Json)]) {
        self.store(view, self.next_step(view).await, &self.writes(view, rows).await).await.unwrap();
    }

    fn ids<'s>(&self, services: impl Iterator<Item = &'s Arc<str>>) -> Vec<u64> {
        let at = |service: &Arc<str>| {
            self.views.iter().position(|view| view.service == *service).unwrap()
        };
        services.map(|service: &Arc<str>| self.tables[at(service)].id).collect()
    }

    async fn call(
        &self,
        name: &str,
        request: Json,
        claims: &[(&str, &str)],
    ) -> Result<Json, Status> {
        let (_, method) = self.methods().into_iter().find(|(found, _)| found == name).unwrap();
        let described =
            self.pool.services().find_map(|it| it.methods().find(|it| it.name() == name)).unwrap();
        let claims: Vec<_> = claims
            .iter()
            .map(|(name, value)| (format!("stead-claim-{name}"), (*value).into()))
            .collect();
        let read =
            method.read(method.decode(&encoded(&described.input(), &request))?, &claims, None)?;
        let rows =
            self.database.query(ReadKind::Query, &read, &self.ids(read.query().services())).await?;
        let response =
            DynamicMessage::decode(described.output(), method.answer(&read, rows)?).unwrap();
        Ok(serde_json::to_value(response).unwrap())
    }

    /// The rows of all pages.
    async fn paged(&self, text: &str, size: usize) -> Result<Vec<String>, Status> {
        let (mut rows, mut token) = (Vec::new(), String::new());
        loop {
            let query = AdHocQuery::new(text, &self.views, size as u32, &token)?;
            let read = self
                .database
                .query(ReadKind::AdHoc, &query.read, &self.ids(query.read.query().services()))
                .await?;
            let page = query.page(read)?;
            assert!(
                page.rows.len() == size || page.next_page_token.is_none(),
                "a short page of {text}"
            );
            rows.extend(page.rows.iter().map(|row| format!("[{}]", row.join(","))));
            assert!(rows.len() < 100_000, "{text} does not end");
            let Some(next) = page.next_page_token else { return Ok(rows) };
            token = next;
        }
    }

    async fn rows(&self, text: &str) -> String {
        self.paged(text, limits::LIST_PAGE_MAX).await.unwrap().join(" ")
    }
}

fn encoded(kind: &MessageDescriptor, json: &Json) -> Vec<u8> {
    DynamicMessage::deserialize(kind.clone(), json).unwrap().encode_to_vec()
}

/// Auctions with their bids and tags, and their sellers.
const AUCTIONS: &str = r#"
    enum Phase { OPEN = 0; SOLD = 1; }
    message Money { int64 cents = 1; string currency = 2; }
    message Bid { string bidder = 1; int64 cents = 2; string note = 3; }
    message Auction {
        string title = 1; string seller = 2; Phase phase = 3; google.protobuf.Timestamp ends = 4; Money price = 5;
        repeated Bid bids = 6 [(stead.child_table) = APPEND];
        repeated string tags = 7 [(stead.child_table) = REPLACE];
        repeated int32 sizes = 8; uint64 views = 9;
    }
    message Seller { string name = 1; int64 team = 2; }
    message Page { int32 page_size = 1; string page_token = 2; }
    message BySeller { optional string seller = 1; int32 page_size = 2; string page_token = 3; }
    message Words { string words = 1; }
    message Some { repeated string ids = 1; }
    message Zone { string zone = 1; }
    message Nothing {}
    message Found { repeated Auction auctions = 1; string next_page_token = 2; }
    message Title { string entity_id = 1; string title = 2; }
    message Titles { repeated Title titles = 1; }
    message Offer { Auction auction = 1; int64 cents = 2; }
    message Offers { repeated Offer offers = 1; }
    message Day { string seller = 1; google.protobuf.Timestamp day = 2; int64 total = 3; }
    message Days { repeated Day days = 1; }
    message Count { int32 count = 1; int32 views = 2; }
    message Priced { Money price = 1; repeated int32 sizes = 2; }
    service Auctions {
        option (stead.table) = {row: "Auction"};
        rpc Ending(Page) returns (Found) { option (stead.query) = "SELECT * FROM auctions WHERE phase = 'OPEN' ORDER BY ends DESC"; }
        rpc Of(BySeller) returns (Found) {
            option (stead.query) = "SELECT * FROM auctions WHERE :seller IS NULL OR seller = :seller ORDER BY title, price.cents DESC";
        }
        rpc Search(Words) returns (Titles) { option (stead.query) = "SELECT * FROM auctions WHERE matches(title, :words)"; }
        rpc Noted(Words) returns (Titles) {
            option (stead.query) = "SELECT entity_id, note AS title FROM auctions_bids WHERE matches(note, bidder, :words)";
        }
        rpc Begins(Words) returns (Titles) { option (stead.query) = "SELECT * FROM auctions WHERE starts_with(title, :words)"; }
        rpc Listed(Some) returns (Titles) { option (stead.query) = "SELECT * FROM auctions WHERE entity_id IN (:ids)"; }
        rpc Mine(Nothing) returns (Offers) {
            option (stead.query) = "SELECT a.*, b.cents FROM auctions_bids b JOIN auctions a ON a.entity_id = b.entity_id "
                "WHERE b.bidder = caller() ORDER BY b.cents DESC";
        }
        rpc Team(Nothing) returns (Titles) {
            option (stead.query) = "SELECT a.* FROM auctions a JOIN sellers s ON s.entity_id = a.seller WHERE s.team IN (claims('teams'))";
        }
        rpc Revenue(Zone) returns (Days) {
            option (stead.query) = "SELECT seller, date_trunc('day', ends, :zone) AS day, sum(price.cents) AS total "
                "FROM auctions WHERE phase = 'SOLD' GROUP BY seller, day";
        }
        rpc Totals(Nothing) returns (Count) { option (stead.query) = "SELECT count(*), sum(views) AS views FROM auctions"; }
        rpc One(Words) returns (Priced) { option (stead.query) = "SELECT price, sizes FROM auctions WHERE title = :words"; }
    }
    service Sellers { option (stead.table) = {row: "Seller"}; }
"#;
