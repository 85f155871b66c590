//! The tables of a view, with the names by which queries know them and their columns.

use std::sync::Arc;

use heck::ToSnakeCase;
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor, ServiceDescriptor};

use crate::column::RowColumn;
use crate::limits::{VIEW_CHILD_TABLES_MAX, VIEW_TABLE_NAME_BYTES_MAX};
use crate::options::{ChildMode, TableOption};
use crate::value::SqlType;

/// The beginnings of the names of tables that the host and the databases have.
const RESERVED: [&str; 3] = ["stead_", "sqlite_", "pg_"];

#[derive(Clone, Debug)]
pub struct ViewTables {
    /// The full name of the view's service.
    pub service: Arc<str>,
    pub row: MessageDescriptor,
    /// First the table with a row for each entity, then the child tables.
    pub tables: Vec<TableSchema>,
    /// A hash of the names inside its columns of JSON.
    pub(crate) json_names: u64,
}

#[derive(Clone, Debug)]
pub struct TableSchema {
    pub name: String,
    /// For a child table, the repeated field whose elements are its rows.
    pub child: Option<(FieldDescriptor, ChildMode)>,
    /// None for a list of scalars.
    pub row: Option<MessageDescriptor>,
    pub columns: Vec<RowColumn>,
}

impl ViewTables {
    /// Faults are sentences for the author of the service.
    pub fn of(service: &ServiceDescriptor, row: MessageDescriptor) -> Result<Self, Vec<String>> {
        let mut faults = Vec::new();
        let given = TableOption::of(service).map(|it| it.name).filter(|it| !it.is_empty());
        if let Some(name) = given.as_ref().filter(|name| !is_table_name(name)) {
            faults.push(format!(
                "{}: the name {name:?} in its (stead.table) must be up to {VIEW_TABLE_NAME_BYTES_MAX} of a-z, 0-9 and _, \
                 and begin with a letter, but not with {}",
                service.full_name(),
                RESERVED.join(", ")
            ));
        }
        let name = given.unwrap_or_else(|| service.name().to_snake_case());
        let children = row.fields().filter_map(|field| Some((ChildMode::of(&field)?, field)));
        let children = children.filter_map(|(mode, field)| {
            let child = TableSchema::child(&name, &field, mode);
            child.map_err(|fault| faults.push(format!("{}: {fault}", field.full_name()))).ok()
        });
        let mut tables: Vec<TableSchema> = children.take(VIEW_CHILD_TABLES_MAX + 1).collect();
        if tables.len() > VIEW_CHILD_TABLES_MAX {
            faults.push(format!(
                "{}: more than {VIEW_CHILD_TABLES_MAX} fields are a (stead.child_table)",
                row.full_name()
            ));
        }
        let columns = RowColumn::all_of(&row);
        tables.insert(0, TableSchema { name, child: None, row: Some(row.clone()), columns });
        let json_names = crate::json_names::hash(&tables);
        match faults.is_empty() {
            true => Ok(Self { service: service.full_name().into(), row, tables, json_names }),
            false => Err(faults),
        }
    }

    /// The fields whose elements are added to a child table.
    pub fn appended(&self) -> impl Iterator<Item = &FieldDescriptor> {
        let children = self.tables.iter().filter_map(|table| table.child.as_ref());
        children.filter(|(_, mode)| *mode == ChildMode::Append).map(|(field, _)| field)
    }
}

impl TableSchema {
    fn child(parent: &str, field: &FieldDescriptor, mode: ChildMode) -> Result<Self, &'static str> {
        if !field.is_list() || field.is_group() {
            return Err("only a repeated field can be a (stead.child_table), and no map");
        }
        let (row, columns) = match field.kind() {
            Kind::Message(row) if SqlType::of(&field.kind()).is_none() => {
                (Some(row.clone()), RowColumn::all_of(&row))
            }
            _ if mode == ChildMode::Append => {
                return Err(
                    "only messages can be appended to a child table; wrap the value in one",
                );
            }
            kind => (None, vec![RowColumn::new("value".into(), Vec::new(), Some(kind))]),
        };
        let name = format!("{parent}_{}", field.name().to_ascii_lowercase());
        Ok(Self { name, child: Some((field.clone(), mode)), row, columns })
    }

    /// The number of a child table's field, or 0.
    pub fn field(&self) -> u32 {
        self.child.as_ref().map_or(0, |(field, _)| field.number())
    }

    pub(crate) fn column(&self, name: &str) -> Option<&RowColumn> {
        self.columns.iter().find(|column| column.name == name)
    }

    /// The name of a column that the host adds. It gives way to a field of that name.
    pub fn own_name(&self, name: &str) -> String {
        let mut name = name.to_owned();
        while self.column(&name).is_some() {
            name.push('_');
        }
        name
    }

    /// Whether a database can have a table of this name beside the host's and its own.
    pub fn has_free_name(&self) -> bool {
        !is_reserved(&self.name)
    }
}

fn is_reserved(name: &str) -> bool {
    RESERVED.iter().any(|reserved| name.starts_with(reserved))
}

fn is_table_name(name: &str) -> bool {
    name.len() <= VIEW_TABLE_NAME_BYTES_MAX
        && name.starts_with(|it: char| it.is_ascii_lowercase())
        && name.chars().all(|it| it.is_ascii_lowercase() || it.is_ascii_digit() || it == '_')
        && !is_reserved(name)
}
