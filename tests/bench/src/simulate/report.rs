//! The tables of the simulation.

use std::fmt::Write;
use std::time::Duration;

use crate::simulate::placement::SHARDS;
use crate::simulate::{Membership, Placement, Simulated};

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

pub fn placement_table(simulated: &Simulated) -> String {
    table(PLACEMENT, simulated.placements.iter().map(placement_cells))
}

pub fn membership_table(simulated: &Simulated) -> String {
    table(MEMBERSHIP, simulated.memberships.iter().map(membership_cells))
}
