//! Arguments of `stead bulk`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args, ValueEnum, value_parser};
use encoding_rs::Encoding;
use jiff::tz::TimeZone;

use super::AdminPort;
use crate::{limits, units};

const BULK_HELP: &str = "\
Columns name the fields of the request. The method may be internal. All input is read before the first call. After an \
interruption, run the same command: it continues, and each call of an entity takes effect once, in the order of the lines. \
Rejected lines go to a file with their reasons, which you can mend and feed in. The exit code is 3 if a line was rejected, has failed, or was dropped because its entity was erased.

Examples:
  stead bulk ShoppingCart/AddItem items.csv --dry-run
  stead bulk Seller/PayOut --query \"SELECT seller_id FROM sellers WHERE balance > 0\" --rate 50
  stead bulk Seller/SetCurrency --entities --set currency=EUR

JSON: {method, lines, succeeded, succeeded_earlier, rejected, dropped, failed, left, progress_file, rejected_files, problems: [{line, reason}], \
dropped_lines: [{first, last}], requests, warnings}";

#[derive(Debug, Args)]
#[command(after_help = BULK_HELP, group = ArgGroup::new("input").required(true))]
#[command(
    override_usage = "stead bulk [OPTIONS] <SERVICE/METHOD> <FILE|--query <SQL>|--entities [<TYPE>]>"
)]
pub struct BulkArgs {
    /// The method. The package may be left out if the service's name is unique.
    #[arg(value_name = "SERVICE/METHOD")]
    pub method: String,

    /// Call it for each line of this CSV or JSON-lines file; - reads stdin.
    #[arg(group = "input")]
    pub file: Option<PathBuf>,

    /// Call it for each row of this query over the tables of views.
    #[arg(long, value_name = "SQL", group = "input")]
    pub query: Option<String>,

    /// Call it for each entity of this type, by default the method's own.
    #[arg(long, value_name = "TYPE", group = "input")]
    pub entities: Option<Option<String>>,

    /// Check all lines and show the first requests; call nothing.
    #[arg(long)]
    pub dry_run: bool,

    /// Most calls a second, or such as 300/m or 1000/h.
    #[arg(long = "rate", value_name = "RATE", value_parser = interval)]
    pub interval: Option<Duration>,

    #[arg(help = format!("Most calls at once [default: {}, and {} for an action]",
        limits::BULK_CONCURRENCY_DEFAULT, limits::BULK_ACTION_CONCURRENCY_DEFAULT))]
    #[arg(long, value_name = "COUNT", value_parser = value_parser!(u16).range(1..))]
    pub concurrency: Option<u16>,

    /// Attempts for a call that fails.
    #[arg(long, value_name = "COUNT", default_value_t = limits::BULK_ATTEMPTS_DEFAULT)]
    #[arg(value_parser = value_parser!(u32).range(1..))]
    pub attempts: u32,

    /// How long one call may take.
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = timeout)]
    pub timeout: Duration,

    /// Where the run keeps its progress [default: beside the file, or in the current folder]
    #[arg(long, value_name = "FILE", help_heading = "Runs")]
    pub progress: Option<PathBuf>,

    /// Where rejected lines go, also in a dry run. If the file exists, the name gets a number [default: NAME.rejected.csv or .jsonl]
    #[arg(long, value_name = "FILE", help_heading = "Runs")]
    pub rejected: Option<PathBuf>,

    /// If the last run has ended, begin a new one, which makes every call again.
    #[arg(long, help_heading = "Runs")]
    pub again: bool,

    /// Treat lines that use up their attempts as rejected, although they may have taken effect.
    #[arg(long, help_heading = "Runs")]
    pub skip_failed: bool,

    /// Give a field this value in every request; repeatable.
    #[arg(long, value_name = "FIELD=VALUE", value_parser = pair, help_heading = "Fields")]
    pub set: Vec<(String, String)>,

    /// Put a column into a field with another name; repeatable.
    #[arg(long, value_name = "COLUMN=FIELD", value_parser = column_and_field, help_heading = "Fields")]
    pub column: Vec<(String, String)>,

    /// Leave a column out; repeatable.
    #[arg(long, value_name = "COLUMN", help_heading = "Fields")]
    pub ignore: Vec<String>,

    /// The file's encoding, such as windows-1250 or shift_jis.
    #[arg(long, value_name = "NAME", value_parser = encoding, help_heading = AMBIGUOUS)]
    pub encoding: Option<&'static Encoding>,

    #[command(flatten)]
    pub spelling: SpellingArgs,

    #[command(flatten)]
    pub port: AdminPort,
}

