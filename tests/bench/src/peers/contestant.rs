//! A server with carts: its loads, and the checks that it does what they ask for.

use std::time::Duration;

use anyhow::{Context, ensure};
use futures_util::{StreamExt, stream};
use serde_json::Value;
use stead_tests::{Client, Host, cart};

use crate::carts::{self, CartId, CartIds, CartLoad, ITEM};
use crate::load::{Measured, Until};
use crate::peers::Peer;
use crate::report::{Result, Unit, median};
use crate::{Settings, process};

pub const LOADS: [&str; 6] =
    ["read", "read, 50 items", "write", "write with a key", "one hot cart", "new cart"];

const FULL_CART_ITEMS: usize = 50;
/// Each item is a write, and some peers need a minute for 25,000.
const FULL_CARTS: u64 = 200;
/// The carts that are read after a kill. A cold JVM needs long for a replay.
const RECOVERED_CARTS: u64 = 64;
/// A server that has reached this share of its final rate counts as warm.
const FULL_SPEED: f64 = 0.9;

enum Process {
    Stead(Box<Host>),
    Peer(Box<Peer>),
}

pub struct Contestant {
    pub name: String,
    pub rates: [Result; LOADS.len()],
    pub full_speed_after_s: usize,
    pub idle_kib: u64,
    /// The largest part of a core that the load generator has needed for it, in each round.
    pub generator_load: Result,
    process: Process,
    client: Client,
    /// `{id}` in these paths stands for the cart.
    read: String,
    write: String,
    carts: u64,
    /// What the first `carts` must hold together.
    kettles: i64,
}

impl Contestant {
    pub fn stead(name: &str, host: Host, settings: &Settings) -> anyhow::Result<Self> {
        let paths = ["/carts/{id}", "/cart/{id}/items/add"].map(String::from);
        Self::new(name.into(), Process::Stead(host.into()), paths, settings)
    }

    pub fn peer(peer: Peer, settings: &Settings) -> anyhow::Result<Self> {
        let paths = peer.paths.clone().context("the peer has no carts")?;
        Self::new(peer.version.clone(), Process::Peer(peer.into()), paths, settings)
    }

    fn new(
        name: String,
        process: Process,
        [read, write]: [String; 2],
        settings: &Settings,
    ) -> anyhow::Result<Self> {
        Ok(Self {
            name,
            rates: LOADS.map(|load| Result::new(load, Unit::PerSecond)),
            full_speed_after_s: 0,
            idle_kib: process.memory_kib()?,
            generator_load: Result::new("load generator", Unit::Percent),
            client: process.client(),
            process,
            read,
            write,
            carts: settings.carts as u64,
            kettles: 0,
        })
    }

    pub fn memory_kib(&self) -> anyhow::Result<u64> {
        self.process.memory_kib()
    }

    /// Sends it its first load, which has all kinds of requests, and fills the carts with many items.
    pub async fn warm_up(&mut self, seconds: usize) -> anyhow::Result<()> {
        eprintln!("  {} warms up for {seconds} s", self.name);
        let [read, _, write, keyed, _, new] = self.loads();
        let (kinds, mut rates) = ([(8, read), (3, write), (4, keyed), (1, new)], Vec::new());
        let (address, second) = (self.client.address(), Until::Elapsed(Duration::from_secs(1)));
        for _ in 0..seconds {
            rates.push(carts::mixed(&[address], &kinds, second).await?.per_second());
        }
        self.full_speed_after_s = seconds_to_full_speed(&rates);

        for product in 0..FULL_CART_ITEMS {
            let item = ITEM.replace("kettle", &format!("kettle-{product:02}"));
            let add = CartLoad::new("POST", &full(&self.write), &item, CartIds::New);
            add.once_each(address, FULL_CARTS).await?;
        }
        let read = self.client.get(&path(&full(&self.read), 0)).await;
        ensure!(read.header("etag").is_none(), "the response to a read is cached");
        let items = cart::items(&read.ok()).len();
        ensure!(items == FULL_CART_ITEMS, "a full cart has {items} items");

        let before = self.kettles_in(self.carts).await;
        let (keyed, item) =
            (self.client.with_header("idempotency-key", "twice"), ITEM.parse::<Value>()?);
        for _ in 0..2 {
            keyed.post(&path(&self.write, 0), &item).await.ok();
        }
        self.kettles = before + 1;
        Ok(())
    }

    /// Its carts may have left the memory while the others had their turns.
    pub async fn load_carts(&mut self, time: Duration) -> anyhow::Result<()> {
        let [_, _, write, ..] = self.loads();
        let address = self.client.address();
        self.kettles += write.once_each(address, self.carts).await?.calls as i64;
        self.kettles += write.run(address, time).await?.calls as i64;
        Ok(())
    }

