//! Records a release that `cargo xtask record-release` has built.

use std::path::PathBuf;

use clap::Parser;
use stead_tests::releases::{Build, record};

#[derive(Parser)]
struct Arguments {
    /// The files of the release's commit.
    source: PathBuf,
    /// Its host.
    binary: PathBuf,
    /// The folder with its modules.
    guests: PathBuf,
    /// The folder to write.
    recording: PathBuf,
}

#[tokio::main]
async fn main() {
    let Arguments { source, binary, guests, recording } = Arguments::parse();
    let guests = std::fs::read_dir(guests).expect("the guests are built");
    let mut guests: Vec<_> = guests.map(|guest| guest.expect("a guest").path()).collect();
    guests.sort();
    record(&Build { source, binary, guests }, &recording).await;
}
