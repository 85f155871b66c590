//! The rows of the report, and the report itself.

use std::fmt::Write;
use std::process::Command;

use crate::load::Measured;
use crate::{Settings, TURNS, process};

/// One row.
pub struct Result {
    name: String,
    unit: Unit,
    goal: Goal,
    values: Vec<f64>,
    latencies_ms: Vec<(f64, f64)>,
    pub note: Option<String>,
}

#[derive(Clone, Copy)]
pub enum Unit {
    PerSecond,
    EventsPerSecond,
    Bytes,
    Nanos,
    Percent,
    Kib,
    Micros,
    Ms,
    Seconds,
}

#[derive(Clone, Copy)]
pub enum Goal {
    /// None: the row is for comparison.
    None,
    AtLeast(f64),
    AtMost(f64),
    /// At least this share of another row.
    Share(usize, f64),
    /// At least this share of another row, with its name.
    ShareOf(usize, f64, &'static str),
    /// The 99th percentile, at most.
    P99(f64),
    /// Half of the values below the first limit, and all below the second.
    HalfAndAll(f64, f64),
    /// At least this value, and at least this many times another row.
    Both(f64, usize, f64),
}

impl Result {
    pub fn new(name: &str, unit: Unit, goal: Goal) -> Self {
        Self { name: name.into(), unit, goal, values: vec![], latencies_ms: vec![], note: None }
    }

    pub fn value(&mut self, value: f64) {
        self.values.push(value);
    }

    /// Sets many sorted values of one run; the row shows their median and percentiles.
    pub fn spread(&mut self, sorted: Vec<f64>) {
        let at = |percent: usize| sorted[(sorted.len() - 1) * percent / 100];
        self.latencies_ms.push((at(50), at(99)));
        self.values = sorted;
    }

    pub fn measured(&mut self, measured: Measured) {
        let ms = |percent| f64::from(measured.percentile_us(percent)) / 1_000.0;
        self.values.push(measured.per_second());
        self.latencies_ms.push((ms(50), ms(99)));
    }

    fn median(&self) -> f64 {
        median(self.values.iter().copied())
    }

    /// Compares the rows round by round, so that a change of the machine's speed affects both sides.
    fn share_of(&self, other: &Self) -> f64 {
        median(self.values.iter().zip(&other.values).map(|(own, other)| own / other))
    }

    fn latency(&self) -> String {
        if self.latencies_ms.is_empty() {
            return String::new();
        }
        let p50 = median(self.latencies_ms.iter().map(|(p50, _)| *p50));
        let p99 = median(self.latencies_ms.iter().map(|(_, p99)| *p99));
        format!("{p50:.1} / {p99:.1}")
    }

    fn range(&self) -> String {
        if self.values.len() < 2 {
            return String::new();
        }
        let low = self.values.iter().copied().fold(f64::INFINITY, f64::min);
        let high = self.values.iter().copied().fold(0.0, f64::max);
        format!("{} to {}", self.unit.number(low), self.unit.number(high))
    }
}

/// Adjusts references to other rows when `by` rows are inserted before these.
pub fn shift(results: &mut [Result], by: usize) {
    for result in results {
        match &mut result.goal {
            Goal::Share(row, _) | Goal::ShareOf(row, ..) | Goal::Both(_, row, _) => *row += by,
            Goal::None
            | Goal::AtLeast(_)
            | Goal::AtMost(_)
            | Goal::P99(_)
            | Goal::HalfAndAll(..) => {}
        }
    }
}

impl Unit {
    fn number(self, value: f64) -> String {
        match self {
            Unit::Nanos => thousands(value),
            Unit::Percent => format!("{value:.2}"),
            Unit::PerSecond if value < 100.0 => format!("{value:.1}"),
            Unit::PerSecond | Unit::EventsPerSecond | Unit::Bytes => thousands(value),
            Unit::Kib | Unit::Micros | Unit::Ms | Unit::Seconds => format!("{value:.1}"),
        }
    }

