//! The lines of a file of any size, in whichever encoding it was saved.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Seek as _, Write as _};
use std::path::Path;

use encoding_rs::{DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

use crate::failed::Failed;
use crate::limits::{BULK_LINE_BYTES_MAX, KIB};
use stead_common::text::clip;
use stead_common::text_file::TextEncoding;

const NAME_IT: &str = "save it as UTF-8, or name its encoding with --encoding";

pub struct TextLines {
    pub name: String,
    /// Of the line that was read last.
    pub number: i64,
    /// The end of that line, which is empty at the end of the file.
    pub end: &'static str,
    /// Whether that line began with a byte order mark.
    pub had_mark: bool,
    pub warnings: Vec<String>,
    /// A copy in UTF-8, so that each pass reads the same.
    text: BufReader<File>,
}

impl TextLines {
    pub fn open(path: &Path, named: Option<&'static Encoding>) -> Result<Self, Failed> {
        let name = if path == Path::new("-") { "stdin".into() } else { path.display().to_string() };
        let unread = |error: io::Error| Failed::usage(format!("{name} cannot be read: {error}"));
        let mut saved = BufReader::new(seekable(path).map_err(unread)?);
        let marked = marked_encoding(saved.fill_buf().map_err(unread)?).map_err(unread)?;
        let encoding = marked.or(named).unwrap_or(UTF_8);
        let (copy, is_whole) = decoded(&mut saved, encoding).map_err(unread)?;
        let mut lines = Self {
            name: name.clone(),
            number: 0,
            end: "",
            had_mark: false,
            warnings: Vec::new(),
            text: copy,
        };
        if is_whole {
            return Ok(lines);
        }
        if marked.or(named).is_some() {
            while lines.next()?.is_some() {}
            return Err(
                lines.fault(lines.number, format!("it is not {}; {NAME_IT}", encoding.name()))
            );
        }
        lines.text = decoded(&mut saved, WINDOWS_1252).map_err(unread)?.0;
        lines.confirm_western()?;
        Ok(lines)
    }

    /// Any bytes can be read as Windows-1252, so only the words can tell that they are something else.
    fn confirm_western(&mut self) -> Result<(), Failed> {
        while let Some(line) = self.next()? {
            for word in line.split([' ', ',', ';', '\t', '"']).filter(|it| !it.is_ascii()) {
                let shown = clip(word, 60);
                if !is_western(word) {
                    let what = format!(
                        "the file is not UTF-8, and as Windows-1252 it has {shown:?}; {NAME_IT}"
                    );
                    return Err(self.fault(self.number, what));
                }
                if self.warnings.is_empty() {
                    self.warnings.push(format!(
                        "{} is read as Windows-1252, so line {} has {shown:?}; --encoding names another",
                        self.name, self.number
                    ));
                }
            }
        }
        self.rewind()
    }

    pub fn rewind(&mut self) -> Result<(), Failed> {
        self.number = 0;
        self.text.rewind().map_err(|error| self.fault(1, error))
    }

    /// Without its end, which is LF, CR or both.
    pub fn next(&mut self) -> Result<Option<String>, Failed> {
        let Some(mut line) = self.next_with_mark()? else { return Ok(None) };
        // Files that were joined have a mark at the beginning of each.
        self.had_mark = line.starts_with('\u{feff}');
        if self.had_mark {
            line = line.trim_start_matches('\u{feff}').into();
        }
        Ok(Some(line))
    }

    /// Continues a cell with the last line's end and the next line, both unchanged. False at the end of the file.
    pub fn append_next(&mut self, text: &mut String) -> Result<bool, Failed> {
        let end = self.end;
        let Some(line) = self.next_with_mark()? else { return Ok(false) };
        text.extend([end, &line]);
        Ok(true)
    }

    fn next_with_mark(&mut self) -> Result<Option<String>, Failed> {
        let line = self.read().map_err(|error| self.fault(self.number + 1, error))?;
        self.number += i64::from(line.is_some());
        Ok(line.map(|bytes| String::from_utf8_lossy(&bytes).into()))
    }

    fn read(&mut self) -> io::Result<Option<Vec<u8>>> {
        let mut line = Vec::new();
        loop {
            let bytes = self.text.fill_buf()?;
            if bytes.is_empty() {
                return Ok((!line.is_empty()).then_some(line));
            }
            let length =
                bytes.iter().position(|it| matches!(it, b'\n' | b'\r')).unwrap_or(bytes.len());
            let end = bytes.get(length).copied();
            self.end = match end {
                Some(b'\r') => "\r",
                Some(_) => "\n",
                None => "",
            };
            line.extend_from_slice(&bytes[..length]);
            self.text.consume(length + usize::from(end.is_some()));
            if line.len() > BULK_LINE_BYTES_MAX {
                let what = format!("it is longer than the limit of {BULK_LINE_BYTES_MAX} bytes");
                return Err(io::Error::other(what));
            }
            if end == Some(b'\r') && self.text.fill_buf()?.starts_with(b"\n") {
                self.text.consume(1);
                self.end = "\r\n";
            }
            if end.is_some() {
                return Ok(Some(line));
            }
        }
    }

    pub fn fault(&self, line: i64, what: impl Display) -> Failed {
        Failed::usage(format!("{}, line {line}: {what}", self.name))
    }
}

fn seekable(path: &Path) -> io::Result<File> {
    if path != Path::new("-") && path.is_file() {
        return File::open(path);
    }
    let mut copy = tempfile::tempfile()?;
    match path == Path::new("-") {
        true => io::copy(&mut io::stdin().lock(), &mut copy)?,
        false => io::copy(&mut File::open(path)?, &mut copy)?,
    };
    copy.rewind().map(|()| copy)
}

fn marked_encoding(head: &[u8]) -> io::Result<Option<&'static Encoding>> {
    let reason = match (head, TextEncoding::of(head)) {
        ([b'P', b'K', 3, 4, ..] | [0xd0, 0xcf, 0x11, 0xe0, ..], _) => {
            "it is a workbook or an archive; save the sheet as CSV"
        }
        ([0x1f, 0x8b, ..], _) => "it is compressed; unpack it with gunzip",
        (_, TextEncoding::Utf32) => "it is saved as UTF-32; save it as UTF-8",
        (_, TextEncoding::Utf8) => return Ok(None),
        (_, TextEncoding::MarkedUtf8) => return Ok(Some(UTF_8)),
        (_, TextEncoding::Utf16Le) => return Ok(Some(UTF_16LE)),
        (_, TextEncoding::Utf16Be) => return Ok(Some(UTF_16BE)),
    };
    Err(io::Error::other(reason))
}

