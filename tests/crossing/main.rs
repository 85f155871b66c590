//! Crosses each kind of work, in each state, with each act of an operator, on the real binary.
//!
//! `table.rs` says how each cell ends. docs/internals/tests.md says how to run a part of them.

mod cell;

mod table;

mod variant;

mod rig;

mod setup;

mod acts;

mod verdict;

mod trial;

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;

use futures_util::{FutureExt, StreamExt, stream};
use stead_tests::nats::NatsServer;

use cell::{Act, Cell, State};
use table::End;
use verdict::Faults;

/// A host mostly waits for its clock.
const HOSTS_AT_ONCE: usize = 8;

#[tokio::test]
async fn each_kind_of_work_in_each_state_ends_as_the_table_says_after_each_act() {
    let groups = cells_by_host();
    let cells: usize = groups.iter().map(Vec::len).sum();
    assert!(cells > 0, "STEAD_TEST_CELLS matches no cell that can occur");
    variant::compile_all().await;
    let mut trials = stream::iter(groups).map(try_on_one_host).buffer_unordered(HOSTS_AT_ONCE);
    let mut all = Faults::default();
    while let Some(faults) = trials.next().await {
        all.wrong_ends.extend(faults.wrong_ends);
        all.wrong_counts.extend(faults.wrong_counts);
    }
    all.wrong_ends.sort();
    all.wrong_counts.sort();
    println!("{cells} cells were tried");
    assert!(
        all.wrong_ends.is_empty() && all.wrong_counts.is_empty(),
        "wrong ends:\n{}\n\nwrong counts of dropped work:\n{}",
        all.wrong_ends.join("\n"),
        all.wrong_counts.join("\n")
    );
}

/// The cells of an act share a host. But work stays due only in a paused store, and one cell can prevent a whole copy.
fn cells_by_host() -> Vec<Vec<Cell>> {
    let wanted = std::env::var("STEAD_TEST_CELLS").unwrap_or_default();
    let mut groups: BTreeMap<_, Vec<Cell>> = BTreeMap::new();
    for cell in Cell::all() {
        if !wanted.split(',').any(|part| cell.to_string().contains(part)) {
            continue;
        }
        let end = table::end(cell);
        if let End::CannotOccur(reason) = end {
            if wanted == cell.to_string() {
                println!("{cell} cannot occur: {reason}");
            }
            continue;
        }
        let prevents_copy = cell.act == Act::Copy && matches!(end, End::Refused(..));
        groups.entry((cell.state == State::Due, cell.act, prevents_copy)).or_default().push(cell);
    }
    groups.into_values().collect()
}

/// A panic must not hide what the other hosts find.
async fn try_on_one_host(cells: Vec<Cell>) -> Faults {
    let mut faults = Faults::default();
    let Some(broker) = NatsServer::start(&[rig::TOPIC]).await else { return faults };
    let first = cells[0];
    let ran = AssertUnwindSafe(trial::run(broker, cells, &mut faults)).catch_unwind().await;
    if let Err(panic) = ran {
        let reason = panic.downcast_ref::<String>().map_or("see above", String::as_str);
        faults.wrong_ends.push(format!("{first} and the other cells of its host: {reason}"));
    }
    faults
}
