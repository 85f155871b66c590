use std::ops::RangeInclusive;

use proptest::prelude::*;

use super::{Cluster, REPLICAS, Step, config, steps, visible};
use crate::Replica;

/// The generations of replicas that a rolling restart leaves behind.
fn replicas(generations: u64) -> [RangeInclusive<Replica>; 1] {
    [Replica(1)..=Replica(generations * REPLICAS as u64)]
}

proptest! {
    #![proptest_config(config())]

    /// After each generation all is settled, and the next ones retire it at different times, if `retires`.
    #[test]
    fn retirement_changes_nothing_that_can_be_read(
        generations in proptest::collection::vec((steps(), steps()), 1..5),
        late in 0..REPLICAS,
    ) {
        let run = |retires: bool| {
            let mut cluster = Cluster::new();
            for (generation, (before, after)) in generations.iter().enumerate() {
                let departed = replicas(generation as u64);
                cluster.settle();
                cluster.first = 1 + (generation * REPLICAS) as u64;
                cluster.run(before.clone());
                for (replica, copy) in cluster.copies.iter_mut().enumerate() {
                    if retires && replica != late {
                        copy.retire(&departed);
                    }
                }
                cluster.run(after.clone());
                if retires {
                    cluster.copies[late].retire(&departed);
                }
            }
            cluster.settle();
            cluster
        };
        let (kept, retired) = (run(false), run(true));
        prop_assert_eq!(visible(&retired.copies[0]), visible(&kept.copies[0]));
        for copy in &retired.copies {
            prop_assert_eq!(copy, &retired.copies[0]);
            prop_assert_eq!(copy.hash(), retired.copies[0].hash());
            prop_assert!(copy.unpacked().seen.spans().len() <= 2 * REPLICAS);
            prop_assert!(copy.unpacked().seen.retired().len() <= 1);
        }
    }

    /// A node that was away comes back with what it had, after all others have retired who wrote it.
    #[test]
    fn old_copies_and_late_deltas_bring_nothing_back(before in steps(), after in steps()) {
        let mut cluster = Cluster::after(before);
        cluster.settle();
        let (old, late) = (cluster.copies[0].clone(), cluster.deltas.clone());
        cluster.first += REPLICAS as u64;
        for copy in &mut cluster.copies {
            copy.retire(&replicas(1));
        }
        let is_late = |step: &Step| matches!(step, Step::Deliver { .. });
        cluster.run(after.into_iter().filter(|step| !is_late(step)).collect());
        cluster.settle();
        let copy = cluster.copies[0].clone();
        for delta in &late {
            prop_assert!(!copy.clone().merge(delta));
        }
        let mut merged = copy.clone();
        merged.merge(&old);
        prop_assert_eq!(&merged, &copy);
        let mut merged = old.clone();
        merged.merge(&copy);
        prop_assert_eq!(&merged, &copy);
    }
}

#[test]
fn years_of_restarts_do_not_grow_a_counter() {
    let mut cluster = Cluster::new();
    for restart in 0..1_000 {
        cluster.first = 1 + restart * REPLICAS as u64;
        for replica in 0..REPLICAS {
            cluster.change(replica, vec![(0, super::Change::Add(1)), (1, super::Change::Add(2))]);
        }
        cluster.settle();
        for copy in &mut cluster.copies {
            copy.retire(&replicas(restart + 1));
        }
    }
    let copy = &cluster.copies[0];
    assert_eq!(visible(copy), ["/field: 3000", "/map/a: 6000"]);
    assert!(copy.encode().len() < 50, "{} bytes", copy.encode().len());
}
