//! Measures the queries of views, how closely a view follows commands, and live lists, on both stores.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bytes::Bytes;
use serde_json::{Value, json};
use sqlx::{AssertSqlSafe, Connection, PgConnection, Row, SqliteConnection};
use stead_tests::Host;
use stead_tests::endings::number;
use stead_tests::postgres::Server;

use crate::load::{self, Until};
use crate::measures::call;
use crate::report::{Result, Unit, thousands};
use crate::{Settings, cluster};

const JSON: &str = "application/json";
const CONNECTIONS: usize = 64;
/// Each has a hundredth of the rows.
const SELLERS: u64 = 100;
const CENTS: u64 = 1_000_000;
const PAGE_ROWS: usize = 20;
const LOTS_AT_ONCE: u64 = 50_000;
const LOOK_EVERY: Duration = Duration::from_millis(20);
const CAUGHT_UP_WITHIN: Duration = Duration::from_secs(600);
const LIVE_CHANGE_EVERY: Duration = Duration::from_millis(37);
const LIVE_OTHER_CHANGES: u32 = 500;

pub async fn all(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let mut rows = Vec::new();
    for name in ["SQLite", "PostgreSQL"] {
        let server = (name == "PostgreSQL").then(|| cluster::server_with(&[]));
        let mut few = LotHost::start(server.as_ref(), "lots").await?;
        let mut many = LotHost::start(server.as_ref(), "lots").await?;
        let mut plain = LotHost::start(server.as_ref(), "lots-without-view").await?;
        let mut measured = commands(&mut many, &mut plain, settings).await?;
        drop(plain);
        few.fill(settings.view_rows / 10).await?;
        many.fill(settings.view_rows).await?;
        measured.extend(pages(&few, &many, &settings.interleaved()).await?);
        drop(few);
        measured.push(live(&many, settings).await?);
        rows.extend(measured.into_iter().map(|row| row.of_store(name)));
    }
    Ok(rows)
}

/// One node with a store of its own.
struct LotHost {
    host: Host,
    url: Option<String>,
    lots: u64,
}

fn offer(number: u64) -> Bytes {
    // Ids are random, so they go to all pages of an index.
    let mixed = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let lot = json!({"seller": format!("s{}", number % SELLERS), "cents": (mixed >> 20) % CENTS, "title": "A copper kettle"});
    load::request("POST", &format!("/lots/{mixed:016x}"), JSON, lot.to_string().as_bytes())
}

