//! Prints data to stdout, and messages, progress and errors to stderr.
//!
//! A command prints its result in both formats, and the printer leaves out the one that was not chosen. With
//! `--format json`, stdout has one document, and stderr at most one line, which is an error. A closed pipe ends the
//! output, not the command. Text from a host or a guest may contain control characters, which must not reach a
//! terminal.

use std::io::{self, ErrorKind, IsTerminal, Write};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use clap::ValueEnum;
use clap::builder::styling::{AnsiColor, Style};
use comfy_table::{ContentArrangement, Table};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

use crate::failed::Failed;
use stead_common::text::is_control;
pub use stead_common::text::printable_json;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Text for people.
    #[default]
    Text,
    /// JSON with stable fields, for programs.
    Json,
    /// A JSON object for each row of `stead sql`.
    Jsonl,
    /// The rows of `stead sql`, for a spreadsheet.
    Csv,
}

impl Format {
    pub fn is_export(self) -> bool {
        matches!(self, Self::Jsonl | Self::Csv)
    }
}

const TABLE_WIDTH_MIN: u16 = 40;
/// Goes to the top of the screen and clears it. The terminal keeps the lines above the screen.
const CLEAR: &str = "\u{1b}[H\u{1b}[J";

#[derive(Debug)]
pub struct Printer {
    format: Format,
    /// Why data could not be written to stdout.
    lost: OnceLock<String>,
    /// The reader of stdout has gone.
    is_unread: AtomicBool,
    colour_out: bool,
    colour_err: bool,
}

impl Printer {
    pub fn new(format: Format) -> Self {
        let wanted = std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
            && std::env::var_os("TERM").is_none_or(|term| term != "dumb");
        Self {
            format,
            lost: OnceLock::new(),
            is_unread: AtomicBool::new(false),
            colour_out: wanted && io::stdout().is_terminal(),
            colour_err: wanted && io::stderr().is_terminal(),
        }
    }

    pub fn format(&self) -> Format {
        self.format
    }

    pub fn is_json(&self) -> bool {
        matches!(self.format, Format::Json | Format::Jsonl)
    }

    /// Prints data as text; nothing with `--format json`.
    pub fn text(&self, text: &str) {
        if !self.is_json() {
            self.print(text);
        }
    }

    /// Prints data in the chosen format. Escapes the control characters that the caller has left, but line ends.
    pub fn print(&self, text: &str) {
        let shown = match self.is_json() {
            true => printable_json(text),
            false => printable_lines(text, self.colour_out).into(),
        };
        self.data(&mut io::stdout().lock(), &shown);
    }

    /// Prints whole lines of a file. Only for a terminal does it escape control characters.
    pub fn export(&self, lines: &str) {
        let Some(lines) = lines.strip_suffix('\n') else { return };
        if io::stdout().is_terminal() {
            let lines = lines.trim_start_matches('\u{feff}').trim_end_matches('\r');
            let shown = printable_lines(&lines.replace("\r\n", "\n"), false);
            self.data(&mut io::stdout().lock(), &shown);
        } else {
            self.data(&mut io::stdout().lock(), lines);
        }
    }

    /// The next text replaces what the terminal shows.
    pub fn clear_screen(&self) {
        let _ = write!(io::stdout(), "{CLEAR}");
    }

    fn data(&self, to: &mut impl Write, text: &str) {
        match write_line(to, text) {
            Ok(is_read) => _ = self.is_unread.fetch_or(!is_read, Relaxed),
            Err(error) => _ = self.lost.set(error.to_string()),
        }
    }

    /// Whether more output is in vain: for commands that never end.
    pub fn has_lost_its_reader(&self) -> bool {
        self.is_unread.load(Relaxed) || self.lost.get().is_some()
    }

    /// Fails if data could not be written.
    pub fn finish(&self) -> Result<(), Failed> {
        match self.lost.get() {
            None => Ok(()),
            Some(reason) => Err(Failed::local(format!(
                "the command succeeded, but stdout cannot be written: {reason}"
            ))),
        }
    }

