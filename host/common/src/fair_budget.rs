//! A budget of bytes or of things that users share by the rule of [`has_share`].

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use parking_lot::Mutex;

use crate::has_share;

pub struct FairBudget {
    max: usize,
    taken: AtomicUsize,
    /// Only users that have taken something.
    users: Mutex<HashMap<Box<str>, usize>>,
}

/// Goes back to the budget when it is dropped.
pub struct FairReservation {
    budget: Arc<FairBudget>,
    user: Arc<str>,
    amount: usize,
}

impl FairBudget {
    pub fn new(max: usize) -> Self {
        Self { max, taken: AtomicUsize::new(0), users: Mutex::default() }
    }

    /// By all users together.
    pub fn taken(&self) -> usize {
        self.taken.load(Relaxed)
    }

    /// Whether the user may take so much more. Takes no lock while the budget has much room.
    pub fn has_room(&self, user: &str, amount: usize) -> bool {
        let fits = |taken: usize, by_user: usize| {
            let before_last = amount.saturating_sub(1);
            has_share(taken + before_last, by_user + before_last, self.max)
        };
        let taken = self.taken();
        fits(taken, taken) || fits(taken, self.users.lock().get(user).copied().unwrap_or(0))
    }

    /// Counts `after` instead of `before` for the user, whether there is room or not.
    pub fn resize(&self, user: &str, before: usize, after: usize) {
        if before == after {
            return;
        }
        let mut users = self.users.lock();
        self.taken.store(self.taken() + after - before, Relaxed);
        match users.get_mut(user) {
            Some(taken) if *taken + after == before => _ = users.remove(user),
            Some(taken) => *taken = *taken + after - before,
            None => _ = users.insert(user.into(), after),
        }
    }

    /// None if the user has no room for so much.
    pub fn reserve(self: &Arc<Self>, user: &Arc<str>, amount: usize) -> Option<FairReservation> {
        self.has_room(user, amount).then(|| {
            self.resize(user, 0, amount);
            FairReservation { budget: self.clone(), user: user.clone(), amount }
        })
    }
}

impl Drop for FairReservation {
    fn drop(&mut self) {
        self.budget.resize(&self.user, self.amount, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_user_takes_everything_and_a_modest_one_always_has_room() {
        let budget = Arc::new(FairBudget::new(6_400));
        let reserve = |user: &str, amount| budget.reserve(&user.into(), amount);
        let greedy = reserve("greedy", 4_800).expect("three quarters");
        assert!(reserve("greedy", 1).is_none());
        let second = reserve("second", 1_600).expect("the rest");
        assert!(reserve("second", 1).is_none() && reserve("modest", 101).is_none());
        let modest = reserve("modest", 100).expect("its own share");
        drop(greedy);
        assert!(reserve("second", 1).is_some());
        drop((second, modest));
        assert_eq!((budget.taken(), budget.users.lock().len()), (0, 0));
    }
}
