//! The memory that entities take.

use std::time::Duration;

use super::network::{Cluster, GOOD, counter};
use crate::replicated::copies::{Copies, CopiesFull};
use crate::replicated::knowledge::{Knowledge, ReplicaChange};
use stead_common::Address;
use stead_crdt::{Context, Edit, Replica};

/// Merges what a command does to an entity.
fn change(copies: &Copies, address: Address, run: impl Fn(&mut Edit)) -> Result<bool, CopiesFull> {
    let Knowledge::Data(data) = copies.usable(&address, false).unwrap_or_default().0 else {
        panic!("nothing deletes it")
    };
    let context = Context { replica: Replica(1), now_ms: 0, members: [].into() };
    let mut edit = Edit::new(data, context);
    run(&mut edit);
    let knowledge = Knowledge::Data(edit.finish().unwrap().1);
    copies.merge(&ReplicaChange { address, knowledge, is_durable: false, is_whole: false }, 0)
}

fn insert(copies: &Copies, address: Address, n: u8) -> Result<bool, CopiesFull> {
    change(copies, address, |edit| _ = edit.set_insert(&[b"set"], &[n; 500]))
}

/// Returns the element that had no room.
fn fill(copies: &Copies) -> u8 {
    (0..100).find(|n| insert(copies, counter("a"), *n) == Err(CopiesFull)).expect("it gets full")
}

#[test]
fn a_full_node_takes_removals_and_has_room_again_after_them() {
    let copies = Copies::bounded(20_000);
    let refused = fill(&copies);
    for n in 0..6 {
        let remove = |edit: &mut Edit| _ = edit.set_remove(&[b"set"], &[n; 500]);
        assert_eq!(change(&copies, counter("a"), remove), Ok(true));
    }
    assert_eq!(insert(&copies, counter("a"), refused), Ok(true));
}

#[test]
fn a_type_that_takes_all_its_room_leaves_room_for_another() {
    let copies = Copies::bounded(20_000);
    fill(&copies);
    for n in 0..3 {
        assert_eq!(insert(&copies, Address::new("another", "a"), n), Ok(true));
    }
}

#[tokio::test(start_paused = true)]
async fn nodes_that_forget_an_old_deletion_at_different_times_do_not_remind_each_other() {
    let mut cluster = Cluster::of(1, GOOD).await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    cluster.add();
    for (id, is_durable) in [("in memory", false), ("durable", true)] {
        let knowledge = Knowledge::Deleted { at_ms: 1 };
        let deletion =
            ReplicaChange { address: counter(id), knowledge, is_durable, is_whole: false };
        cluster.nodes[0].replicated.inner.replication.change(&deletion, None).unwrap();
    }
    cluster.equal_within(Duration::from_secs(10)).await;
    tokio::time::sleep(Duration::from_secs(315)).await;
    for node in &cluster.nodes {
        assert_eq!(node.replicated.inner.replication.copies.len(), 0);
    }
}
