//! A port's memory for the bodies of requests, of which one address gets only a part.
//!
//! Addresses are hashed to a fixed number of parts, so a request takes no lock and a flood of addresses no memory.

use std::hash::BuildHasher as _;
use std::net::IpAddr;
use std::sync::Arc;

use crate::limits::ADDRESS_BODY_COUNTS;
use stead_common::budget::{Budget, network_of};

pub struct BodyBudgets {
    hasher: foldhash::quality::RandomState,
    parts: Vec<Arc<Budget>>,
}

impl BodyBudgets {
    pub fn new(bytes_max: usize, address_bytes_max: usize) -> Self {
        let whole = Arc::new(Budget::new(bytes_max));
        let part =
            || Arc::new(Budget::new(address_bytes_max).admitting_small().within(whole.clone()));
        let parts = std::iter::repeat_with(part).take(ADDRESS_BODY_COUNTS).collect();
        Self { hasher: Default::default(), parts }
    }

    pub fn of(&self, address: IpAddr) -> &Arc<Budget> {
        &self.parts[self.hasher.hash_one(network_of(address)) as usize % ADDRESS_BODY_COUNTS]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::MIB;

    #[test]
    fn one_address_leaves_memory_to_the_others() {
        let budgets = BodyBudgets::new(4 * MIB, 3 * MIB);
        let greedy = budgets.of("2001:db8::1".parse().unwrap());
        let mut held = greedy.reserve();
        held.add(3 * MIB).unwrap();
        assert!(budgets.of("2001:db8::2".parse().unwrap()).reserve().add(MIB).is_err());
        greedy.reserve().add(100).unwrap();

        let mut others = (1..=9_u8).map(|last| budgets.of([192, 0, 2, last].into()));
        let other = others.find(|other| !Arc::ptr_eq(other, greedy)).unwrap();
        other.reserve().add(MIB).unwrap();
        assert!(other.reserve().add(MIB + 1).is_err());
        held.resize(MIB).unwrap();
        other.reserve().add(3 * MIB).unwrap();
    }
}
