//! Measures what a command costs a node and its PostgreSQL: processor time, WAL and stored bytes.

use std::fmt::Write as _;

use anyhow::Context;
use stead_tests::cart;

use crate::carts::{self, CartIds, CartLoad};
use crate::load::Until;
use crate::report::thousands;
use crate::{Settings, cluster, process};

/// A commit has fewer commands at a low rate, so each of them costs more.
const LOW_RATE: u32 = 1_000;
const WAL_AND_STORED_BYTES: &str =
    "SELECT pg_current_wal_insert_lsn() - '0/0', pg_database_size(current_database())";

/// The table in Markdown.
pub async fn table(settings: &Settings) -> anyhow::Result<String> {
    let mut table = String::from(
        "| for each command | commands a second | node, µs | PostgreSQL, µs | WAL, bytes | stored, bytes |\n\
         |---|---:|---:|---:|---:|---:|\n",
    );
    let (time, carts) = (settings.time * 2 * settings.rounds as u32, settings.carts as u64);
    let plain = CartLoad::add(CartIds::Among(carts));
    for (language, guest) in [("TypeScript", "shopping-cart-ts"), ("Rust", cart::GUEST)] {
        for (kind, load) in [("plain", plain.clone()), ("with a key", plain.clone().with_key())] {
            for (pace, until) in
                [("paced", Until::Paced(time, LOW_RATE)), ("at full load", Until::Elapsed(time))]
            {
                let name = format!("{language}, {kind}, {pace}");
                eprintln!("  {name}");
                let cells = measure(guest, &load, carts, until).await?;
                writeln!(table, "| {name} | {} |", cells.map(thousands).join(" | "))?;
            }
        }
    }
    Ok(table)
}

/// The cells of a row. It has a server of its own, so that all work in the background is its own too.
async fn measure(
    guest: &str,
    load: &CartLoad,
    carts: u64,
    until: Until,
) -> anyhow::Result<[f64; 5]> {
    let server = cluster::server_with(&[]);
    let url = server.database();
    let host = cluster::options(&url).start().await;
    cluster::settle(&[&host]).await?;
    host.deploy(guest).await;
    let address = host.services.address();
    load.once_each(address, carts).await?;

    let pids = [host.pid(), cluster::postmaster(&server)?];
    let totals = || {
        let sizes = server.sql(&url, WAL_AND_STORED_BYTES);
        let (wal, stored) = sizes.split_once('|').context("no sizes")?;
        let time_us = |pid| process::family_time(pid).map(|time| time.as_micros() as f64);
        anyhow::Ok([time_us(pids[0])?, time_us(pids[1])?, wal.parse()?, stored.parse()?])
    };
    let before = totals()?;
    let measured = carts::mixed(&[address], &[(1, load.clone())], until).await?;
    let after = totals()?;
    let each = |at: usize| (after[at] - before[at]) / measured.calls as f64;
    Ok([measured.per_second(), each(0), each(1), each(2), each(3)])
}
