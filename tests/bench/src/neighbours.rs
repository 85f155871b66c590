//! Measures the calls of one service while another service takes all that it can get.
//!
//! The service is called every 5 ms for 10 s. "Quiet" is the same without the overload. A timer or effect is timed until
//! a read sees its event, which includes two commits.

use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, ensure};
use serde_json::json;
use stead_tests::{Client, Host};
use tokio::task::JoinSet;

use crate::Settings;
use crate::report::{Result, Unit};

const GREEDY: &str = "misbehaving.v1.Misbehaving";
const NEIGHBOUR: &str = "misbehaving.v1.Neighbour";
/// Between two calls of the neighbour.
const PAUSE: Duration = Duration::from_millis(5);
const LOOK_EVERY: Duration = Duration::from_millis(1);
/// Fewer calls have no 99th percentile.
const CALLS_MIN: usize = 100;
const PATIENCE: Duration = Duration::from_secs(30);

/// The call of the neighbour that is timed.
#[derive(Clone, Copy)]
enum Probe {
    FirstCommand,
    LongCommand,
    LongReplay,
    Timer,
    Effect,
    Write,
}

/// Each of so many entities gets a command with this amount: once, or again and again.
#[derive(Clone, Copy)]
enum Abuse {
    Once(usize, &'static str, u64),
    Repeated(usize, &'static str),
    EndlessConstructors(usize),
}

const CASES: [(&str, Probe, Abuse); 7] = [
    (
        "first command, beside 2,000 constructors that loop",
        Probe::FirstCommand,
        Abuse::EndlessConstructors(2_000),
    ),
    ("command of 60 ms, beside 20 loops", Probe::LongCommand, Abuse::Repeated(20, "loop")),
    ("replay of 110 ms, beside 70 loops", Probe::LongReplay, Abuse::Repeated(70, "loop")),
    (
        "timer, beside 10 x 1,000 timers of 100 ms",
        Probe::Timer,
        Abuse::Once(10, "repeating-timers", 1_000),
    ),
    (
        "effect, beside 1,000 x 1,000 effects",
        Probe::Effect,
        Abuse::Once(1, "effects-of-effects", 1_000),
    ),
    (
        "effect, beside 20 x 100 x 100 effects",
        Probe::Effect,
        Abuse::Once(20, "effects-of-effects", 100),
    ),
    (
        "write, beside 30 entities with snapshots of 15 MB",
        Probe::Write,
        Abuse::Repeated(30, "large-snapshot"),
    ),
];

pub async fn all(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let mut rows = Vec::new();
    for (name, probe, abuse) in CASES {
        eprintln!("  {name}");
        let host = Host::with_guest("misbehaving").await;
        host.deploy("misbehaving-neighbour").await;
        let mut neighbour = Neighbour::new(&host).await?;
        let quiet = neighbour.times(probe, settings.time, 1).await?;
        let quiet = quiet[(quiet.len() - 1) * 99 / 100];
        let _callers = abuse.start(&host).await?;
        let mut row = Result::new(name, Unit::Ms);
        row.spread(
            neighbour.times(probe, settings.time * settings.rounds as u32, CALLS_MIN).await?,
        );
        row.note = Some(format!("quiet p99: {quiet:.1} ms"));
        rows.push(row);
    }
    Ok(rows)
}

/// Returns the number of the entity's events.
async fn ask(
    client: &Client,
    service: &str,
    id: &str,
    what: &str,
    amount: u64,
) -> anyhow::Result<u64> {
    let request = json!({"id": id, "what": what, "amount": amount});
    let answer = client.try_post(&format!("/{service}/Do"), &request).await;
    let answer = answer.map_err(|failure| anyhow!("{what} of {service} failed: {failure:?}"))?;
    Ok(answer["count"].as_str().context("an answer without a count")?.parse()?)
}

impl Abuse {
    /// Returns the tasks that keep calling.
    async fn start(self, host: &Host) -> anyhow::Result<JoinSet<()>> {
        // The neighbour keeps its own connection.
        let client = Client::new(host.services.base());
        let mut callers = JoinSet::new();
        let (count, prefix, what) = match self {
            Self::Once(count, what, amount) => {
                for number in 0..count {
                    ask(&client, GREEDY, &number.to_string(), what, amount).await?;
                }
                return Ok(callers);
            }
            Self::Repeated(count, what) => (count, "", what),
            Self::EndlessConstructors(count) => (count, "endless-", "count"),
        };
        for number in 0..count {
            let (client, id) = (client.clone(), format!("{prefix}{number}"));
            callers.spawn(async move {
                // A hundred at a time, or the neighbour would wait for the client's own connects.
                tokio::time::sleep(LOOK_EVERY * (number / 100 * 100) as u32).await;
                loop {
                    if ask(&client, GREEDY, &id, what, 0).await.is_err() {
                        tokio::time::sleep(LOOK_EVERY * count as u32).await;
                    }
                }
            });
        }
        Ok(callers)
    }
}

struct Neighbour<'a> {
    host: &'a Host,
    /// The turns of an empty loop that take a millisecond on a quiet node.
    turns_per_ms: u64,
    probes: u64,
}

impl<'a> Neighbour<'a> {
    async fn new(host: &'a Host) -> anyhow::Result<Self> {
        const TURNS: u64 = 100_000_000;
        let mut neighbour = Self { host, turns_per_ms: 0, probes: 0 };
        neighbour.ask("hot", "ok", 0).await?;
        let start = Instant::now();
        neighbour.ask("hot", "spin", TURNS).await?;
        neighbour.turns_per_ms = TURNS * 1_000 / start.elapsed().as_micros() as u64;
        neighbour.ask("slow", "slow-event", 110 * neighbour.turns_per_ms).await?;
        Ok(neighbour)
    }

    async fn ask(&self, id: &str, what: &str, amount: u64) -> anyhow::Result<u64> {
        ask(&self.host.services, NEIGHBOUR, id, what, amount).await
    }

    /// Sorted, in milliseconds.
    async fn times(
        &mut self,
        probe: Probe,
        lasts: Duration,
        calls_min: usize,
    ) -> anyhow::Result<Vec<f64>> {
        let (start, mut times) = (Instant::now(), Vec::new());
        while start.elapsed() < lasts || times.len() < calls_min {
            self.probes += 1;
            times.push(self.time(probe).await?.as_secs_f64() * 1_000.0);
            tokio::time::sleep(PAUSE).await;
        }
        times.sort_by(f64::total_cmp);
        Ok(times)
    }

    async fn time(&self, probe: Probe) -> anyhow::Result<Duration> {
        if let Probe::LongReplay = probe {
            self.host.passivate(NEIGHBOUR, "slow").await;
        }
        let start = Instant::now();
        match probe {
            Probe::FirstCommand => self.ask(&self.probes.to_string(), "ok", 0).await,
            Probe::LongCommand => self.ask("hot", "spin", 60 * self.turns_per_ms).await,
            Probe::LongReplay => self.ask("slow", "count", 0).await,
            Probe::Timer => self.ask("clock", "timer", 0).await,
            Probe::Effect => self.ask("hot", "effects", 1).await,
            Probe::Write => self.ask("hot", "ok", 0).await,
        }?;
        let target = match probe {
            Probe::Timer => "clock",
            Probe::Effect => "hot.0",
            _ => return Ok(start.elapsed()),
        };
        while self.ask(target, "count", 0).await? < self.probes {
            ensure!(start.elapsed() < PATIENCE, "{target} got no command in {PATIENCE:?}");
            tokio::time::sleep(LOOK_EVERY).await;
        }
        Ok(start.elapsed())
    }
}
