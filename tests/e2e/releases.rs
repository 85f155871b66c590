//! What a release stored still opens, and what was written against it still works.

mod examples;
mod names;
mod stores;
mod subjects;