/// Waits until the host's views and consumers have all events.
pub async fn caught_up(host: &Host) -> anyhow::Result<()> {
    let start = Instant::now();
    loop {
        let groups = host.admin.get("/v1/consumers").await.ok();
        let groups = groups["consumers"].as_array().context("no list of groups")?;
        if groups.iter().all(|group| number(&group["behind"]) == 0) {
            return Ok(());
        }
        ensure!(start.elapsed() < CAUGHT_UP_WITHIN, "the view does not catch up: {groups:?}");
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

impl LotHost {
    async fn start(server: Option<&Server>, guest: &str) -> anyhow::Result<Self> {
        let url = server.map(Server::database);
        let host = url.as_deref().map(cluster::options).unwrap_or_default().start().await;
        if url.is_some() {
            cluster::settle(&[&host]).await?;
        }
        host.deploy(guest).await;
        Ok(Self { host, url, lots: 0 })
    }

    fn address(&self) -> &str {
        self.host.services.address()
    }

    fn new_lots(&mut self, count: u64) -> Vec<Bytes> {
        self.lots += count;
        (self.lots - count..self.lots).map(offer).collect()
    }

    async fn fill(&mut self, rows: u64) -> anyhow::Result<()> {
        eprintln!("  storing {rows} rows");
        while self.lots < rows {
            let lots = self.new_lots(LOTS_AT_ONCE.min(rows - self.lots));
            call(self.address(), &lots, CONNECTIONS, Until::Sent).await?;
        }
        caught_up(&self.host).await
    }

    /// The milliseconds from the response to a command until a query without its token has the row.
    async fn lag_ms(&self, id: &str) -> anyhow::Result<f64> {
        let (services, path) = (&self.host.services, format!("/lots/{id}"));
        services.post(&path, &json!({"seller": "probe"})).await.ok();
        let start = Instant::now();
        while !services.get(&path).await.status.is_success() {
            ensure!(start.elapsed() < CAUGHT_UP_WITHIN, "the view never gets the row {id}");
            tokio::time::sleep(LOOK_EVERY).await;
        }
        Ok(start.elapsed().as_secs_f64() * 1_000.0)
    }

    /// Runs a load, and measures the lag all the while.
    async fn with_lags(
        &self,
        (requests, until): (&[Bytes], Until),
        lags: &mut Vec<f64>,
    ) -> anyhow::Result<load::Measured> {
        let is_done = AtomicBool::new(false);
        let load = async {
            let measured = call(self.address(), requests, CONNECTIONS, until).await;
            is_done.store(true, Ordering::Relaxed);
            measured
        };
        let probes = async {
            while !is_done.load(Ordering::Relaxed) {
                lags.push(self.lag_ms(&format!("probe-{}-{}", self.lots, lags.len())).await?);
            }
            caught_up(&self.host).await
        };
        Ok(tokio::try_join!(load, probes)?.0)
    }
}

async fn commands(
    viewed: &mut LotHost,
    plain: &mut LotHost,
    settings: &Settings,
) -> anyhow::Result<Vec<Result>> {
    let mut rows = Vec::new();
    let hot = viewed.new_lots(settings.carts as u64);
    for (what, is_hot) in [("loaded entities", true), ("ever new entities", false)] {
        eprintln!("  commands to {what}");
        let mut without = Result::new(&format!("commands to {what}, no view"), Unit::PerSecond);
        let mut with = Result::new(&format!("commands to {what}, with a view"), Unit::PerSecond);
        let mut lags = Vec::new();
        for _ in 0..settings.rounds {
            let count = settings.view_rows / 20;
            let (for_plain, for_viewed, until) = match is_hot {
                true => (hot.clone(), hot.clone(), Until::Elapsed(2 * settings.time)),
                false => (plain.new_lots(count), viewed.new_lots(count), Until::Sent),
            };
            without.measured(call(plain.address(), &for_plain, CONNECTIONS, until).await?);
            with.measured(viewed.with_lags((&for_viewed, until), &mut lags).await?);
        }
        with.note = Some(with.compared(&without, "no view"));
        let mut lag = Result::new("lag of the view meanwhile", Unit::Ms);
        lags.sort_by(f64::total_cmp);
        lag.spread(lags);
        rows.extend([without.detail(), with, lag]);
    }
    Ok(rows)
}

/// A connection to the query database of a host.
enum DirectSql {
    Sqlite(SqliteConnection),
    Postgres(PgConnection),
}

impl DirectSql {
    /// With the statement that the host writes for a first page.
    async fn open(of: &LotHost) -> anyhow::Result<(Self, String)> {
        let table = "SELECT id FROM stead_table";
        let (connection, id): (_, i64) = match &of.url {
            Some(url) => {
                let mut connection = PgConnection::connect(url).await?;
                // As the host does. A plan for any values may sort all lots of a seller.
                sqlx::query("SET plan_cache_mode = force_custom_plan")
                    .execute(&mut connection)
                    .await?;
                let id = sqlx::query_scalar(table).fetch_one(&mut connection).await?;
                (Self::Postgres(connection), id)
            }
            None => {
                let url = format!("sqlite:{}?mode=ro", of.host.data().join("views.db").display());
                let mut connection = SqliteConnection::connect(&url).await?;
                let id = sqlx::query_scalar(table).fetch_one(&mut connection).await?;
                (Self::Sqlite(connection), id)
            }
        };
        let text = format!(
            "SELECT message, c3_int, entity_id FROM stead_rows_{id:016x} WHERE c2_text = $1 AND c2_text_rest = '' \
             AND c3_int < $2 ORDER BY c3_int DESC, entity_id DESC LIMIT {}",
            PAGE_ROWS + 1
        );
        Ok((connection, text))
    }

    /// Returns the number of rows.
    async fn page(&mut self, text: &str, (seller, below): &(String, i64)) -> anyhow::Result<usize> {
        let text = AssertSqlSafe(text);
        let messages: sqlx::Result<Vec<Vec<u8>>> = match self {
            Self::Sqlite(it) => {
                let rows = sqlx::query(text).bind(seller).bind(below).fetch_all(it).await?;
                rows.iter().map(|row| row.try_get(0)).collect()
            }
            Self::Postgres(it) => {
                let rows = sqlx::query(text).bind(seller).bind(below).fetch_all(it).await?;
                rows.iter().map(|row| row.try_get(0)).collect()
            }
        };
        Ok(messages?.len())
    }
}

async fn pages(few: &LotHost, many: &LotHost, settings: &Settings) -> anyhow::Result<Vec<Result>> {
    eprintln!("  pages");
    let filters: Vec<(String, i64)> = (0..100 * SELLERS)
        .map(|at| (format!("s{}", at * 7 % SELLERS), (CENTS / 2 + at * 7_919 % (CENTS / 2)) as i64))
        .collect();
    let request = |(seller, below): &(String, i64)| {
        let path = format!("/sellers/{seller}/lots?below={below}&page_size={PAGE_ROWS}");
        load::request("GET", &path, JSON, b"")
    };
    let requests: Vec<Bytes> = filters.iter().map(request).collect();
    let (mut direct, text) = DirectSql::open(many).await?;
    ensure!(direct.page(&text, &filters[0]).await? > PAGE_ROWS, "the page is not full");
    let name = |of: &LotHost| format!("a page from {} rows", thousands(of.lots as f64));
    let mut rows = [&name(few), "the same SQL, sent directly", &name(many)]
        .map(|name| Result::new(name, Unit::Micros));
    for round in 0..settings.rounds {
        // Each round begins with other rows, or it would read only those that are cached.
        let first = round * filters.len() / settings.rounds;
        let requests = [&requests[first..], &requests[..first]].concat();
        for (at, host) in [(0, few), (2, many)] {
            let read = call(host.address(), &requests, 1, Until::Elapsed(settings.time)).await?;
            rows[at].value(1e6 / read.per_second());
        }
        let (start, mut count) = (Instant::now(), 0);
        while start.elapsed() < settings.time {
            direct.page(&text, &filters[(first + count) % filters.len()]).await?;
            count += 1;
        }
        rows[1].value(start.elapsed().as_secs_f64() * 1e6 / count as f64);
    }
    let ratios = [(0, "a tenth of the rows"), (1, "the SQL")];
    rows[2].note = Some(ratios.map(|(at, name)| rows[2].compared(&rows[at], name)).join(", "));
    let [few, direct, many] = rows;
    Ok(vec![few.detail(), direct.detail(), many])
}

/// In a cluster, the list is read at a second node, and about half of its changes are stored by the first.
async fn live(lots: &LotHost, settings: &Settings) -> anyhow::Result<Result> {
    eprintln!("  a live list");
    let second = match &lots.url {
        Some(url) => Some(cluster::options(url).start().await),
        None => None,
    };
    if let Some(second) = &second {
        cluster::settle(&[&lots.host, second]).await?;
    }
    let reader = &second.as_ref().unwrap_or(&lots.host).services;
    let mut list = reader.lines("/sellers/watched/top", &[]).await;
    list.next().await.context("the live list has ended")?;
    let time = settings.time * 2 * settings.rounds as u32;
    let others: Vec<Bytes> = (0..settings.carts as u64).map(offer).collect();
    let others = call(lots.address(), &others, CONNECTIONS, Until::Paced(time, LIVE_OTHER_CHANGES));
    let changes = async {
        let (start, mut delays) = (Instant::now(), Vec::new());
        while start.elapsed() < time {
            let (cents, sent) = (delays.len() as u64 + 1, Instant::now());
            let lot = json!({"seller": "watched", "cents": cents});
            lots.host.services.post(&format!("/lots/watched-{}", cents % 64), &lot).await.ok();
            loop {
                let line = list.next().await.context("the live list has ended")?;
                let top: Value = serde_json::from_str(&line).unwrap_or_default();
                if top["lots"][0].is_object() && number(&top["lots"][0]["cents"]) == cents {
                    break;
                }
            }
            delays.push(sent.elapsed().as_secs_f64() * 1_000.0);
            tokio::time::sleep(LIVE_CHANGE_EVERY).await;
        }
        Ok(delays)
    };
    let (_, mut delays) = tokio::try_join!(others, changes)?;
    delays.sort_by(f64::total_cmp);
    let mut row = Result::new("from sending a command until a live list shows it", Unit::Ms);
    row.spread(delays);
    Ok(row)
}
