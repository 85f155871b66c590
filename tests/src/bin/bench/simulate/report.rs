//! The tables of the simulation, and its section of the report.

use std::fmt::Write;
use std::time::Duration;

use crate::simulate::placement::SHARDS;
use crate::simulate::{CALM, Membership, PAUSE, Placement, QUIET, Simulated};

/// The heading of the section, which goes on until the end of the report.
const HEADING: &str = "## Membership and placement, simulated\n";

const PLACEMENT: [(&str, usize); 7] = [
    ("nodes", 5),
    ("fair share", 10),
    ("a join moves", 12),
    ("worst join", 10),
    ("leaver had", 10),
    ("a leave moves", 13),
    ("worst leave", 11),
];

const MEMBERSHIP: [(&str, usize); 7] = [
    ("nodes", 5),
    ("loss", 4),
    ("one knows of a death", 20),
    ("all know of a death", 19),
    ("all know of a join", 18),
    ("messages/s", 10),
    ("wrongly down", 17),
];

pub fn placement_header() -> String {
    line(PLACEMENT.map(|(name, width)| (name.to_owned(), width)))
}

pub fn placement_row(row: &Placement) -> String {
    line(with_widths(PLACEMENT, placement_cells(row)))
}

pub fn membership_header() -> String {
    line(MEMBERSHIP.map(|(name, width)| (name.to_owned(), width)))
}

pub fn membership_row(row: &Membership) -> String {
    line(with_widths(MEMBERSHIP, membership_cells(row)))
}

fn placement_cells(row: &Placement) -> [String; 7] {
    [
        row.nodes.to_string(),
        format!("{:.1}", SHARDS as f64 / (row.nodes + 1) as f64),
        percentile(&row.by_join, 50).to_string(),
        percentile(&row.by_join, 100).to_string(),
        percentile(&row.leaver_had, 50).to_string(),
        percentile(&row.by_leave, 50).to_string(),
        percentile(&row.by_leave, 100).to_string(),
    ]
}

fn membership_cells(row: &Membership) -> [String; 7] {
    let pair = |times: &[Duration]| {
        let seconds = |percent| percentile(times, percent).as_secs_f64();
        format!("{:.2} / {:.2} s", seconds(50), seconds(99))
    };
    let minutes = row.simulated.as_secs_f64() / 60.0;
    [
        row.nodes.to_string(),
        format!("{} %", row.loss_percent),
        pair(&row.down_first),
        pair(&row.down_all),
        pair(&row.joined),
        format!("{:.1}", row.messages_per_second),
        format!("{} in {minutes:.0} min", row.wrongly_down),
    ]
}

/// The percentile by nearest rank.
pub fn percentile<T: Copy>(sorted: &[T], percent: usize) -> T {
    let rank = (sorted.len() * percent).div_ceil(100).clamp(1, sorted.len());
    sorted[rank - 1]
}

fn with_widths(columns: [(&str, usize); 7], cells: [String; 7]) -> [(String, usize); 7] {
    let mut widths = columns.into_iter().map(|(_, width)| width);
    cells.map(|cell| (cell, widths.next().unwrap_or_default()))
}

fn line(cells: [(String, usize); 7]) -> String {
    cells.map(|(cell, width)| format!("{cell:>width$}")).join("  ")
}

fn table(columns: [(&str, usize); 7], rows: impl Iterator<Item = [String; 7]>) -> String {
    let mut text =
        format!("| {} |\n|{}\n", columns.map(|(name, _)| name).join(" | "), "---:|".repeat(7));
    for row in rows {
        let _ = writeln!(text, "| {} |", row.join(" | "));
    }
    text
}

pub fn markdown(simulated: &Simulated) -> String {
    let Simulated { rounds, placements, memberships } = simulated;
    format!(
        "{HEADING}
`cargo xtask bench --simulate` wrote this section. The numbers describe the algorithms, not a machine: the
host's own code runs with a simulated clock, and the same seeds produce the same numbers anywhere.

{placements}
Number of shards that move, for {SHARDS} shards on nodes of equal capacity. After a cluster's first placement,
a node joins and then a random one leaves, {rounds} times, each time from the owners of the time before. The
table has the medians and the worst cases. The fair share is that after the join. At least the shards of the
leaving node must move. A joining node receives 0.9 of its fair share, rounded down.

{memberships}
![Time until all know of a death and of a join, by number of nodes](membership.svg)

Membership with the default times (see [cluster.md](cluster.md#membership)), over a simulated network that
delays each message by 0.2 to 2 ms and loses none or 10 % of them.

- Nodes start 10 ms after each other. Each announces itself to two others, at once and every 5 s.
- When every node knows all others, {calm} s pass. Then messages are counted for {quiet} s: those that a node
  sends in a second, including lost ones.
- Then a random node is killed and, when every node knows that, a new one is started, {rounds} times, with
  pauses of {pause} s. Times are the median and the 99th percentile, from the kill or the start until one
  node, or every other node, has noticed.
- *Wrongly down* counts how often a running node was declared down, and came back, in the simulated time of
  all rounds.
- Each line is one cluster, with the seed 1,000 x nodes + loss in percent. The simulation leaves out
  encryption, sockets and the notes of members.
",
        placements = table(PLACEMENT, placements.iter().map(placement_cells)),
        memberships = table(MEMBERSHIP, memberships.iter().map(membership_cells)),
        calm = CALM.as_secs(),
        quiet = QUIET.as_secs(),
        pause = PAUSE.as_secs(),
    )
}