    fn name(self) -> &'static str {
        match self {
            Unit::PerSecond => "/s",
            Unit::EventsPerSecond => "events/s",
            Unit::Bytes => "bytes",
            Unit::Nanos => "ns",
            Unit::Percent => "%",
            Unit::Kib => "KiB",
            Unit::Micros => "µs",
            Unit::Ms => "ms",
            Unit::Seconds => "s",
        }
    }
}

pub struct Report {
    settings: Settings,
    results: Vec<Result>,
}

const HEADER: [&str; 6] = ["what", "median", "lowest to highest", "p50 / p99 ms", "goal", "met"];

impl Report {
    pub fn new(settings: &Settings, results: Vec<Result>) -> Self {
        Self { settings: settings.clone(), results }
    }

    fn rows(&self) -> Vec<[String; 6]> {
        let rows = self.results.iter().map(|result| {
            let (goal, met) = self.judge(result);
            let median = format!("{} {}", result.unit.number(result.median()), result.unit.name());
            let name = match &result.note {
                Some(note) => format!("{} ({note})", result.name),
                None => result.name.clone(),
            };
            [name, median, result.range(), result.latency(), goal, met.into()]
        });
        rows.collect()
    }

    fn judge(&self, result: &Result) -> (String, &'static str) {
        let (value, unit) = (result.median(), result.unit);
        let text = |number: f64| format!("{} {}", unit.number(number), unit.name());
        let (goal, met) = match result.goal {
            Goal::None => return (String::new(), ""),
            Goal::AtLeast(least) => (format!("at least {}", text(least)), value >= least),
            Goal::AtMost(most) => (format!("at most {}", text(most)), value <= most),
            Goal::Share(row, share) => {
                let reached = result.share_of(&self.results[row]);
                let goal = format!("at least {share} of hyper; is {reached:.2}");
                (goal, reached >= share)
            }
            Goal::ShareOf(row, share, whose) => {
                let reached = result.share_of(&self.results[row]);
                (format!("at least {share} of {whose}; is {reached:.2}"), reached >= share)
            }
            Goal::P99(most) => {
                let p99 = median(result.latencies_ms.iter().map(|(_, p99)| *p99));
                (format!("p99 at most {most} ms"), p99 <= most)
            }
            Goal::HalfAndAll(half, all) => {
                let longest = result.values.last().copied().unwrap_or_default();
                let goal = format!("half below {}, all below {}", text(half), text(all));
                (goal, value < half && longest < all)
            }
            Goal::Both(least, row, times) => {
                let reached = result.share_of(&self.results[row]);
                let goal =
                    format!("at least {} and {times} x SQLite; is {reached:.1} x", text(least));
                (goal, value >= least && reached >= times)
            }
        };
        (goal, if met { "yes" } else { "no" })
    }

    /// Formats the rows for a terminal.
    pub fn table(&self) -> String {
        let mut lines = vec![HEADER.map(String::from)];
        lines.extend(self.rows());
        let widths: [usize; 6] = std::array::from_fn(|column| {
            lines.iter().map(|line| line[column].chars().count()).max().unwrap_or_default()
        });
        let mut text = String::from("\n");
        for line in &lines {
            for (column, cell) in line.iter().enumerate() {
                let width = widths[column];
                let _ = match column {
                    1..=3 => write!(text, "{cell:>width$}  "),
                    _ => write!(text, "{cell:<width$}  "),
                };
            }
            text.truncate(text.trim_end().len());
            text.push('\n');
        }
        text
    }

    /// The rows for a page, below where and when they were measured.
    pub fn markdown_table(&self) -> String {
        let header = HEADER.join(" | ");
        let mut text = format!("{}\n| {header} |\n|---|---:|---:|---:|---|---|\n", origin());
        for row in self.rows() {
            let _ = writeln!(text, "| {} |", row.join(" | "));
        }
        text
    }

