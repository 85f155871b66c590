//! The request of the method: which field a column fills, and what becomes of a line.
//!
//! Lines of CSV, JSON lines and the rows of a query all pass through here, so each option and check holds for all.

use std::collections::{HashMap, HashSet};

use anyhow::{anyhow, bail};
use prost::Message as _;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use crate::args::{BulkArgs, SpellingArgs};
use crate::bulk::cells::{CellFault, CellOrigin, CellType};
use crate::bulk::column::{CellValue, FieldColumn};
use crate::bulk::column_names::{self, field_path};
use crate::failed::Failed;
use crate::limits::{BULK_BATCH_BYTES_MAX, KIB};
use stead_common::names;
use stead_common::text::{clip, shell_word};
use stead_registry::key::key_paths;
use stead_registry::message_schema::MessageSchemas;
use stead_registry::{KeyReader, MessageSchema};

/// What a file of rejected lines adds to each.
pub const ADDED_COLUMNS: [&str; 2] = ["_line", "_reason"];

pub struct InputLine {
    pub number: i64,
    /// For the file of rejected lines.
    pub text: String,
    /// The same for lines that mean the same.
    pub digest: u128,
    /// Lines with the same number keep their order.
    pub entity: i64,
    pub request: Result<Vec<u8>, String>,
}

pub struct RequestForm {
    pub message: MessageDescriptor,
    pub spelling: SpellingArgs,
    schema: Option<MessageSchema>,
    /// None for an action.
    key: Option<KeyReader>,
    key_paths: Vec<Vec<FieldDescriptor>>,
    renamed: Vec<(String, Vec<FieldDescriptor>)>,
    ignored: Vec<String>,
    fixed: Vec<(FieldColumn, String)>,
}

/// The columns of an input, in its order.
#[derive(Default)]
pub struct MatchedColumns {
    /// None for a column that fills no field.
    pub fields: Vec<Option<FieldColumn>>,
    /// The names that neither a field nor an option has.
    unknown: HashSet<String>,
}

impl RequestForm {
    pub fn new(
        message: MessageDescriptor,
        has_entities: bool,
        args: &BulkArgs,
    ) -> Result<Self, Failed> {
        let key = if has_entities { KeyReader::new(&message).ok() } else { None };
        let mut form = Self {
            schema: MessageSchemas::of([message.clone()]).schema(&message),
            key_paths: if key.is_some() { key_paths(&message) } else { Vec::new() },
            key,
            spelling: args.spelling.clone(),
            renamed: Vec::new(),
            ignored: args.ignore.clone(),
            fixed: Vec::new(),
            message: message.clone(),
        };
        let field = |flag: &str, name: &str| {
            let column = field_path(&message, name)
                .and_then(|path| FieldColumn::new(name, path, &args.spelling));
            column.ok_or_else(|| Failed::usage(format!("{flag}: {}", no_field(&message, name))))
        };
        for (column, name) in &args.column {
            form.renamed.push((column.clone(), field("--column COLUMN=FIELD", name)?.path));
        }
        for (name, value) in &args.set {
            let mut column = field("--set FIELD=VALUE", name)?;
            column.reader.prefers_point = true;
            if column.reader.of == CellType::Text {
                column.reader.origin = CellOrigin::Program;
            } else if value.is_empty() && column.reader.of != CellType::Bytes {
                return Err(Failed::usage(format!("--set {name} has no value")));
            }
            if let Err(CellFault::Invalid(what) | CellFault::Ambiguous(what)) = column
                .fill(&mut DynamicMessage::new(message.clone()), &CellValue::Text(value.into()))
            {
                return Err(Failed::usage(format!("--set {what}")));
            }
            form.fixed.push((column, value.clone()));
        }
        Ok(form)
    }

    pub fn ignores_nameless(&self) -> bool {
        self.ignored.iter().any(String::is_empty)
    }

    /// The field that `--column` names for a column, if the input has no similar one.
    pub fn renamed(&self, column: &str) -> Option<Vec<FieldDescriptor>> {
        let is_meant = |typed: &str| matches!(column_names::column(typed, &[column]), Ok(Some(_)));
        self.renamed.iter().find(|(typed, _)| is_meant(typed)).map(|(_, path)| path.clone())
    }

