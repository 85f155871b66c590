//! What a release stored still opens, and what was written against it still works.

mod names;
mod stores;
mod subjects;