    pub async fn write_with_keys(
        &mut self,
        callers: usize,
        time: Duration,
    ) -> anyhow::Result<Measured> {
        let [_, _, _, keyed, ..] = self.loads();
        let measured = keyed.run_with(callers, self.client.address(), time).await?;
        self.kettles += measured.calls as i64;
        Ok(measured)
    }

    pub async fn write_new_carts(&self, time: Duration) -> anyhow::Result<Measured> {
        let [.., new] = self.loads();
        new.run(self.client.address(), time).await
    }

    pub async fn round(&mut self, time: Duration) -> anyhow::Result<()> {
        let loads = self.loads();
        let [_, read_full, ..] = &loads;
        read_full.once_each(self.client.address(), FULL_CARTS).await?;
        self.load_carts(time / 4).await?;
        let address = self.client.address();
        let mut generator_load = 0.0_f64;
        for ((name, load), rate) in LOADS.into_iter().zip(&loads).zip(&mut self.rates) {
            let before = process::own_time(std::process::id())?;
            let measured = load.run(address, time).await?;
            let spent = process::own_time(std::process::id())? - before;
            generator_load = generator_load.max(spent.as_secs_f64() / measured.seconds);
            if matches!(name, "write" | "write with a key" | "one hot cart") {
                self.kettles += measured.calls as i64;
            }
            rate.measured(measured);
        }
        self.generator_load.value(100.0 * generator_load);
        Ok(())
    }

    /// Checks that each acknowledged write has taken effect once, and that a peer has its last ones after a kill.
    pub async fn check_stored(mut self) -> anyhow::Result<()> {
        let (found, expected) = (self.kettles_in(self.carts).await, self.kettles);
        ensure!(found == expected, "its carts hold {found} items after {expected} writes");
        // The fault tests kill Stead.
        if matches!(self.process, Process::Stead(_)) {
            return Ok(());
        }
        let expected = self.kettles_in(RECOVERED_CARTS).await + RECOVERED_CARTS as i64;
        let [_, _, write, ..] = self.loads();
        write.once_each(self.client.address(), RECOVERED_CARTS).await?;
        if let Process::Peer(peer) = self.process {
            self.process = Process::Peer(peer.kill_and_restart()?.into());
            self.client = self.process.client();
        }
        let found = self.kettles_in(RECOVERED_CARTS).await;
        ensure!(found == expected, "after a kill, {found} of {expected} items are left");
        Ok(())
    }

    /// In the order of [`LOADS`].
    fn loads(&self) -> [CartLoad; LOADS.len()] {
        let (any, add) =
            (CartIds::Among(self.carts), |ids| CartLoad::new("POST", &self.write, ITEM, ids));
        [
            CartLoad::new("GET", &self.read, "", any),
            CartLoad::new("GET", &full(&self.read), "", CartIds::Among(FULL_CARTS)),
            add(any),
            add(any).with_key(),
            add(CartIds::Among(1)),
            add(CartIds::New),
        ]
    }

    /// In so many of the first carts.
    async fn kettles_in(&self, carts: u64) -> i64 {
        let kettles = async |cart| {
            let read = self.client.get(&path(&self.read, cart)).await.ok();
            cart::items(&read).into_values().sum::<i64>()
        };
        let each = stream::iter(0..carts).map(kettles).buffer_unordered(16);
        each.collect::<Vec<_>>().await.into_iter().sum()
    }
}

impl Process {
    fn client(&self) -> Client {
        match self {
            Self::Stead(host) => host.services.clone(),
            Self::Peer(peer) => Client::new(&format!("http://{}", peer.address)),
        }
    }

    fn memory_kib(&self) -> anyhow::Result<u64> {
        let pids = match self {
            Self::Stead(host) => vec![host.pid()],
            Self::Peer(peer) => process::descendants(peer.pid())?,
        };
        pids.into_iter().map(process::proportional_kib).sum()
    }
}

fn path(template: &str, cart: u64) -> String {
    template.replace("{id}", &CartId(cart).to_string())
}

/// The same path for the carts with many items.
fn full(template: &str) -> String {
    template.replace("{id}", "full-{id}")
}

/// From the rate in each second. The final rate is the median of the last quarter.
fn seconds_to_full_speed(rates: &[f64]) -> usize {
    let last = median(rates[rates.len() * 3 / 4..].iter().copied());
    1 + rates.iter().take_while(|rate| **rate < FULL_SPEED * last).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_speed_is_reached_in_the_first_second_near_the_final_rate() {
        assert_eq!(seconds_to_full_speed(&[3.0, 40.0, 85.0, 92.0, 80.0, 99.0, 98.0, 102.0]), 4);
        assert_eq!(seconds_to_full_speed(&[100.0, 95.0]), 1);
    }
}