    /// For the search for a header, in which the other columns are not known yet.
    pub fn likely_field(&self, column: &str) -> Option<Vec<FieldDescriptor>> {
        if column.is_empty() {
            return None;
        }
        self.renamed(column).or_else(|| field_path(&self.message, column))
    }

    pub fn is_key(&self, path: &[FieldDescriptor]) -> bool {
        self.key_paths.iter().any(|key| key.starts_with(path))
    }

    /// Applies the options to all names that the input has.
    pub fn columns(&self, names: &[String]) -> anyhow::Result<MatchedColumns> {
        let renamed = self.renamed.iter().map(|(typed, path)| (typed, Some(path)));
        let options: Vec<_> =
            self.ignored.iter().map(|typed| (typed, None)).chain(renamed).collect();
        let mut chosen = HashMap::new();
        for (typed, path) in &options {
            let is_taken = |name: &str| {
                ADDED_COLUMNS.contains(&name) || options.iter().any(|(other, _)| *other == name)
            };
            let free: Vec<_> = names
                .iter()
                .map(String::as_str)
                .filter(|name| name == typed || !is_taken(name))
                .collect();
            if let Some(name) = column_names::column(typed, &free)?
                && chosen.insert(name, *path).is_some_and(|earlier| earlier != *path)
            {
                bail!("two options name the column {name:?}; remove one");
            }
        }
        let mut columns = MatchedColumns::default();
        for name in names {
            let path = match chosen.get(name.as_str()) {
                Some(path) => path.cloned(),
                None if ADDED_COLUMNS.contains(&name.as_str()) => None,
                None => field_path(&self.message, name).or_else(|| {
                    columns.unknown.insert(name.clone());
                    None
                }),
            };
            columns.fields.push(path.and_then(|path| FieldColumn::new(name, path, &self.spelling)));
        }
        Ok(columns)
    }

    /// For an input whose lines all have the same columns. The caller checks that those without a name are empty.
    pub fn checked_columns(
        &self,
        names: &[String],
        warnings: &mut Vec<String>,
    ) -> anyhow::Result<Vec<Option<FieldColumn>>> {
        let columns = self.columns(names)?;
        let present = names.iter().map(String::as_str).enumerate();
        let named = present.filter(|(at, name)| !name.is_empty() || columns.fields[*at].is_some());
        self.check(&columns, &named.collect::<Vec<_>>(), warnings)?;
        Ok(columns.fields)
    }

    /// Checks the columns that a line has, each with its place and name. An unknown column may be a misspelt one,
    /// unless every field has its value.
    pub fn check(
        &self,
        columns: &MatchedColumns,
        present: &[(usize, &str)],
        warnings: &mut Vec<String>,
    ) -> anyhow::Result<()> {
        let mut given: Vec<&FieldColumn> = self.fixed.iter().map(|(column, _)| column).collect();
        for column in present.iter().filter_map(|(at, _)| columns.fields[*at].as_ref()) {
            if let Some(at) = given.iter().position(|other| other.path == column.path) {
                let flag = if at < self.fixed.len() { "--set " } else { "" };
                bail!(
                    "{flag}{:?} and {:?} fill the same field; remove one, or name it in --ignore or --column",
                    given[at].name,
                    column.name
                );
            }
            given.push(column);
        }
        let paths: Vec<_> = given.iter().map(|column| &column.path[..]).collect();
        for (_, name) in present.iter().filter(|(_, name)| columns.unknown.contains(*name)) {
            let name = clip(name, 100);
            // `SELECT *` adds this column. Its entity may be of another type, so it does not fill the key.
            let is_added = name == "entity_id" && self.key.is_some();
            if !is_added && !fill_all(&self.message, &paths) {
                let word = shell_word(name);
                bail!(
                    "{}; pass --column {word}=FIELD or --ignore {word}",
                    no_field(&self.message, name)
                );
            }
            let warning = format!("the column {name:?} is left out, because no field has its name");
            if !warnings.contains(&warning) {
                warnings.push(warning);
            }
        }
        for key in &self.key_paths {
            if !paths.iter().any(|path| key.starts_with(path)) {
                let key = dotted(key);
                bail!("no column has the entity's key; add {key}, or pass --column COLUMN={key}");
            }
        }
        Ok(())
    }

