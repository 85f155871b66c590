//! Measures a whole product on three nodes: tenants with entities, views, consumers and live lists, and a deploy.
//!
//! A shop and one of a tenth of its size get the same load, so a figure that differs depends on the size.

mod lists;
mod tenants;

use std::fmt::Write as _;
use std::time::{Duration, Instant};

use sqlx::{Connection, PgConnection};
use stead_common::limits;
use stead_tests::eventually::becomes;
use stead_tests::{Host, cli, files};
use tempfile::NamedTempFile;

use crate::report::thousands;
use crate::tokens::SignedTokens;
use crate::{Settings, cluster, distance, process, queries};
use tenants::{ENTITIES_PER_TENANT, RequestTimes, SEEDED_AT_ONCE, ShopTenant};

const NODES: u64 = 3;
/// One of so many entities fits into the memory of the nodes.
const HOT_PART: u64 = 5;
/// In each direction. Threads that wake up add to it, so the table has the round trip as measured.
const DELAY: Duration = Duration::from_micros(400);
const PINGS: u32 = 200;
const TABLES: [(&str, &str); 3] =
    [("outbox", "effects"), ("timer", "timers"), ("receipt", "receipts of effects")];

/// The name of a row, with its unit, and its value for one size.
type ShopFigure = (String, f64);

/// The processes whose work is measured.
struct ShopServers {
    nodes: Vec<Host>,
    postmaster: u32,
    database: PgConnection,
}

/// What the servers have used up to a moment.
struct ShopUsage {
    at: Instant,
    nodes: Duration,
    postgres: Duration,
    statements: f64,
    pages: f64,
}

pub async fn table(settings: &Settings) -> anyhow::Result<String> {
    process::raise_file_limit()?;
    let modules = [build("Hello").await?, build("Welcome").await?];
    let tenants = settings.shop_entities / ENTITIES_PER_TENANT;
    let sizes = [tenants / 10, tenants].map(|tenants| tenants.max(1));
    let small = measure(sizes[0], &modules, settings).await?;
    let large = measure(sizes[1], &modules, settings).await?;
    let [few, many] = sizes.map(|tenants| thousands((tenants * ENTITIES_PER_TENANT) as f64));
    let rate = settings.shop_requests_per_second;
    let mut table = format!(
        "| {rate} requests a second | {few} entities | {many} entities |\n|---|---:|---:|\n"
    );
    for ((name, small), (_, large)) in small.into_iter().zip(large) {
        writeln!(table, "| {name} | {} | {} |", cell(small), cell(large))?;
    }
    Ok(table)
}

async fn build(greeting: &str) -> anyhow::Result<NamedTempFile> {
    let source = |file| std::fs::read_to_string(files::source("tests/guests/shop").join(file));
    let script = source("index.js")?.replace("Hello", greeting);
    let project = files::script_project(&source("app.proto")?, &script);
    let module = NamedTempFile::with_suffix(".wasm")?;
    let out = module.path().to_string_lossy();
    cli::stead(&["build", &project.path().to_string_lossy(), "--out", &out]).await.ok();
    let is_todays_host =
        cli::stead(&["--version"]).await.stdout.contains(env!("CARGO_PKG_VERSION"));
    Ok(if is_todays_host { module } else { files::for_release(module.path()) })
}

async fn measure(
    tenants: u64,
    [first, second]: &[NamedTempFile; 2],
    settings: &Settings,
) -> anyhow::Result<Vec<ShopFigure>> {
    let server = cluster::server();
    let direct = server.database();
    let port = distance::delayed(server.port(), DELAY)?;
    let url = direct.replace(&format!(":{}/", server.port()), &format!(":{port}/"));
    let mut figures = vec![("round trip to PostgreSQL, ms".into(), round_trip_ms(&url).await?)];
    let signed = SignedTokens::new(tenants as usize)?;
    let hot =
        (tenants * ENTITIES_PER_TENANT / HOT_PART / NODES).max(SEEDED_AT_ONCE as u64).to_string();
    let mut nodes = Vec::new();
    for _ in 0..NODES {
        let options = cluster::options(&url).env("STEAD_HOT_ENTITIES", &hot);
        nodes.push(signed.trusted_by(options).start().await);
    }
    cluster::settle(&nodes.iter().collect::<Vec<_>>()).await?;
    nodes[0].deploy_file(first.path()).await;
    let mut tenants = seed(&nodes, &signed).await?;
    let mut database = PgConnection::connect(&direct).await?;
    keep_receipts_for(settings.shop_for / 12, &mut database).await?;
    // Without the last two, the measurement would pay for the filling.
    for sql in ["CREATE EXTENSION pg_stat_statements", "VACUUM ANALYZE", "CHECKPOINT"] {
        sqlx::raw_sql(sql).execute(&mut database).await?;
    }
    for tenant in &mut tenants {
        tenant.open_lists().await?;
    }
    let mut servers = ShopServers { nodes, postmaster: cluster::postmaster(&server)?, database };
    figures.extend(servers.run_phases(&tenants, second, settings).await?);
    Ok(figures)
}

async fn seed(nodes: &[Host], signed: &SignedTokens) -> anyhow::Result<Vec<ShopTenant>> {
    eprintln!("  storing the entities of {} tenants", signed.tokens.len());
    for node in nodes {
        let is_live = async || node.admin.get("/v1/services").await.text().contains("shop.Carts");
        becomes("whether a node has the shop", true, is_live).await;
    }
    let mut tenants = Vec::new();
    for (number, token) in (0..).zip(signed.tokens.iter()) {
        let tenant = ShopTenant::new(number, token, nodes);
        tenant.seed().await?;
        tenants.push(tenant);
    }
    queries::caught_up(&nodes[0]).await?;
    Ok(tenants)
}

