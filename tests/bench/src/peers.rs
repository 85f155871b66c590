//! Measures the cart beside the same cart on what a team would use instead. `tests/bench/peers` has those.

mod contestant;
mod peer;
mod writes;

use std::fmt::Write as _;

use anyhow::Context;
use stead_tests::cart;
use stead_tests::postgres::Server;

use crate::peers::contestant::{Contestant, LOADS};
pub use crate::peers::peer::Peer;
use crate::peers::writes::WRITE_LOADS;
use crate::report::{Result, thousands};
use crate::{Settings, cluster};

// The places of the contestants in the table.
const TYPESCRIPT_SQLITE: usize = 0;
const TYPESCRIPT: usize = 1;
const RUST: usize = 2;
const NODE: usize = 3;
const PEKKO: usize = 4;
const WORKERD: usize = 5;
const RESTATE: usize = 6;

const COMPARED: [(usize, usize, &str); 5] = [
    (TYPESCRIPT, NODE, "TypeScript on PostgreSQL ÷ Node.js with `pg`"),
    (TYPESCRIPT, PEKKO, "TypeScript on PostgreSQL ÷ Pekko"),
    (RUST, PEKKO, "Rust on PostgreSQL ÷ Pekko"),
    (TYPESCRIPT_SQLITE, WORKERD, "TypeScript on SQLite ÷ workerd"),
    (TYPESCRIPT_SQLITE, RESTATE, "TypeScript on SQLite ÷ Restate"),
];
/// Servers that are compared run one after the other, because a machine's speed changes.
const TURNS: [usize; 7] = [NODE, TYPESCRIPT, PEKKO, RUST, WORKERD, TYPESCRIPT_SQLITE, RESTATE];

/// The tables in Markdown.
pub async fn table(settings: &Settings) -> anyhow::Result<String> {
    let (server, mut all) = (cluster::server_with(&["max_connections=200"]), Vec::new());
    for (name, guest, server) in [
        ("Stead, TypeScript, SQLite", "shopping-cart-ts", None),
        ("Stead, TypeScript, PostgreSQL", "shopping-cart-ts", Some(&server)),
        ("Stead, Rust, PostgreSQL", cart::GUEST, Some(&server)),
    ] {
        let host = cluster::single_node(server, |options| options).await?;
        host.deploy(guest).await;
        all.push(Contestant::stead(name, host, settings)?);
    }
    for (name, server) in
        [("pg", Some(&server)), ("pekko", Some(&server)), ("workerd", None), ("restate", None)]
    {
        all.push(Contestant::peer(Peer::start(name, server)?, settings)?);
    }
    for (at, contestant) in all.iter_mut().enumerate() {
        let seconds = if at == PEKKO { settings.jvm_warm_up_s } else { settings.warm_up_s };
        contestant.warm_up(seconds).await.with_context(|| contestant.name.clone())?;
    }
    for round in 0..settings.rounds {
        eprintln!("  round {} of {}", round + 1, settings.rounds);
        for at in TURNS {
            all[at].round(settings.time * 2 / 3).await.with_context(|| all[at].name.clone())?;
        }
    }
    let writers = all.get_disjoint_mut([NODE, TYPESCRIPT, PEKKO])?;
    let writes = compare_writes(writers, &server, settings).await?;
    let rows: Vec<_> = all.iter().map(|it| (it.name.as_str(), &it.rates[..])).collect();
    let tables =
        markdown("requests", &LOADS, &rows, &COMPARED)? + "\n" + &writes + "\n" + &costs(&all)?;
    check_stored(all, tables).await
}