    /// The request of a line, as yet without the values of `--set`.
    pub fn read(
        &self,
        values: &[(&FieldColumn, CellValue<'_>)],
    ) -> Result<DynamicMessage, CellFault> {
        let mut message = DynamicMessage::new(self.message.clone());
        for (column, value) in values {
            column.fill(&mut message, value)?;
        }
        for key in &self.key_paths {
            let is_fixed = self
                .fixed
                .iter()
                .any(|(column, text)| column.gives(key, &CellValue::Text(text.into())));
            let is_text = key.last().is_some_and(|field| field.kind() == Kind::String);
            let rule = match values.iter().find(|(column, value)| column.gives(key, value)) {
                None if !is_fixed => "must not be empty or null",
                // 12.0 can be the entity "12" or "12.0".
                Some((column, CellValue::Json(json)))
                    if is_text && column.path == *key && json.parse::<i128>().is_err() =>
                {
                    "must be a string or an integer"
                }
                _ => continue,
            };
            return Err(CellFault::Invalid(format!(
                "{} is the entity's key and {rule}",
                dotted(key)
            )));
        }
        Ok(message)
    }

    /// Fails if the line is ambiguous, so that none may be sent.
    pub fn line(
        &self,
        number: i64,
        text: String,
        message: Result<DynamicMessage, CellFault>,
    ) -> anyhow::Result<InputLine> {
        let (entity, request) = match message.and_then(|message| self.request(message)) {
            Ok((entity, request)) => (entity, Ok(request)),
            Err(CellFault::Invalid(reason)) => (None, Err(clip(&reason, KIB).to_owned())),
            Err(CellFault::Ambiguous(reason)) => return Err(anyhow!(reason)),
        };
        let meaning =
            request.as_ref().ok().and_then(|request| self.schema.as_ref()?.canonical(request));
        let digest = xxh3_128(meaning.as_deref().unwrap_or(text.as_bytes()));
        Ok(InputLine { number, text, digest, entity: entity.unwrap_or(number), request })
    }

    fn request(&self, mut message: DynamicMessage) -> Result<(Option<i64>, Vec<u8>), CellFault> {
        for (column, value) in &self.fixed {
            column.fill(&mut message, &CellValue::Text(value.into()))?;
        }
        let mut request = Vec::new();
        message.encode_raw(&mut request);
        if request.len() > BULK_BATCH_BYTES_MAX {
            return Err(CellFault::Invalid(format!(
                "the request is larger than the limit of {BULK_BATCH_BYTES_MAX} bytes"
            )));
        }
        let id = self.key.as_ref().map(|key| key.read(&request)).transpose();
        let id = id.map_err(|error| CellFault::Invalid(error.to_string()))?;
        Ok((id.map(|id| (xxh3_64(id.as_str().as_bytes()) >> 1) as i64), request))
    }
}

fn dotted(path: &[FieldDescriptor]) -> String {
    path.iter().map(FieldDescriptor::name).collect::<Vec<_>>().join(".")
}

/// Whether the paths lead to every field of a message, or to all fields of that field.
fn fill_all(message: &MessageDescriptor, paths: &[&[FieldDescriptor]]) -> bool {
    message.fields().all(|field| {
        let own = std::slice::from_ref(&field);
        let inner: Vec<_> = paths.iter().filter_map(|it| it.strip_prefix(own)).collect();
        paths.contains(&own)
            || !inner.is_empty() && field.kind().as_message().is_some_and(|it| fill_all(it, &inner))
    })
}

fn no_field(message: &MessageDescriptor, name: &str) -> String {
    let (what, fields) =
        (format!("{} has no field {name:?}", message.name()), Vec::from_iter(message.fields()));
    if fields.is_empty() {
        what
    } else {
        names::unknown(&what, name, fields.iter().map(FieldDescriptor::name))
    }
}
