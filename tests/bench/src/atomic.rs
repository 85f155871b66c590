//! Measures transfers as atomic commands, beside Node.js with a PostgreSQL transaction for each.

use std::io::Write as _;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use serde_json::json;
use stead_tests::Client;
use stead_tests::together::{GUEST, get, path};

use crate::carts::{CONNECTIONS, CartId, random};
use crate::load::{self, Measured, Requests, Until};
use crate::report::{Result, Unit};
use crate::{Settings, cluster, peers};

const BALANCE: i64 = 1_000_000_000;

/// Makes the source and the target of a transfer from two different accounts, neither of which is 0.
type Pairing = fn(u64, u64) -> (u64, u64);

const LOADS: [(&str, Pairing); 3] = [
    ("uniform accounts", |from, to| (from, to)),
    ("one source account", |_, to| (0, to)),
    ("one hot participant", |from, _| (from, 0)),
];

struct Bank {
    name: String,
    client: Client,
    accounts: u64,
    rates: [Result; LOADS.len()],
}

/// The table in Markdown.
pub async fn table(settings: &Settings) -> anyhow::Result<String> {
    let (server, accounts) = (cluster::server_with(&[]), settings.carts as u64);
    let (mut hosts, mut banks) = (Vec::new(), Vec::new());
    for (name, server) in
        [("Stead, Rust, SQLite", None), ("Stead, Rust, PostgreSQL", Some(&server))]
    {
        let host = cluster::single_node(server, |options| options).await?;
        host.deploy(GUEST).await;
        banks.push(Bank::open(name, host.services.address(), accounts).await?);
        hosts.push(host);
    }
    let peer = peers::Peer::start("pg", Some(&server))?;
    banks.push(Bank::open(&peer.version, &peer.address, accounts).await?);
    for round in 0..settings.rounds {
        eprintln!("  round {} of {}", round + 1, settings.rounds);
        for bank in &mut banks {
            let measured = bank.round(settings.time).await;
            measured.with_context(|| bank.name.clone())?;
        }
    }
    for bank in &banks {
        let mut gained = 0;
        for account in 0..accounts {
            gained += bank.balance(account).await? - BALANCE;
        }
        ensure!(gained == 0, "{}: the accounts have gained {gained}", bank.name);
    }
    let rows: Vec<_> = banks.iter().map(|bank| (bank.name.as_str(), &bank.rates[..])).collect();
    let compared = [
        (0, 2, "Stead on SQLite ÷ Node.js with `pg`"),
        (1, 2, "Stead on PostgreSQL ÷ Node.js with `pg`"),
    ];
    peers::markdown("transfers", &LOADS.map(|load| load.0), &rows, &compared)
}

impl Bank {
    async fn open(name: &str, address: &str, accounts: u64) -> anyhow::Result<Self> {
        let deposit = |account| {
            let body = json!({"id": CartId(account).to_string(), "amount": BALANCE}).to_string();
            load::request("POST", &path("Accounts/Add"), "application/json", body.as_bytes())
        };
        let deposits = Requests::Prepared((0..accounts).map(deposit).collect());
        load::run(&[address], deposits, CONNECTIONS, Until::Sent).await?;
        let rates = LOADS.map(|load| Result::new(load.0, Unit::PerSecond));
        Ok(Self {
            name: name.into(),
            client: Client::new(&format!("http://{address}")),
            accounts,
            rates,
        })
    }

    async fn balance(&self, account: u64) -> anyhow::Result<i64> {
        let found = get(&self.client, "Accounts", &CartId(account).to_string()).await;
        found["amount"].as_i64().context("an account has no balance")
    }

    async fn round(&mut self, time: Duration) -> anyhow::Result<()> {
        self.transfer(LOADS[0].1, time / 4).await?;
        for (index, (name, pairing)) in LOADS.into_iter().enumerate() {
            let before = self.balance(0).await?;
            let measured = self.transfer(pairing, time).await?;
            let (moved, calls) = (self.balance(0).await?.abs_diff(before), measured.calls);
            ensure!(index == 0 || moved == calls, "{name}: {calls} transfers have moved {moved}");
            self.rates[index].measured(measured);
        }
        Ok(())
    }

    async fn transfer(&self, pairing: Pairing, time: Duration) -> anyhow::Result<Measured> {
        let (path, others) = (path("Accounts/Transfer"), self.accounts - 1);
        let make = move |out: &mut Vec<u8>| {
            let mut random = random();
            let first = random.below(others);
            let (from, to) =
                pairing(1 + first, 1 + (first + 1 + random.below(others - 1)) % others);
            let body =
                format!(r#"{{"id":"{}","amount":1,"others":["{}"]}}"#, CartId(from), CartId(to));
            // A vector takes all that is written.
            _ = write!(
                out,
                "POST {path} HTTP/1.1\r\nhost: stead\r\nidempotency-key: {:016x}----{:016x}\r\n\
                 content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
                random.number(),
                random.number(),
                body.len()
            );
        };
        let requests = Requests::Made(Arc::new(make));
        load::run(&[self.client.address()], requests, CONNECTIONS, Until::Elapsed(time)).await
    }
}
