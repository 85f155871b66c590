//! Calls the guest `tests/guests/queries`.

use serde_json::{Value, json};
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{AssertSqlSafe, Connection, PgConnection, SqliteConnection};
use stead_tests::eventually::{becomes, eventually};
use stead_tests::host::Options;
use stead_tests::releases::stores::{Store, StoreKind};
use stead_tests::{Answer, Client, Host, endings, files};

pub const GUEST: &str = "queries";
pub const VIEWS_FILE: &str = "views.db";

/// Starts the only node of a store, with the guest.
pub async fn start(options: Options) -> Host {
    let host = endings::start(options).await;
    host.deploy(GUEST).await;
    host
}

/// `names` are `next` for another version of the view, `recoded` for other rows under the same version, `wider` for more
/// columns, and `trimmed`.
pub fn variant(names: &str) -> tempfile::NamedTempFile {
    let dashes = format!("variant={:-<16}", "");
    files::renamed(GUEST, &dashes, &format!("variant={names:-<16}"))
}

pub async fn deploy_variant(host: &Host, names: &str) {
    host.deploy_file(variant(names).path()).await;
}

pub async fn command(host: &Host, method: &str, request: Value) {
    host.services.post(&format!("/queries.Lot/{method}"), &request).await.ok();
}

pub async fn offer(host: &Host, id: &str, title: &str, tags: &[&str]) {
    command(host, "Offer", json!({"id": id, "title": title, "tags": tags})).await;
}

/// The tests give each bid an amount of its own, so that one which counts twice shows.
pub async fn bid(host: &Host, id: &str, bidder: &str, amounts: impl IntoIterator<Item = u64>) {
    for cents in amounts {
        command(host, "Raise", json!({"id": id, "bidder": bidder, "cents": cents})).await;
    }
}

/// Asks for an answer that has all commands before it, except those of entities that lag behind.
pub async fn try_ask(client: &Client, method: &str, request: Value) -> Answer {
    let client = client.with_header("stead-write-token", "all");
    client.post(&format!("/queries.Listing/{method}"), &request).await
}

/// Retries as clients do. The first answer counts.
pub async fn ask(client: &Client, method: &str, request: Value) -> Value {
    let answer =
        eventually(method, async || match try_ask(client, method, request.clone()).await {
            answer if answer.status == 503 => Err(answer.text()),
            answer => Ok(answer),
        });
    answer.await.ok()
}

/// One field of each row of a list.
pub fn column(list: &Value, field: &str) -> Value {
    list["rows"].as_array().into_iter().flatten().map(|row| row[field].clone()).collect()
}

pub async fn found(host: &Host, method: &str, text: &str) -> Value {
    column(&ask(&host.services, method, json!({ "text": text })).await, "id")
}

/// The rows have counted so many bids, and the child table has each of them once.
pub async fn has_bids(host: &Host, bids: u64) {
    let counted = ask(&host.services, "CountBids", json!({})).await;
    assert_eq!(counted, json!({"bids": bids, "amounts": bids}));
    assert_eq!(ask(&host.services, "Count", json!({})).await["bids"], bids);
}

pub async fn serves_version(host: &Host, version: u32) {
    becomes("the version of the rows", json!(version), async || {
        ask(&host.services, "Count", json!({})).await["version"].clone()
    })
    .await;
}

/// Another program's connection to the query database.
pub enum Analyst {
    Sqlite(SqliteConnection),
    Postgres(PgConnection),
}

impl Analyst {
    pub async fn of(store: &Store) -> Self {
        let file = SqliteConnectOptions::new().filename(store.data().join(VIEWS_FILE));
        let connected = match store.kind() {
            StoreKind::Sqlite => SqliteConnection::connect_with(&file).await.map(Self::Sqlite),
            StoreKind::Postgres => {
                PgConnection::connect(&store.location()).await.map(Self::Postgres)
            }
        };
        connected.expect("a connection")
    }

    /// Runs a statement, and returns its only column, of text.
    pub async fn run(&mut self, sql: &str) -> Result<Vec<String>, sqlx::Error> {
        let sql = AssertSqlSafe(sql.to_owned());
        match self {
            Self::Sqlite(connection) => sqlx::query_scalar(sql).fetch_all(connection).await,
            Self::Postgres(connection) => sqlx::query_scalar(sql).fetch_all(connection).await,
        }
    }
}