impl ShopServers {
    async fn run_phases(
        &mut self,
        tenants: &[ShopTenant],
        next_module: &NamedTempFile,
        settings: &Settings,
    ) -> anyhow::Result<Vec<ShopFigure>> {
        eprintln!("  measuring");
        let load = |time| tenants::paced(tenants, settings.shop_requests_per_second, time);
        let start = self.usage().await?;
        // Long enough for each list to look for news that it has not heard.
        tokio::time::sleep(2 * limits::LIVE_VIEW_LOOK_EVERY).await;
        let mut figures = of_phase("idle", self.usage().await?.since(&start));

        // Fills the memory, and lets the first timers fire.
        load(settings.shop_for / 10).await?;
        let start = self.usage().await?;
        let requests = load(settings.shop_for / 2).await?;
        figures.extend(of_phase("before the deploy", self.figures(&start, &requests).await?));

        let start = self.usage().await?;
        let deploy = async {
            self.nodes[0].deploy_file(next_module.path()).await;
            start.at.elapsed()
        };
        let (deployed_in, requests) = tokio::join!(deploy, load(settings.shop_for / 2));
        figures.push(("the deploy, s".into(), deployed_in.as_secs_f64()));
        figures.extend(of_phase("from the deploy on", self.figures(&start, &requests?).await?));
        Ok(figures)
    }

    async fn usage(&mut self) -> anyhow::Result<ShopUsage> {
        let sums = "SELECT sum(calls)::float8, sum(shared_blks_hit + shared_blks_read)::float8 FROM pg_stat_statements";
        let (statements, pages) = sqlx::query_as(sums).fetch_one(&mut self.database).await?;
        let mut nodes = Duration::ZERO;
        for node in &self.nodes {
            nodes += process::family_time(node.pid())?;
        }
        let postgres = process::family_time(self.postmaster)?;
        Ok(ShopUsage { at: Instant::now(), nodes, postgres, statements, pages })
    }

    /// The figures of a load that has ended just now.
    async fn figures(
        &mut self,
        start: &ShopUsage,
        requests: &[RequestTimes],
    ) -> anyhow::Result<Vec<ShopFigure>> {
        let mut figures = self.usage().await?.since(start);
        figures.extend(percentiles("response", requests.iter().filter_map(|times| times.response)));
        figures.extend(percentiles(
            "command to live list",
            requests.iter().filter_map(|times| times.shown),
        ));
        let failed = requests.iter().filter(|times| times.response.is_none()).count();
        figures.push(("failed requests".into(), failed as f64));
        let mut memory_kib = 0;
        for node in &self.nodes {
            memory_kib += process::resident_kib(node.pid())?;
        }
        figures.push(("memory of the nodes, MiB".into(), (memory_kib / 1_024) as f64));
        for (table, name) in TABLES {
            let size =
                sqlx::query_scalar("SELECT pg_total_relation_size($1::regclass)").bind(table);
            let bytes: i64 = size.fetch_one(&mut self.database).await?;
            figures.push((format!("table of {name}, KiB"), (bytes / 1_024) as f64));
        }
        Ok(figures)
    }
}

impl ShopUsage {
    fn since(&self, start: &Self) -> Vec<ShopFigure> {
        let seconds = (self.at - start.at).as_secs_f64();
        let percent = |time: Duration| 100.0 * time.as_secs_f64() / seconds;
        vec![
            ("nodes, % of a core".into(), percent(self.nodes.saturating_sub(start.nodes))),
            (
                "PostgreSQL, % of a core".into(),
                percent(self.postgres.saturating_sub(start.postgres)),
            ),
            ("statements a second".into(), (self.statements - start.statements) / seconds),
            ("pages a second".into(), (self.pages - start.pages) / seconds),
        ]
    }
}

fn of_phase(phase: &str, figures: Vec<ShopFigure>) -> Vec<ShopFigure> {
    figures.into_iter().map(|(name, value)| (format!("{phase}: {name}"), value)).collect()
}

fn percentiles(name: &str, times: impl Iterator<Item = Duration>) -> [ShopFigure; 2] {
    let mut times: Vec<_> = times.collect();
    times.sort();
    [50, 99].map(|percent| {
        let time = times.get(times.len().saturating_sub(1) * percent / 100);
        (
            format!("{name}, p{percent}, ms"),
            time.map_or(f64::NAN, |time| time.as_secs_f64() * 1_000.0),
        )
    })
}

fn cell(value: f64) -> String {
    if value >= 100.0 || value.fract() == 0.0 { thousands(value) } else { format!("{value:.1}") }
}

/// Receipts are kept for a day, so a shorter run would never see them deleted and their space used again.
/// The receipts of clients are in partitions, which are emptied as a whole and need no such proof.
async fn keep_receipts_for(time: Duration, database: &mut PgConnection) -> anyhow::Result<()> {
    let less_ms = limits::IDEMPOTENCY_KEPT.saturating_sub(time).as_millis();
    let sql = format!(
        "CREATE FUNCTION age() RETURNS trigger LANGUAGE plpgsql AS \
            'BEGIN NEW.expires_at_ms := NEW.expires_at_ms - {less_ms}; RETURN NEW; END'; \
         CREATE TRIGGER age BEFORE INSERT ON receipt FOR EACH ROW EXECUTE FUNCTION age()"
    );
    sqlx::raw_sql(sqlx::AssertSqlSafe(sql)).execute(database).await?;
    Ok(())
}

async fn round_trip_ms(url: &str) -> anyhow::Result<f64> {
    let mut connection = PgConnection::connect(url).await?;
    let start = Instant::now();
    for _ in 0..PINGS {
        connection.ping().await?;
    }
    Ok((start.elapsed() / PINGS).as_secs_f64() * 1_000.0)
}
