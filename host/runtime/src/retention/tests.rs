//! The erasure log as a file.
