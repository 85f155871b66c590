use proptest::collection::vec;
use proptest::prelude::*;

use super::{Cluster, config, steps};
use crate::{Data, Malformed, Replica};

proptest! {
    #![proptest_config(config())]

    #[test]
    fn encodings_round_trip(steps in steps(), retired in any::<bool>()) {
        let mut cluster = Cluster::after(steps);
        if retired {
            cluster.settle();
            cluster.copies[0].retire(&[Replica(2)..=Replica(3), Replica(9)..=Replica(9)]);
        }
        for data in cluster.copies.iter().chain(&cluster.deltas) {
            prop_assert_eq!(&Data::decode(&data.encode()).unwrap(), data);
        }
    }

    #[test]
    fn damaged_bytes_are_refused_or_read_but_never_panic(
        steps in steps(),
        damage in vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
        end in any::<prop::sample::Index>(),
    ) {
        let cluster = Cluster::after(steps);
        for data in cluster.copies.iter().chain(&cluster.deltas) {
            let mut bytes = data.encode();
            prop_assert!(Data::decode(&bytes[..end.index(bytes.len())]).is_err());
            for (at, byte) in &damage {
                let at = at.index(bytes.len());
                bytes[at] = *byte;
            }
            if let Ok(read) = Data::decode(&bytes) {
                let mut merged = data.clone();
                merged.merge(&read);
                prop_assert_eq!(&Data::decode(&read.encode()).unwrap(), &read);
            }
        }
    }

    #[test]
    fn any_bytes_may_arrive(bytes in vec(any::<u8>(), 0..200)) {
        let _ = Data::decode(&bytes);
        let _ = Data::decode(&[&[1, 0, 0, 0][..], &bytes].concat());
    }
}

#[test]
fn a_newer_version_is_named() {
    assert_eq!(Data::decode(&[2, 0]), Err(Malformed::Version(2)));
}

#[test]
fn nesting_has_a_bound() {
    let level = [1, 1, b'a', 6];
    let bytes = [&[1, 0, 0, 0][..], &level.repeat(100_000)].concat();
    assert_eq!(Data::decode(&bytes), Err(Malformed::Deep));
}

#[test]
fn a_length_that_is_a_lie_reserves_no_memory() {
    let bytes = [1, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f, 1, 1];
    assert_eq!(Data::decode(&bytes), Err(Malformed::Short));
}