    /// Prints data as JSON: indented on a terminal, else on one line. Nothing without `--format json`.
    pub fn json(&self, value: &serde_json::Value) {
        if !self.is_json() {
            return;
        }
        let text =
            if io::stdout().is_terminal() { format!("{value:#}") } else { value.to_string() };
        self.print(&text);
    }

    /// Prints a function's answer, which is JSON in both formats. Its fields keep their order.
    pub fn answer(&self, json: &str) {
        let text = if self.is_json() { json.to_owned() } else { indented(json) };
        self.print(&printable_json(&text));
    }

    /// Prints a message for people; nothing with `--format json`.
    pub fn say(&self, text: &str) {
        self.say_as("", text);
    }

    fn say_as(&self, label: &str, text: &str) {
        if !self.is_json() {
            let _ = write_line(&mut io::stderr().lock(), &format!("{label}{}", paragraph(text)));
        }
    }

    /// Prints a warning; nothing with `--format json`.
    pub fn warn(&self, text: &str) {
        let label = paint(self.colour_err, Tone::Warn, "warning:");
        self.say_as(&format!("{label} "), text);
    }

    /// Shows a progress bar on a terminal, `line` elsewhere, and nothing with `--format json`.
    pub fn progress(&self, length: u64, template: &str, line: &str) -> ProgressBar {
        if self.is_json() || !io::stderr().is_terminal() {
            self.say(line);
            return ProgressBar::hidden();
        }
        let bar = ProgressBar::with_draw_target(Some(length), ProgressDrawTarget::stderr());
        if let Ok(style) = ProgressStyle::with_template(template) {
            bar.set_style(style.progress_chars("=> "));
        }
        bar.enable_steady_tick(Duration::from_millis(100));
        bar
    }

    /// Prints the error of the command.
    pub fn fail(&self, failed: &Failed) {
        let text = if self.is_json() {
            printable_json(&failed.to_json().to_string()).into_owned()
        } else {
            let label = paint(self.colour_err, Tone::Fail, "error:");
            format!("{label} {}", paragraph(&failed.to_string()))
        };
        let _ = write_line(&mut io::stderr().lock(), &text);
    }

    pub fn paint(&self, tone: Tone, text: &str) -> String {
        paint(self.colour_out, tone, text)
    }

    /// Prints a table that fits the terminal; nothing with `--format json`.
    pub fn table<const N: usize>(
        &self,
        header: [&str; N],
        rows: impl IntoIterator<Item = [String; N]>,
    ) {
        self.table_of(header, rows);
    }

    /// The same for any number of columns.
    pub fn table_of<'a>(
        &self,
        header: impl IntoIterator<Item = &'a str>,
        rows: impl IntoIterator<Item = impl IntoIterator<Item = String>>,
    ) {
        if !self.is_json() {
            let width = if io::stdout().is_terminal() { terminal_width() } else { None };
            self.print(&render_table(header, rows, width));
        }
    }

    /// Prints a table, or says `if_empty` if it has no rows.
    pub fn list<const N: usize>(
        &self,
        header: [&str; N],
        rows: impl ExactSizeIterator<Item = [String; N]>,
        if_empty: &str,
    ) {
        if rows.len() == 0 { self.say(if_empty) } else { self.table(header, rows) }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    Good,
    Warn,
    Fail,
    Quiet,
}

fn paint(colour: bool, tone: Tone, text: &str) -> String {
    let (style, text) = (style_of(tone), printable(text));
    if colour { format!("{style}{text}{style:#}") } else { text }
}

fn style_of(tone: Tone) -> Style {
    match tone {
        Tone::Good => AnsiColor::Green.on_default(),
        Tone::Warn => AnsiColor::Yellow.on_default().bold(),
        Tone::Fail => AnsiColor::Red.on_default().bold(),
        Tone::Quiet => Style::new().dimmed(),
    }
}

