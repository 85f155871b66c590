//! Measures commands beside a transaction that holds a snapshot, as `pg_dump` does.
//!
//! One node takes commands for 1,000 carts as fast as it can. Its rate at the end is compared with its rate once that
//! transaction has ended. Both times it takes turns with a node on a new store, which shows how the machine's speed changes.
//! Consumers and views catch up after each round, and "until all is consumed" counts that time too.

use std::time::{Duration, Instant};

use sqlx::{Connection, Executor, PgConnection};
use stead_tests::postgres::Server;
use stead_tests::{Host, cart};

use crate::carts::{CartIds, CartLoad};
use crate::load::Measured;
use crate::report::{Result, Unit};
use crate::{Settings, cluster, queries};

/// The name of a row, what it deploys beside the cart, and the share of the rate that it should keep.
const KINDS: [(&str, Option<&str>, f64); 3] = [
    ("command with a key", None, 0.9),
    ("with a consumer and its view", Some("hot-items"), 0.8),
    ("with a view that each command changes", Some("cart-totals"), 0.8),
];

/// Each has a server of its own, because a snapshot may keep rows in all databases.
struct CartNode {
    host: Host,
    url: String,
    load: CartLoad,
    _server: Server,
}

impl CartNode {
    async fn start(guest: Option<&str>, carts: u64) -> anyhow::Result<Self> {
        let server = cluster::server_with(&[]);
        let url = server.database();
        let host = cluster::options(&url).start().await;
        cluster::settle(&[&host]).await?;
        for guest in [cart::GUEST].into_iter().chain(guest) {
            host.deploy(guest).await;
        }
        let load = CartLoad::add(CartIds::Among(carts)).with_key();
        load.once_each(host.services.address(), carts).await?;
        queries::caught_up(&host).await?;
        Ok(Self { host, url, load, _server: server })
    }

    /// Also returns the rate up to the moment at which consumers and views have caught up.
    async fn round(&self, time: Duration) -> anyhow::Result<(Measured, f64)> {
        let measured = self.load.run(self.host.services.address(), time).await?;
        let end = Instant::now();
        queries::caught_up(&self.host).await?;
        let consumed = measured.calls as f64 / (measured.seconds + end.elapsed().as_secs_f64());
        Ok((measured, consumed))
    }

    /// Takes turns with another node. Returns the rate of commands, and both rates as shares of the other's.
    async fn against(
        &self,
        other: &Self,
        name: &str,
        settings: &Settings,
    ) -> anyhow::Result<(Result, [f64; 2])> {
        let mut rates = [(); 2].map(|()| [(); 2].map(|()| Result::new(name, Unit::PerSecond)));
        for _ in 0..3 * settings.rounds {
            for (node, [commands, consumed]) in [self, other].into_iter().zip(&mut rates) {
                let (measured, rate) = node.round(settings.time).await?;
                commands.measured(measured);
                consumed.value(rate);
            }
        }
        let [[commands, consumed], others] = rates;
        let shares = [commands.share_of(&others[0]), consumed.share_of(&others[1])];
        Ok((commands, shares))
    }
}

pub async fn all(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let (mut rows, carts) = (Vec::new(), settings.carts as u64);
    for (name, guest, target) in KINDS {
        eprintln!("  {name}");
        let dumped = CartNode::start(guest, carts).await?;
        let mut dump = PgConnection::connect(&dumped.url).await?;
        dump.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM shard").await?;
        let start = Instant::now();
        while start.elapsed() < settings.dump_for {
            dumped.round(settings.time).await?;
        }
        // The store has grown, so it is compared with itself. The other node shows how the machine's speed changes.
        let other = CartNode::start(guest, carts).await?;
        let name = format!("{name}, after {} s", settings.dump_for.as_secs());
        let (mut row, beside) = dumped.against(&other, &name, settings).await?;
        // This fails if the server has ended the transaction.
        dump.execute("COMMIT").await?;
        // The first reads of old versions mark them as dead.
        dumped.round(settings.time).await?;
        let (_, without) = dumped.against(&other, &name, settings).await?;
        let mut note = format!(
            "{:.2}× without the snapshot, target {target}; {:.2}× a new store",
            beside[0] / without[0],
            beside[0]
        );
        if guest.is_some() {
            note += &format!("; {:.2}× until all is consumed", beside[1] / without[1]);
        }
        eprintln!("    {note}");
        row.note = Some(note);
        rows.push(row);
    }
    Ok(rows)
}
