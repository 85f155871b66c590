//! The names of a run's files, and the files of its rejected lines.
//!
//! A rejected line is in one file, which is never overwritten: somebody may be mending it, or have fed it in.
//!
//! A cell that a spreadsheet would take for a formula or a number is written with an apostrophe before it. That
//! apostrophe is removed when the file is fed in.

use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::xxh3_64;

use crate::args::BulkArgs;
use crate::bulk::form::ADDED_COLUMNS;
use crate::bulk::input::BulkInput;
use crate::bulk::progress::ProgressFile;
use crate::bulk::{csv, json_line};
use crate::failed::Failed;
use crate::operator_method::OperatorMethod;
use crate::sql::ExportFile;

pub struct RunFiles {
    pub progress: PathBuf,
    rejected: PathBuf,
    /// What the name of a progress file adds to that of its input.
    suffix: String,
    /// With the separator. None for JSON lines.
    csv_header: Option<(String, &'static str)>,
}

impl RunFiles {
    pub fn of(
        args: &BulkArgs,
        target: &OperatorMethod,
        definition: &str,
        input: &BulkInput,
    ) -> Result<Self, Failed> {
        let service = target.service.name.rsplit('.').next().unwrap_or_default();
        let suffix = format!("{service}.{}.progress", target.method.name);
        let base = match (&args.file, &args.progress) {
            (_, Some(progress)) => progress.clone(),
            (Some(file), None) if args.dry_run || file.is_file() && !file.starts_with("/dev") => {
                file.clone()
            }
            (Some(_), None) => {
                return Err(Failed::usage(
                    "the input is no ordinary file, so name a file for its progress with --progress",
                ));
            }
            (None, None) => format!("bulk-{:08x}", xxh3_64(definition.as_bytes()) as u32).into(),
        };
        let csv_header = match input {
            BulkInput::Csv(sheet) => Some((sheet.written_header(), sheet.written_separator)),
            _ => None,
        };
        let stem = base.file_stem().unwrap_or_default().to_string_lossy();
        let stem = stem.split(".rejected").next().unwrap_or_default();
        let usual =
            format!("{stem}.rejected.{}", if csv_header.is_some() { "csv" } else { "jsonl" });
        let rejected = args.rejected.clone().unwrap_or_else(|| base.with_file_name(usual));
        let rejected = std::path::absolute(&rejected).unwrap_or(rejected);
        if rejected.exists() && !rejected.is_file() {
            return Err(Failed::usage(format!(
                "{} is no ordinary file; name one with --rejected",
                rejected.display()
            )));
        }
        if args.rejected.is_some() {
            // Fails now if it would fail after the last call.
            ExportFile::begin(&rejected)?;
        }
        let progress = args.progress.clone().unwrap_or_else(|| base.with_added_extension(&suffix));
        Ok(Self { progress, rejected, suffix, csv_header })
    }

    /// The other progress files for the same method in the same folder.
    pub fn neighbours(&self) -> Vec<PathBuf> {
        let entries =
            std::fs::read_dir(self.progress.with_file_name(".")).into_iter().flatten().flatten();
        let (own, suffix) = (self.progress.file_name(), format!(".{}", self.suffix));
        entries
            .map(|it| it.file_name())
            .filter(|name| Some(&**name) != own && name.to_string_lossy().ends_with(&suffix))
            .map(|name| self.progress.with_file_name(name))
            .filter(|path| path.is_file())
            .collect()
    }

    fn is_taken(&self, file: &Path) -> bool {
        file.exists() || file.with_added_extension(&self.suffix).exists()
    }

    fn free_name(&self) -> String {
        let stem = self.rejected.file_stem().unwrap_or_default().to_string_lossy();
        let ending = self.rejected.extension().unwrap_or_default();
        let (mut path, mut number) = (self.rejected.clone(), 1);
        while self.is_taken(&path) {
            number += 1;
            path = path.with_file_name(format!("{stem}-{number}")).with_added_extension(ending);
        }
        path.display().to_string()
    }

    /// Writes the rejected lines that no file has. Returns all files.
    pub async fn write_rejected(&self, progress: &mut ProgressFile) -> Result<Vec<String>, Failed> {
        let (name, mut files, mut has_more) = (self.free_name(), Vec::new(), false);
        for file in progress.rejected_files().await? {
            match file {
                Some(file) if self.is_taken(Path::new(&file)) => files.push(file),
                missing => {
                    progress.move_rejected(missing.as_deref(), &name).await?;
                    has_more = true;
                }
            }
        }
        if has_more {
            let mut file = ExportFile::begin(Path::new(&name))?;
            if let Some((header, separator)) = &self.csv_header {
                file.write(&format!(
                    "\u{feff}{}{separator}{header}\r\n",
                    ADDED_COLUMNS.join(separator)
                ))?;
            }
            let line = |(number, reason, text): (i64, String, String)| match self.csv_header {
                Some((_, separator)) => {
                    [number.to_string(), csv::text_cell(&reason), text].join(separator) + "\r\n"
                }
                None => json_line::with_reason(number, &reason, &text) + "\n",
            };
            progress.each_rejected(&name, |row| file.write(&line(row))).await?;
            file.finish()?;
            files.push(name);
        }
        Ok(files)
    }
}
