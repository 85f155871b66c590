//! The file of a backup: the journal's SQLite database, that of the views if there is one, and a trailer.
//!
//! | bytes | what |
//! |---|---|
//! | 8 | only in format 2: length of the views' database |
//! | 12 | `stead backup` |
//! | 4 | format: 1 without views, 2 with them |
//! | 8 | length of all before `stead backup` |
//! | 4 | CRC-32 of that |
//!
//! Numbers are big-endian. The journal's database has an application id of its own, so a backup that has lost its
//! trailer is not taken for a plain database.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;

use flate2::{CrcReader, CrcWriter};

const MAGIC: &[u8; 12] = b"stead backup";
const WITHOUT_VIEWS: u32 = 1;
const WITH_VIEWS: u32 = 2;
const LENGTH_BYTES: u64 = 8;
const TRAILER_BYTES: u64 = 28;
const APPLICATION_ID: &[u8; 4] = b"Stdb";
/// Source: <https://www.sqlite.org/fileformat2.html#application_id>.
const APPLICATION_ID_AT: u64 = 68;

/// Why a file is not a whole backup.
#[derive(Debug)]
pub enum BackupFault {
    Truncated,
    Changed,
    Newer(u32),
    Io(io::Error),
}

impl From<io::Error> for BackupFault {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

/// What the trailer says.
struct BackupTrailer {
    journal_bytes: u64,
    views_bytes: Option<u64>,
    sum: u32,
}

/// Turns the closed database of a journal into a backup, and syncs it.
pub fn seal(path: &Path, views: Option<&Path>) -> io::Result<()> {
    let mut file = OpenOptions::new().read(true).write(true).open(path)?;
    file.write_all_at(APPLICATION_ID, APPLICATION_ID_AT)?;
    if let Some(views) = views {
        file.seek(io::SeekFrom::End(0))?;
        let bytes = io::copy(&mut File::open(views)?, &mut file)?;
        file.write_all(&bytes.to_be_bytes())?;
        file.rewind()?;
    }
    let mut checksum = CrcWriter::new(io::sink());
    let bytes = io::copy(&mut file, &mut checksum)?;
    let sum = checksum.crc().sum();
    let format = if views.is_some() { WITH_VIEWS } else { WITHOUT_VIEWS };
    let parts: [&[u8]; 4] =
        [MAGIC, &format.to_be_bytes(), &bytes.to_be_bytes(), &sum.to_be_bytes()];
    file.write_all(&parts.concat())?;
    file.sync_all()
}

/// Writes the journal of a backup to `target` and its views, if it has any, to the file that `views` creates. Syncs both.
/// Returns false if the backup is a plain database, which has no checksum.
pub fn unseal(
    backup: &File,
    target: &File,
    views: impl FnOnce() -> io::Result<File>,
) -> Result<bool, BackupFault> {
    let Some(BackupTrailer { journal_bytes, views_bytes, sum }) = trailer(backup)? else {
        io::copy(&mut &*backup, &mut &*target)?;
        target.sync_all()?;
        return Ok(false);
    };
    let mut checked = CrcReader::new(backup);
    let mut take = |bytes, to: &mut dyn Write| io::copy(&mut checked.by_ref().take(bytes), to);
    take(journal_bytes, &mut &*target)?;
    if let Some(bytes) = views_bytes {
        let mut file = views()?;
        take(bytes, &mut file)?;
        take(LENGTH_BYTES, &mut io::sink())?;
        file.sync_all()?;
    }
    if checked.crc().sum() != sum {
        return Err(BackupFault::Changed);
    }
    target.write_all_at(&[0; 4], APPLICATION_ID_AT)?;
    target.sync_all()?;
    Ok(true)
}

/// None for a plain database.
fn trailer(backup: &File) -> Result<Option<BackupTrailer>, BackupFault> {
    let end = backup.metadata()?.len().checked_sub(TRAILER_BYTES);
    let end = end.filter(|end| *end > APPLICATION_ID_AT).ok_or(BackupFault::Truncated)?;
    let (mut id, mut magic, mut format, mut bytes, mut sum) =
        ([0; 4], [0; 12], [0; 4], [0; 8], [0; 4]);
    backup.read_exact_at(&mut id, APPLICATION_ID_AT)?;
    let mut at = end;
    for field in [&mut magic[..], &mut format, &mut bytes, &mut sum] {
        backup.read_exact_at(field, at)?;
        at += field.len() as u64;
    }
    if magic != *MAGIC {
        return if id == *APPLICATION_ID { Err(BackupFault::Truncated) } else { Ok(None) };
    }
    let (is_whole, sum) = (u64::from_be_bytes(bytes) == end, u32::from_be_bytes(sum));
    match u32::from_be_bytes(format) {
        WITHOUT_VIEWS if is_whole => {
            Ok(Some(BackupTrailer { journal_bytes: end, views_bytes: None, sum }))
        }
        WITH_VIEWS if is_whole => {
            backup.read_exact_at(&mut bytes, end - LENGTH_BYTES)?;
            let views = u64::from_be_bytes(bytes);
            let journal_bytes =
                (end - LENGTH_BYTES).checked_sub(views).ok_or(BackupFault::Changed)?;
            Ok(Some(BackupTrailer { journal_bytes, views_bytes: Some(views), sum }))
        }
        newer if newer > WITH_VIEWS => Err(BackupFault::Newer(newer)),
        _ => Err(BackupFault::Changed),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether it had a checksum, the journal, and the views.
    type Unsealed = (bool, Vec<u8>, Option<Vec<u8>>);

    fn unsealed(bytes: &[u8]) -> Result<Unsealed, BackupFault> {
        let dir = tempfile::tempdir().unwrap();
        let [from, to, views] = ["from", "to", "views"].map(|name| dir.path().join(name));
        std::fs::write(&from, bytes).unwrap();
        let (from, journal) = (File::open(&from).unwrap(), File::create(&to).unwrap());
        let is_sealed = unseal(&from, &journal, || File::create(&views))?;
        Ok((is_sealed, std::fs::read(&to).unwrap(), std::fs::read(&views).ok()))
    }

    #[test]
    fn every_changed_byte_and_every_lost_end_is_noticed() {
        let mut database = vec![7; 128];
        database[68..72].fill(0);
        assert_eq!(unsealed(&database).unwrap(), (false, database.clone(), None));
        for views in [None, Some(vec![9; 20])] {
            let [file, other] = [(); 2].map(|()| tempfile::NamedTempFile::new().unwrap());
            std::fs::write(file.path(), &database).unwrap();
            std::fs::write(other.path(), views.as_deref().unwrap_or_default()).unwrap();
            seal(file.path(), views.as_ref().map(|_| other.path())).unwrap();
            let backup = std::fs::read(file.path()).unwrap();
            assert_eq!(unsealed(&backup).unwrap(), (true, database.clone(), views));
            for at in 0..backup.len() {
                let mut changed = backup.clone();
                changed[at] ^= 1;
                assert!(unsealed(&changed).is_err(), "byte {at}");
                assert!(unsealed(&backup[..at]).is_err(), "{at} bytes");
            }
        }
    }
}
