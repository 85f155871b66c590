//! Levels keep a feature that changes what nodes store or send from being used beside nodes that lack it.
//!
//! Such a feature gets a gate: a line in the table, and a call of [`require_level`](crate::ShardStore::require_level)
//! before its first use. Only neighbouring releases run side by side, so a gate goes one release after its feature.

use std::fmt;

/// The oldest release whose nodes may run beside this binary.
pub const OLDEST_NEIGHBOUR: Release = Release { version: "0.3.0", level: NodeLevel(19) };

macro_rules! gates {
    ($($name:ident = $level:literal,)*) => {
        impl NodeLevel {
            $(pub const $name: Self = Self($level);)*
        }

        const GATES: &[(&str, NodeLevel)] = &[$((stringify!($name), NodeLevel::$name),)*];
    };
}

// A line is `NAME = LEVEL,` with the next level. Levels are stored, so a number is never used again.
gates! {
    EVENT_TIMES = 20,
    UNSTORED_POSITIONS = 21,
}

/// A released version of the host, and the level with which its nodes register.
#[derive(Clone, Copy, Debug)]
pub struct Release {
    pub version: &'static str,
    pub level: NodeLevel,
}

/// A node has all features of its level and of lower ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeLevel(pub u8);

impl NodeLevel {
    /// That of this binary. A release without a gate has a level of its own too, so that later ones can shut it out.
    pub const OURS: Self = match GATES.last() {
        Some((_, level)) => *level,
        None => Self(OLDEST_NEIGHBOUR.level.0 + 1),
    };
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
        for (name, level) in GATES {
            assert!(*level <= NodeLevel::OURS, "{name} has a higher level than the last gate");
        }
    }

    #[test]
    fn a_gate_goes_one_release_after_its_feature() {
        let major = env!("CARGO_PKG_VERSION_MAJOR");
        let minor: u64 = env!("CARGO_PKG_VERSION_MINOR").parse().unwrap();
        // A new major version has no neighbour before it.
        let previous = format!("{major}.{}.0", minor.saturating_sub(1));
        let Release { version, level: oldest } = OLDEST_NEIGHBOUR;
        assert_eq!(version, previous, "OLDEST_NEIGHBOUR must name the previous release");
        for (name, level) in GATES {
            assert!(*level > oldest, "every node of {version} passes the gate {name}: delete it");
        }
    }
}