/// Without a width, cells do not wrap. Cells have no colours, because their codes would count as text.
fn render_table<'a>(
    header: impl IntoIterator<Item = &'a str>,
    rows: impl IntoIterator<Item = impl IntoIterator<Item = String>>,
    width: Option<u16>,
) -> String {
    let mut table = Table::new();
    table.load_style(comfy_table::presets::NOTHING).set_header(header.into_iter().map(printable));
    match width {
        Some(width) => {
            table.set_width(width.max(TABLE_WIDTH_MIN));
            table.set_content_arrangement(ContentArrangement::Dynamic);
        }
        None => {
            table.set_content_arrangement(ContentArrangement::Disabled);
        }
    }
    table.add_rows(rows.into_iter().map(|row| row.into_iter().map(|cell| printable(&cell))));
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table.trim_fmt()
}

/// Escapes control characters.
pub fn printable(text: &str) -> String {
    text.chars()
        .map(|c| if is_control(c) { c.escape_default().to_string() } else { c.to_string() })
        .collect()
}

/// Escapes control characters but keeps lines. Indents all but the first, so that text of others cannot pass for a
/// message of this command. Blank lines at either end are this command's own.
pub fn paragraph(text: &str) -> String {
    let body = text.trim_start_matches('\n');
    let mut shown = "\n".repeat(text.len() - body.len());
    for (at, line) in body.split('\n').enumerate() {
        if at > 0 {
            shown.push('\n');
            if !line.is_empty() && !line.starts_with("  ") {
                shown.push_str("  ");
            }
        }
        shown.push_str(&printable(line));
    }
    shown
}

/// Escapes control characters but keeps lines, tabs and, with `colour`, the codes of [`paint`].
fn printable_lines(text: &str, colour: bool) -> String {
    let styles = [Tone::Good, Tone::Warn, Tone::Fail, Tone::Quiet].map(style_of);
    let is_painted = |rest: &str| {
        let mut codes = styles.iter().flat_map(|style| [format!("{style}"), format!("{style:#}")]);
        codes.any(|code| code.split_inclusive('m').any(|part| rest.starts_with(part)))
    };
    let mut shown = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        match c {
            '\n' | '\t' => shown.push(c),
            '\u{1b}' if colour && is_painted(&text[at..]) => shown.push(c),
            c if is_control(c) => shown.extend(c.escape_default()),
            c => shown.push(c),
        }
    }
    shown
}

fn terminal_width() -> Option<u16> {
    rustix::termios::tcgetwinsize(io::stdout()).ok().map(|size| size.ws_col).filter(|&w| w > 0)
}

/// False if nobody reads it.
fn write_line(to: &mut impl Write, text: &str) -> io::Result<bool> {
    match writeln!(to, "{text}").and_then(|()| to.flush()) {
        // The reader has enough, as in `stead revisions | head -1`.
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(false),
        result => result.map(|()| true),
    }
}

