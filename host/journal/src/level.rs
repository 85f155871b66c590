//! The features that change what nodes store or send, and the level that all nodes must have for each.
//!
//! A new feature gets a line in the table, with the next level. Its code calls
//! [`outdated_nodes`](crate::RetentionStore::outdated_nodes) before the first use.

use std::fmt;

macro_rules! features {
    ($($name:ident = $level:literal,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum NodeFeature {
            $($name,)*
        }

        const LEVELS: &[u8] = &[$($level,)*];
    };
}

// Levels are stored, so a line never changes. Nodes of ca77ce74 have level 0, and those of 69c1b509 level 10.
features! {
    Retention = 10,
    ViewTables = 10,
    Topics = 10,
    FieldRules = 10,
    Schedules = 10,
    AsyncActions = 10,
    Settings = 10,
    LargeModules = 10,
    ReceiptOwners = 11,
    FeedMarks = 11,
    MethodLimits = 12,
    BulkRuns = 12,
    WorkflowRows = 12,
    AwaitedWorkflows = 12,
    StreamMarks = 12,
    ActionEffects = 12,
    LockedFences = 13,
    Tombstones = 13,
    AtomicCommands = 14,
    HttpHandlers = 15,
    EdgeOptions = 15,
    SqlSecondEdition = 15,
    CellRules = 15,
    FreshQueries = 15,
}

impl NodeFeature {
    pub const fn level(self) -> NodeLevel {
        NodeLevel(LEVELS[self as usize])
    }
}

/// A node has all features of its level and of lower ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeLevel(pub u8);

impl NodeLevel {
    /// That of this binary.
    pub const OURS: Self = Self(LEVELS[LEVELS.len() - 1]);
}

impl From<NodeLevel> for i64 {
    fn from(level: NodeLevel) -> Self {
        level.0.into()
    }
}

impl fmt::Display for NodeLevel {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_binary_has_the_level_of_every_feature() {
        assert!(LEVELS.is_sorted(), "the last feature must have the highest level");
    }
}
