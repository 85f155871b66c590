//! The rows of the report, and the report itself.

use std::fmt::Write;

use crate::load::Measured;
use crate::process;

/// One row.
pub struct Result {
    name: String,
    unit: Unit,
    is_detail: bool,
    values: Vec<f64>,
    latencies_ms: Vec<(f64, f64)>,
    pub note: Option<String>,
}

#[derive(Clone, Copy)]
pub enum Unit {
    PerSecond,
    EventsPerSecond,
    Bytes,
    Percent,
    Kib,
    Micros,
    Ms,
    Seconds,
}

impl Result {
    pub fn new(name: &str, unit: Unit) -> Self {
        Self {
            name: name.into(),
            unit,
            is_detail: false,
            values: vec![],
            latencies_ms: vec![],
            note: None,
        }
    }

    /// A row with one value.
    pub fn of(name: &str, unit: Unit, value: f64) -> Self {
        Self { values: vec![value], ..Self::new(name, unit) }
    }

    /// Only the terminal shows such a row, so that the page has each figure once.
    pub fn detail(self) -> Self {
        Self { is_detail: true, ..self }
    }

    pub fn of_store(self, store: &str) -> Self {
        Self { name: format!("{store}: {}", self.name), ..self }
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

    pub fn mean(&self) -> f64 {
        self.values.iter().sum::<f64>() / self.values.len() as f64
    }

    pub fn median(&self) -> f64 {
        median(self.values.iter().copied())
    }

    /// Compares the rows round by round, so that a change of the machine's speed affects both sides.
    pub fn compared(&self, other: &Self, name: &str) -> String {
        format!("{:.2}× {name}", self.share_of(other))
    }

    pub fn share_of(&self, other: &Self) -> f64 {
        median(self.values.iter().zip(&other.values).map(|(own, other)| own / other))
    }

    fn cells(&self) -> [String; 4] {
        let name = match &self.note {
            Some(note) => format!("{} ({note})", self.name),
            None => self.name.clone(),
        };
        let median = self.unit.number(self.median()) + self.unit.suffix();
        [name, median, self.range(), self.latency()]
    }

    fn latency(&self) -> String {
        if self.latencies_ms.is_empty() {
            return String::new();
        }
        let p50 = median(self.latencies_ms.iter().map(|(p50, _)| *p50));
        let p99 = median(self.latencies_ms.iter().map(|(_, p99)| *p99));
        format!("{p50:.1}/{p99:.1}")
    }

    fn range(&self) -> String {
        if self.values.len() < 2 {
            return String::new();
        }
        let low = self.values.iter().copied().fold(f64::INFINITY, f64::min);
        let high = self.values.iter().copied().fold(0.0, f64::max);
        format!("{}–{}", self.unit.number(low), self.unit.number(high))
    }
}

impl Unit {
    fn number(self, value: f64) -> String {
        match self {
            Unit::Kib if value >= 1_000.0 => thousands(value),
            Unit::Percent => format!("{value:.2}"),
            Unit::PerSecond if value < 100.0 => format!("{value:.1}"),
            Unit::PerSecond | Unit::EventsPerSecond | Unit::Bytes => thousands(value),
            Unit::Kib | Unit::Micros | Unit::Ms | Unit::Seconds => format!("{value:.1}"),
        }
    }

    fn suffix(self) -> &'static str {
        match self {
            Unit::PerSecond => "/s",
            Unit::EventsPerSecond => " events/s",
            Unit::Bytes => " bytes",
            Unit::Percent => " %",
            Unit::Kib => " KiB",
            Unit::Micros => " µs",
            Unit::Ms => " ms",
            Unit::Seconds => " s",
        }
    }
}

pub struct Report {
    results: Vec<Result>,
}

const HEADER: [&str; 4] = ["what", "median", "range", "p50/p99 ms"];

impl Report {
    pub fn new(results: Vec<Result>) -> Self {
        Self { results }
    }

    /// Formats the rows for a terminal.
    pub fn table(&self) -> String {
        let mut lines = vec![HEADER.map(String::from)];
        lines.extend(self.results.iter().map(Result::cells));
        let widths: [usize; 4] = std::array::from_fn(|column| {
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

    /// Formats the rows for a page, without details.
    pub fn markdown(&self) -> String {
        let mut text = format!("| {} |\n|---|---:|---:|---:|\n", HEADER.join(" | "));
        for result in self.results.iter().filter(|result| !result.is_detail) {
            let _ = writeln!(text, "| {} |", result.cells().join(" | "));
        }
        text
    }
}

/// The command and the machine of a table. `part` is the flag that selects it, if it needs one.
pub fn origin<'a>(flags: impl Iterator<Item = &'a str>) -> String {
    let flags = flags.chain(std::env::var_os("STEAD_BENCH_PGO").map(|_| "pgo"));
    let flags: String = flags.flat_map(|flag| [" --", flag]).collect();
    format!("`cargo xtask bench{flags}` on {}:", process::machine())
}

pub fn median(values: impl Iterator<Item = f64>) -> f64 {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_has_the_share_of_a_baseline_but_not_its_row() {
        let mut rust = Result::new("read, Rust", Unit::PerSecond).detail();
        let mut python = Result::new("read, Python", Unit::PerSecond);
        for (fast, slow) in [(4_000.0, 1_000.0), (8_000.0, 2_000.0), (3_000.0, 3_000.0)] {
            rust.value(fast);
            python.value(slow);
        }
        python.note = Some(python.compared(&rust, "Rust"));
        let report = Report::new(vec![rust, python]);
        assert!(report.table().contains("read, Rust"));
        let page = report.markdown();
        let rows: Vec<_> = page.lines().skip(2).collect();
        assert_eq!(rows, ["| read, Python (0.25× Rust) | 2,000/s | 1,000–3,000 |  |"]);
    }
}