/// Adds lines and indentation to valid JSON.
fn indented(json: &str) -> String {
    let mut out = String::with_capacity(json.len() * 2);
    let (mut depth, mut in_string, mut is_escaped, mut is_opened) = (0_usize, false, false, false);
    let line = |out: &mut String, depth: usize| {
        out.push('\n');
        out.extend(std::iter::repeat_n("  ", depth));
    };
    for letter in json.chars() {
        if in_string {
            in_string = is_escaped || letter != '"';
            is_escaped = !is_escaped && letter == '\\';
            out.push(letter);
            continue;
        }
        if letter.is_whitespace() {
            continue;
        }
        let closes = matches!(letter, '}' | ']');
        if closes {
            depth = depth.saturating_sub(1);
        }
        if is_opened != closes {
            line(&mut out, depth);
        }
        out.push(letter);
        in_string = letter == '"';
        is_opened = matches!(letter, '{' | '[');
        match letter {
            '{' | '[' => depth += 1,
            ',' => line(&mut out, depth),
            ':' => out.push(' '),
            _ => {}
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(cells: [&str; 2]) -> [String; 2] {
        cells.map(String::from)
    }

    #[test]
    fn tables_have_no_borders_and_aligned_columns() {
        let rows = vec![row(["shop.Cart", "3"]), row(["chat.Room", "12"])];
        let table = render_table(["SERVICE", "METHODS"], rows, None);
        assert_eq!(table, "SERVICE    METHODS\nshop.Cart  3\nchat.Room  12");
    }

    #[test]
    fn tables_fit_the_terminal() {
        let rows = vec![row(["shop.Cart", &"long words ".repeat(20)])];
        let table = render_table(["SERVICE", "NOTE"], rows, Some(60));
        assert!(table.lines().all(|line| line.chars().count() <= 60), "{table}");
    }

    #[test]
    fn control_characters_do_not_reach_the_terminal() {
        let rows = vec![row(["a\x1b[2Jb\n", "yes"])];
        let table = render_table(["ID", "HOT"], rows, None);
        assert!(!table.contains('\x1b'), "{table}");
        assert!(table.contains("a\\u{1b}[2Jb\\n"), "{table}");
    }

    #[test]
    fn words_of_others_cannot_forge_a_line() {
        let text = paragraph("internal: no\x1b[2J\r\nerror: all is lost\n  as listed");
        assert_eq!(text, "internal: no\\u{1b}[2J\\r\n  error: all is lost\n  as listed");
        assert_eq!(paragraph("\nrevision 2 is live\n"), "\nrevision 2 is live\n");
    }

    #[test]
    fn json_is_indented_in_its_own_order() {
        let json = r#"{"z":[1,{"a":"},\"\\"}],"b":{},"a":[], "c":-1.5}"#;
        let text = "{\n  \"z\": [\n    1,\n    {\n      \"a\": \"},\\\"\\\\\"\n    }\n  ],\n  \"b\": {},\n  \
                    \"a\": [],\n  \"c\": -1.5\n}";
        assert_eq!(indented(json), text);
        assert_eq!(indented("[]"), "[]");
        assert_eq!(indented("null"), "null");
    }

    #[test]
    fn json_is_safe_to_show_and_still_the_same() {
        let value = serde_json::json!({ "a": "\u{1b}\u{7f}\u{9b}\u{e9}" });
        let text = printable_json(&value.to_string()).into_owned();
        assert!(!text.contains(char::is_control), "{text}");
        assert_eq!(serde_json::from_str::<serde_json::Value>(&text).unwrap(), value);
    }

    #[test]
    fn lost_data_is_a_failure_and_a_reader_that_left_is_none() {
        struct Broken(ErrorKind);
        impl Write for Broken {
            fn write(&mut self, _: &[u8]) -> io::Result<usize> {
                Err(self.0.into())
            }
            fn flush(&mut self) -> io::Result<()> {
                Ok(())
            }
        }
        let out = Printer::new(Format::Text);
        out.data(&mut Broken(ErrorKind::BrokenPipe), "row");
        assert_eq!(out.finish(), Ok(()));
        out.data(&mut Broken(ErrorKind::StorageFull), "row");
        let failed = out.finish().unwrap_err();
        assert_eq!(failed.exit, crate::failed::Exit::Failed);
        assert!(failed.message.contains("stdout cannot be written"), "{failed}");
    }

    #[test]
    fn nothing_is_painted_without_a_terminal() {
        assert_eq!(paint(false, Tone::Fail, "error:"), "error:");
        assert_eq!(paint(true, Tone::Good, "ok"), "\u{1b}[32mok\u{1b}[0m");
    }

    #[test]
    fn data_keeps_its_lines_and_colours_and_no_other_control_character() {
        let text = format!("{}\n\x1b[2J\u{9b}\u{202e}\r", paint(true, Tone::Fail, "no"));
        let rest = r"\u{1b}[2J\u{9b}\u{202e}\r";
        assert_eq!(printable_lines(&text, true), format!("\x1b[1m\x1b[31mno\x1b[0m\n{rest}"));
        assert!(!printable_lines(&text, false).contains('\x1b'));
    }
}