    pub fn markdown(&self) -> String {
        let Settings { rounds, time, carts, replay_carts, starts, .. } = &self.settings;
        format!(
            "# Benchmarks

`cargo xtask bench` measured this table in one run. Each section below names its own command.

{table}
### Method

The release build of the host and the load generator share the machine. There is no network between them, and
each takes processor time from the other. The load generator is one thread. It writes prepared requests to
keep-alive HTTP/1.1 connections (64 or 512), waits on each for the answer before it sends the next request,
and stops with an error if an answer is not a 200. The bare hyper server, in a process of its own, answers `hello` to the same
generator: no server on hyper can be faster here. A share of another row is the median of the shares in each round.

| row | measures |
|---|---|
| throughput | The median of {rounds} rounds of {seconds} s. Each round measures all rows in turn, so that a slow minute affects all of them. Bare hyper and the reads of small carts over Connect and JSON take {TURNS} short turns in each round. There are {carts} carts in memory. |
| read | `GetCart`, of a cart with one item unless the row says otherwise |
| at half that rate | Four requests leave at each tick of a precise timer. The latency runs from the sending of a request to its answer. |
| gRPC | Unary calls on 4 connections with 16 streams each. The client is hyper's, which takes much more processor time than the load generator. |
| durable | `AddItem`: one event, answered when it is on disk (WAL, synchronous=FULL) |
| SQLite alone | Commits of one row of 100 bytes, in another file on the same disk with the same settings |
| bytes written | `write_bytes` of `/proc/<pid>/io`, including checkpoints |
| replay | A restart, then one read of each of {replay_carts} carts that have 99 events and no snapshot. The rate is events by total time, including the calls. |
| first commands | `AddItem` for carts that do not exist yet |
| resident memory | What the carts, with one item each and an own Wasm instance each, add to VmRSS |
| first answer | {starts} starts after kill -9, with the module compiled already: reading the journal, listening, one call with a replay |
| read of an entity, action, durable command, effect | Calls with JSON to the model of the compatibility tests. A command with an effect counts when the other entity has stored the result. |
| timers | 1,000 entities set ten timers each, 100 ms apart and some seconds ahead. The delay runs from when the last timers are due until their last command is durable. |
| consumer and view | Both begin at the same time with the first of 100 events of each of {carts} entities. |
| workflow steps | The checkout example: of three steps, two are durable commands of other entities and one is an action. The time runs from the first order to the end of the last. |
| PostgreSQL | A private PostgreSQL 15 on the same machine, with durable commits. It shares the two processors with the nodes and the load generator. |
| through another node | A drained node, which owns nothing and forwards every call. It is measured in turn with the owner in every round. |
| store statements | Counted by `pg_stat_statements` over 20 s without calls, for each of three nodes with 1,024 shards. (`xact_commit` of the database is nearly twice as high.) |
| pause, unavailable | 64 customers add an item to their own cart every few milliseconds, through the nodes that stay. The value is the longest time between two acknowledgements of a cart. After a kill, only carts that waited count: the others were on other nodes. |
",
            table = self.markdown_table(),
            seconds = time.as_secs_f64(),
        )
    }
}

/// Where and when something was measured.
pub fn origin() -> String {
    let date = output("date", &["-u", "+%Y-%m-%d %H:%M UTC"]);
    let commit = output("git", &["rev-parse", "--short", "HEAD"]);
    let is_guided = std::env::var_os("STEAD_BENCH_PGO").is_some();
    let build = if is_guided { ", with `--pgo`" } else { "" };
    format!("- machine: {}\n- date: {date}, commit {commit}{build}\n", process::machine())
}

fn output(program: &str, arguments: &[&str]) -> String {
    match Command::new(program).args(arguments).output() {
        Ok(output) => String::from_utf8_lossy(&output.stdout).trim().to_owned(),
        Err(_) => "unknown".into(),
    }
}

fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<_> = values.collect();
    values.sort_by(f64::total_cmp);
    match values.len() {
        0 => 0.0,
        odd if odd % 2 == 1 => values[odd / 2],
        even => (values[even / 2 - 1] + values[even / 2]) / 2.0,
    }
}

/// `12,345`
pub fn thousands(value: f64) -> String {
    let digits = format!("{value:.0}");
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at) % 3 == 0 {
            text.push(',');
        }
        text.push(digit);
    }
    text
}
