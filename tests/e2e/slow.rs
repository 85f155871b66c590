//! The slowest tests of one node, and those whose guests take long to build.

mod documents;