/// The text, and whether it is whole. If not, it ends in the line that is malformed.
fn decoded(
    saved: &mut BufReader<File>,
    encoding: &'static Encoding,
) -> io::Result<(BufReader<File>, bool)> {
    saved.rewind()?;
    let (mut copy, mut decoder) =
        (tempfile::tempfile()?, encoding.new_decoder_without_bom_handling());
    let mut text = vec![0; 32 * KIB];
    let is_whole = loop {
        let bytes = saved.fill_buf()?;
        let is_last = bytes.is_empty();
        let (result, read, written) =
            decoder.decode_to_utf8_without_replacement(bytes, &mut text, is_last);
        saved.consume(read);
        copy.write_all(&text[..written])?;
        match result {
            DecoderResult::Malformed(..) => break copy.write_all(b"?").map(|()| false)?,
            DecoderResult::InputEmpty if is_last => break true,
            DecoderResult::InputEmpty | DecoderResult::OutputFull => {}
        }
    };
    copy.rewind()?;
    Ok((BufReader::new(copy), is_whole))
}

/// Other code pages, and UTF-8, come out as runs of accents, or with signs and capitals amid letters.
fn is_western(word: &str) -> bool {
    let signs: Vec<char> = [' '].into_iter().chain(word.chars()).chain([' ']).collect();
    let is_foreign = |it: char| !it.is_ascii() && !"\u{a0}\u{ad}‘’“”„«»–—…´·°".contains(it);
    signs.windows(3).filter(|it| is_foreign(it[1])).all(|it| {
        let (before, sign, after) = (it[0], it[1], it[2]);
        !(sign.is_control()
            || "ƒˆ‡˜¨¯¸".contains(sign)
            || is_foreign(before) && is_foreign(after)
            || before.is_lowercase() && sign.is_uppercase()
            || before.is_alphabetic() && !sign.is_alphabetic() && after.is_alphabetic()
            || matches!(sign, 'Ã' | 'Â' | 'â') && !after.is_ascii())
    })
}
