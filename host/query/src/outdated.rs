//! Keeps a query right while its tables wait for their copy: it searches by the rules of the stored words, and computes
//! outdated JSON from the stored messages.

use std::borrow::Cow;

use prost_reflect::DynamicMessage;

use crate::column;
use crate::layout::{ROW, StoredColumn, ViewLayout};
use crate::tree::{SelectQuery, Term};
use crate::value::{SqlType, SqlValue};
use crate::words::WordRules;

#[derive(Clone, Debug, Default)]
pub(crate) struct OutdatedCells {
    /// The sources whose words follow the first rules.
    words: Vec<usize>,
    json: Vec<OutdatedOutput>,
}

#[derive(Clone, Debug)]
struct OutdatedOutput {
    at: usize,
    source: usize,
    path: Vec<u32>,
}

impl OutdatedCells {
    /// There is a layout for each source.
    pub fn of(query: &SelectQuery, layouts: &[&ViewLayout]) -> Self {
        let outdated = |(at, term): (usize, &Term)| {
            let read = term.as_column().filter(|_| term.kind == SqlType::Json)?;
            let source = &query.sources[read.source];
            if layouts.get(read.source)?.json_names == source.view.json_names {
                return None;
            }
            let mut columns = source.schema().columns.iter();
            let column = columns.find(|it| StoredColumn::of(it).name() == read.name)?;
            Some(OutdatedOutput { at, source: read.source, path: column.numbers() })
        };
        let has_first_words =
            |at: &usize| layouts[*at].word_rules() == WordRules::First && layouts[*at].has_words();
        Self {
            words: (0..layouts.len()).filter(has_first_words).collect(),
            json: query.outputs.iter().enumerate().filter_map(outdated).collect(),
        }
    }

    pub fn word_rules(&self, source: usize) -> WordRules {
        if self.words.contains(&source) { WordRules::First } else { WordRules::Unicode }
    }

    /// What the statement selects.
    pub fn outputs<'q>(&self, query: &'q SelectQuery) -> Cow<'q, [Term]> {
        let mut outputs = Cow::Borrowed(&query.outputs[..]);
        for &OutdatedOutput { at, source, .. } in &self.json {
            outputs.to_mut()[at] = query.sources[source].own(source, ROW);
        }
        outputs
    }

    /// Turns a row of the statement into the query's outputs.
    pub fn restore(&self, query: &SelectQuery, row: &mut [SqlValue]) {
        for OutdatedOutput { at, source, path } in &self.json {
            let Some(cell) = row.get_mut(*at) else { continue };
            let json = cell.clone().into_bytes().and_then(|stored| {
                let kind = query.sources[*source].schema().row.clone()?;
                column::read(&DynamicMessage::decode(kind, stored).ok()?, path, SqlType::Json).ok()
            });
            *cell = json.unwrap_or(SqlValue::Null);
        }
    }
}