/// Only the tables of writes on PostgreSQL.
pub async fn write_tables(settings: &Settings) -> anyhow::Result<String> {
    let server = cluster::server_with(&["max_connections=200"]);
    let host = cluster::single_node(Some(&server), |options| options).await?;
    host.deploy("shopping-cart-ts").await;
    let mut stead = Contestant::stead("Stead, TypeScript, PostgreSQL", host, settings)?;
    let mut node = Contestant::peer(Peer::start("pg", Some(&server))?, settings)?;
    let mut pekko = Contestant::peer(Peer::start("pekko", Some(&server))?, settings)?;
    pekko.warm_up(settings.jvm_warm_up_s).await?;
    node.warm_up(settings.warm_up_s).await?;
    stead.warm_up(settings.warm_up_s).await?;
    let tables = compare_writes([&mut node, &mut stead, &mut pekko], &server, settings).await?;
    check_stored(vec![node, stead, pekko], tables).await
}

/// The contestants are Node.js, Stead and Pekko, in this order.
async fn compare_writes(
    mut contestants: [&mut Contestant; 3],
    server: &Server,
    settings: &Settings,
) -> anyhow::Result<String> {
    let all = writes::measure(&mut contestants, server, settings).await?;
    let mut rates = Vec::new();
    let mut times = Vec::new();
    for (contestant, figures) in contestants.iter().zip(&all) {
        rates.push((contestant.name.as_str(), &figures.rates[..]));
        times.push((contestant.name.as_str(), &figures.database_us[..]));
    }
    let compared = [(1, 0, "Stead ÷ Node.js with `pg`"), (1, 2, "Stead ÷ Pekko")];
    let rates = markdown("writes", &WRITE_LOADS, &rates, &compared)?;
    let times = comparison(
        "PostgreSQL's processor time for a write, in µs",
        &WRITE_LOADS,
        &times,
        &compared,
    )?;
    Ok(format!("{rates}\n{times}"))
}

/// Returns the tables if all contestants have stored what they acknowledged.
async fn check_stored(all: Vec<Contestant>, tables: String) -> anyhow::Result<String> {
    eprintln!("  checking what they have stored");
    for contestant in all {
        let name = contestant.name.clone();
        contestant.check_stored().await.with_context(|| format!("{tables}\n{name}"))?;
    }
    Ok(tables)
}

/// A table with the memory and the warm-up of each contestant, and a sentence on the load generator.
fn costs(all: &[Contestant]) -> anyhow::Result<String> {
    let mut table = String::from(
        "| server | MiB before the load | MiB after it | full speed within |\n|---|---:|---:|---:|\n",
    );
    for it in all {
        let [idle, loaded] =
            [it.idle_kib, it.memory_kib()?].map(|kib| thousands(kib as f64 / 1024.0));
        writeln!(table, "| {} | {idle} | {loaded} | {} s |", it.name, it.full_speed_after_s)?;
    }
    let busiest = all.iter().map(|it| it.generator_load.median()).fold(0.0, f64::max);
    writeln!(table, "\nThe load generator took at most {busiest:.0} % of one core.")?;
    Ok(table)
}

/// A table with the rates of each contestant, and with the ratios of those that are compared.
pub fn markdown(
    what: &str,
    loads: &[&str],
    rows: &[(&str, &[Result])],
    compared: &[(usize, usize, &str)],
) -> anyhow::Result<String> {
    comparison(&format!("{what} a second"), loads, rows, compared)
}

fn comparison(
    title: &str,
    loads: &[&str],
    rows: &[(&str, &[Result])],
    compared: &[(usize, usize, &str)],
) -> anyhow::Result<String> {
    let mut table =
        format!("| {title} | {} |\n|---|{}\n", loads.join(" | "), "---:|".repeat(loads.len()));
    for (name, rates) in rows {
        let rates: Vec<_> = rates.iter().map(|it| thousands(it.median())).collect();
        writeln!(table, "| {name} | {} |", rates.join(" | "))?;
    }
    for &(stead, peer, name) in compared {
        let ratio = |(own, other): (&Result, _)| match own.share_of(other) {
            close @ ..10.0 => format!("{close:.2}×"),
            far => format!("{far:.0}×"),
        };
        let ratios: Vec<_> = rows[stead].1.iter().zip(rows[peer].1).map(ratio).collect();
        writeln!(table, "| {name} | {} |", ratios.join(" | "))?;
    }
    Ok(table)
}
