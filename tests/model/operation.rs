//! What a feature adds to the model.

use crate::world::World;

pub enum Argument {
    /// One of the history's few entities, such as `note/a`.
    Entity,
    /// One of these words. Repeat a word to make it likelier.
    OneOf(&'static str),
}

pub struct Operation {
    pub name: &'static str,
    /// How often it is chosen, relative to the others. Give 1 to a costly one with an entity, and 0 to one that the
    /// generator places itself.
    pub weight: u64,
    pub arguments: &'static [Argument],
    /// Operations that are likelier right after this one.
    pub then: &'static str,
    /// Acts, and updates what is expected. It must accept any state, since shrinking removes steps.
    pub run: fn(&mut World, &[&str]),
}

pub struct Invariant {
    pub name: &'static str,
    /// Returns what is not so yet. It is repeated until it returns nothing, or time is up.
    pub check: fn(&mut World) -> Vec<String>,
}

pub struct Feature {
    pub operations: &'static [Operation],
    /// The second operation ends what the first began, and is generated only while that lasts.
    pub pairs: &'static [(&'static str, &'static str)],
    /// Ends what the operations have held back, after the last step.
    pub calm: fn(&mut World),
    pub invariants: &'static [Invariant],
}