const AMBIGUOUS: &str = "If a file is ambiguous";

#[derive(Clone, Debug, Default, Args)]
pub struct SpellingArgs {
    /// The file comes from a program, so it gets none of the checks and repairs for spreadsheets.
    #[arg(long, value_name = "FORMAT", require_equals = true, help_heading = AMBIGUOUS)]
    pub exact: Option<Option<ExactFormat>>,

    /// The file's mark for null, such as `\N` or `NULL`; repeatable.
    #[arg(long, value_name = "MARK", allow_negative_numbers = true, help_heading = AMBIGUOUS)]
    pub null: Vec<String>,

    /// The decimal mark.
    #[arg(long, value_name = "MARK", help_heading = AMBIGUOUS)]
    pub decimal: Option<DecimalMark>,

    /// The order of day and month in 01/02/2024.
    #[arg(long, value_name = "ORDER", help_heading = AMBIGUOUS)]
    pub dates: Option<DateOrder>,

    /// The zone of times without an offset, such as UTC or Europe/Berlin.
    #[arg(long, value_name = "ZONE", value_parser = zone, help_heading = AMBIGUOUS)]
    pub time_zone: Option<TimeZone>,

    /// Accept a cell such as 1.2E+11 as an integer or a text.
    #[arg(long, help_heading = AMBIGUOUS)]
    pub allow_exponents: bool,

    /// Take a row as data although it has a label such as `Total`, or the sums of the rows above it.
    #[arg(long, help_heading = AMBIGUOUS)]
    pub allow_totals: bool,

    /// Leave out the lines above the header, although they could be data.
    #[arg(long, help_heading = AMBIGUOUS)]
    pub skip_titles: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ExactFormat {
    /// A backslash is an ordinary character.
    Csv,
    /// A backslash escapes, as in the text format of PostgreSQL and in MySQL's exports.
    Text,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum DecimalMark {
    Point,
    Comma,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum DateOrder {
    Dmy,
    Mdy,
}

/// The time between two calls.
fn interval(rate: &str) -> Result<Duration, &'static str> {
    let wrong = "write it like 50, 300/m or 1000/h; the least is 1/h";
    let (count, unit) = rate.split_once('/').unwrap_or((rate, "s"));
    let seconds = match unit {
        "s" => 1.0,
        "m" | "min" => 60.0,
        "h" => 3_600.0,
        _ => return Err(wrong),
    };
    let interval = Duration::try_from_secs_f64(seconds / count.parse::<f64>().map_err(|_| wrong)?);
    interval.ok().filter(|it| !it.is_zero() && it.as_secs() <= 3_600).ok_or(wrong)
}

fn timeout(text: &str) -> Result<Duration, String> {
    let max = limits::CALL_DEADLINE_MAX - limits::BULK_BATCH_GRACE;
    let timeout = Some(units::parse_duration(text)?).filter(|it| *it <= max);
    timeout.ok_or_else(|| format!("the limit is {}s", max.as_secs()))
}

fn pair(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("it has no =")?;
    Ok((name.into(), value.into()))
}

/// Only the name of the column can contain a =.
fn column_and_field(text: &str) -> Result<(String, String), &'static str> {
    let (column, field) = text.rsplit_once('=').ok_or("it has no =")?;
    Ok((column.into(), field.into()))
}

fn encoding(name: &str) -> Result<&'static Encoding, &'static str> {
    Encoding::for_label_no_replacement(name.as_bytes())
        .ok_or("name an encoding such as windows-1250, macintosh, shift_jis or gbk")
}

fn zone(name: &str) -> Result<TimeZone, &'static str> {
    TimeZone::get(name).map_err(|_| "name a zone such as UTC or Europe/Berlin")
}
