//! The options of `stead/options.proto` that concern tables. A module's descriptors need not contain that file.

use prost::Message;
use prost_reflect::{FieldDescriptor, MethodDescriptor, ServiceDescriptor};

#[derive(Clone, PartialEq, Message)]
struct QueryOptions {
    #[prost(string, optional, tag = "50830")]
    query: Option<String>,
}

#[derive(Clone, PartialEq, Message)]
struct TableOptions {
    #[prost(message, optional, tag = "50831")]
    table: Option<TableOption>,
}

#[derive(Clone, PartialEq, Message)]
struct ColumnOptions {
    #[prost(bool, tag = "50803")]
    indexed: bool,
    #[prost(int32, tag = "50832")]
    child_table: i32,
}

/// `(stead.table)`
#[derive(Clone, PartialEq, Message)]
pub struct TableOption {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(string, tag = "2")]
    pub row: String,
}

/// `(stead.child_table)`
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChildMode {
    /// The table has what the field has.
    Replace,
    /// The field's elements are added to the table, and the row keeps none.
    Append,
}

/// The method's `(stead.query)`.
pub fn declared_query(method: &MethodDescriptor) -> Option<String> {
    QueryOptions::decode(&*method.options().encode_to_vec()).ok()?.query
}

impl TableOption {
    pub fn of(service: &ServiceDescriptor) -> Option<Self> {
        TableOptions::decode(&*service.options().encode_to_vec()).ok()?.table
    }
}

impl ChildMode {
    pub fn of(field: &FieldDescriptor) -> Option<Self> {
        match options_of(field).child_table {
            1 => Some(Self::Replace),
            2 => Some(Self::Append),
            _ => None,
        }
    }
}

pub(crate) fn is_indexed(field: &FieldDescriptor) -> bool {
    options_of(field).indexed
}

fn options_of(field: &FieldDescriptor) -> ColumnOptions {
    ColumnOptions::decode(&*field.options().encode_to_vec()).unwrap_or_default()
}
