//! Finds the rows of totals in a spreadsheet, by their labels or by their sums.
//!
//! A sum alone proves nothing, because 3 follows 1 and 2 in many files. So the row must also differ from the rows
//! above it, or its sums must have too many digits for a coincidence.

use crate::args::DecimalMark;
use crate::bulk::numbers;

const LABELS: &str = "total totals subtotal sub-total grandtotal sum summe zwischensumme gesamt gesamtsumme insgesamt \
    ergebnis gesamtergebnis totale totales totaux sous-total totaal subtotaal eindtotaal totalt yhteensä celkem součet \
    razem ogółem összesen végösszeg toplam итог итого всего σύνολο 合計 総計 小計 總計 合计 总计 小计 합계 총합계";
/// These are names or ordinary words too.
const DOUBTFUL_LABELS: &str = "suma summa somma somme soma som result resultat résultat resultado risultato resultaat wynik сумма";

/// The rows of a sheet so far.
pub struct RunningTotals {
    columns: Vec<ColumnTotal>,
    keys: Vec<usize>,
    label_shapes: Vec<LabelShape>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum RowRole {
    Data,
    /// It may have rounded sums, averages or counts, but data can look the same.
    DoubtfulIfLast,
    TotalsIfLast,
    Totals,
}

#[derive(Clone, Default)]
struct ColumnTotal {
    /// With decimal points, and with decimal commas.
    sums: [f64; 2],
    addends: usize,
    has_gaps: bool,
}

/// How a cell compares with the sum of those above it, from the weakest hint to the strongest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum SumHint {
    NoNumber,
    Smaller,
    /// The rows may be rounded, or some may be hidden.
    NearOrLarger,
    Equal,
}

#[derive(PartialEq, Eq)]
struct LabelShape {
    has_digits: bool,
    begins_in_lower_case: bool,
    has_remark: bool,
}

impl RunningTotals {
    pub fn new(width: usize, keys: Vec<usize>) -> Self {
        Self { columns: vec![ColumnTotal::default(); width], keys, label_shapes: Vec::new() }
    }

    pub fn add(&mut self, cells: &[&str]) -> RowRole {
        let mut has_new_gap = false;
        let mut sum_digits = 0;
        let mut addends = 0;
        let mut strongest = SumHint::NoNumber;
        for (at, column) in self.columns.iter_mut().enumerate() {
            let cell = cells.get(at).copied().unwrap_or_default();
            has_new_gap |= cell.is_empty() && !column.has_gaps && !self.label_shapes.is_empty();
            let above = column.addends;
            let hint = column.add(cell);
            if self.keys.contains(&at) {
                continue;
            }
            if above > 1 {
                strongest = strongest.max(hint);
            }
            if hint == SumHint::Equal {
                sum_digits += significant_digits(cell);
                addends = addends.max(above);
            }
        }
        let label = label(cells);
        let shape = LabelShape::of(label);
        let has_new_shape = !self.label_shapes.contains(&shape);
        if has_new_shape {
            self.label_shapes.push(shape);
        }

        let mut keys = self.keys.iter().filter_map(|at| cells.get(*at));
        let is_named = is_label(label) || keys.any(|key| is_label(key));
        let is_hinted = addends > 0 && has_word(label, DOUBTFUL_LABELS)
            || (addends > 0 || has_new_gap) && has_word(label, LABELS);
        let is_odd = has_new_gap || has_new_shape;
        let stands_out = addends > 1 && is_odd;
        let is_unlikely = addends > 1 && sum_digits > 2;
        let has_number = strongest > SumHint::NoNumber || addends > 0;
        if is_named || is_hinted || stands_out && is_unlikely {
            RowRole::Totals
        } else if stands_out || is_unlikely || is_row_count(label) {
            RowRole::TotalsIfLast
        } else if strongest >= SumHint::NearOrLarger || is_odd && has_number {
            RowRole::DoubtfulIfLast
        } else {
            RowRole::Data
        }
    }
}

impl ColumnTotal {
    fn add(&mut self, cell: &str) -> SumHint {
        self.has_gaps |= cell.is_empty();
        if cell.is_empty() || cell.starts_with(char::is_alphabetic) {
            return SumHint::NoNumber;
        }
        let mut hint = SumHint::NoNumber;
        for (sum, mark) in self.sums.iter_mut().zip([DecimalMark::Point, DecimalMark::Comma]) {
            let number: Option<f64> = if numbers::is_digits(cell) {
                cell.parse().ok()
            } else {
                numbers::plain(cell, mark).and_then(|plain| plain.parse().ok())
            };
            let Some(number) = number.filter(|number| number.is_normal()) else { continue };
            hint = hint.max(SumHint::of(number, *sum));
            *sum += number;
        }
        self.addends += usize::from(hint != SumHint::NoNumber);
        hint
    }
}

impl SumHint {
    fn of(number: f64, sum: f64) -> Self {
        if (number - sum).abs() <= number.abs() * 1e-9 {
            Self::Equal
        } else if sum.is_normal() && number / sum >= 0.9 {
            Self::NearOrLarger
        } else {
            Self::Smaller
        }
    }
}

impl LabelShape {
    fn of(label: &str) -> Self {
        Self {
            has_digits: label.contains(char::is_numeric),
            begins_in_lower_case: label.starts_with(char::is_lowercase),
            has_remark: label.ends_with([':', ')']),
        }
    }
}

pub fn label<'a>(cells: &[&'a str]) -> &'a str {
    cells.iter().copied().find(|cell| !cell.is_empty()).unwrap_or_default()
}

/// As in `Total (2 items)`, or in `East Total` for a group.
fn is_label(cell: &str) -> bool {
    let cell = cell.trim_start_matches(|sign: char| !sign.is_alphanumeric());
    let name = cell.split_once('(').or_else(|| cell.split_once(": ")).map_or(cell, |parts| parts.0);
    let name = name.trim_end_matches(|sign: char| !sign.is_alphanumeric());
    name.rsplit(' ').next().is_some_and(|word| has_word(word, LABELS))
}

fn has_word(label: &str, words: &str) -> bool {
    let label = label.to_lowercase();
    let own = label.split(' ').map(|word| word.trim_matches(|sign: char| !sign.is_alphanumeric()));
    own.filter(|word| !word.contains(char::is_numeric))
        .any(|word| words.split(' ').any(|known| known == word))
}

/// psql ends a table with a line such as `(3 rows)`.
pub fn is_row_count(label: &str) -> bool {
    let words = label.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')?.split_once(' '));
    words.is_some_and(|(count, noun)| {
        numbers::is_digits(count) && noun.starts_with(char::is_alphabetic)
    })
}

fn significant_digits(number: &str) -> usize {
    let digits = number.trim_matches(|sign| !matches!(sign, '1'..='9'));
    digits.bytes().filter(u8::is_ascii_digit).count()
}
