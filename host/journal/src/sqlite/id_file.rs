//! The id by which a single node claims a query database that is elsewhere.
//!
//! It is a file of its own and in no backup, so that a restored copy does not pass for the original.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use crate::error::OpenError;

pub const FILE: &str = "store-id";

/// Makes one if the directory, which the caller has locked, has none.
pub fn read_or_create(data_dir: &Path) -> Result<[u8; 16], OpenError> {
    let path = data_dir.join(FILE);
    let id = match fs::read_to_string(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => create(data_dir),
        read => read.and_then(|text| {
            let id = u128::from_str_radix(text.trim(), 16).map(u128::to_be_bytes);
            id.map_err(|_| io::Error::other("it has no id; delete it to get a new one"))
        }),
    };
    id.map_err(|error| OpenError::Other { path, reason: error.to_string() })
}

fn create(data_dir: &Path) -> io::Result<[u8; 16]> {
    let mut id = [0; 16];
    getrandom::fill(&mut id).map_err(|error| io::Error::other(error.to_string()))?;
    let partial = data_dir.join(format!("{FILE}.partial"));
    let mut file = File::create(&partial)?;
    writeln!(file, "{:032x}", u128::from_be_bytes(id))?;
    file.sync_all()?;
    fs::rename(partial, data_dir.join(FILE))?;
    File::open(data_dir)?.sync_all().map(|()| id)
}

pub fn remove(data_dir: &Path) -> Result<(), OpenError> {
    let path = data_dir.join(FILE);
    match fs::remove_file(&path).and_then(|()| File::open(data_dir)?.sync_all()) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(OpenError::Other { path, reason: error.to_string() })
        }
        _ => Ok(()),
    }
}
