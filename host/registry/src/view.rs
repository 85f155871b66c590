//! The schema of a view, read from its service: the row, its tables, and its methods.
//!
//! A *get* method's request has the entity key, and its response is the row. A *list* method's
//! response has one repeated field of rows, and perhaps `next_page_token`; its request may have
//! `page_size`, `page_token` and `order_by` (as in AIP-132 and AIP-158), and filters: fields that
//! are named as an indexed field of the row and have its type. Every other method declares its query.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use prost::Message as _;
use prost_reflect::{
    Cardinality, DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor,
    ServiceDescriptor,
};
use tokio::sync::Semaphore;

use crate::descriptor::{is_entity_key, is_marked};
use crate::limits::{QUERY_READERS_OF_METHOD, VIEW_INDEXES_MAX, VIEW_ORDERS_MAX};
use crate::view_definition::ViewDefinition;
use stead_common::{JournalName, Message, Status};
use stead_query::{
    ListShape, QueryMethod, SelectQuery, TableIndex, TableOption, ViewLayout, ViewTables,
    declared_query,
};
use stead_tables::NewViewRow;

/// `(stead.indexed)`
const INDEXED_OPTION: u32 = 50803;
const TIMESTAMP: &str = "google.protobuf.Timestamp";

#[derive(Clone, Debug)]
pub struct ViewSchema {
    /// The journal whose events it reads.
    pub journal: JournalName,
    /// A new number rebuilds the view.
    pub version: u32,
    pub row: MessageDescriptor,
    pub indexes: Vec<IndexedField>,
    /// By method name.
    pub methods: BTreeMap<Arc<str>, ViewMethod>,
    /// The methods with `(stead.fresh)`.
    pub fresh: BTreeSet<Arc<str>>,
    pub tables: Arc<ViewTables>,
    pub definition: Arc<ViewDefinition>,
    /// These two follow from the queries of all views in the module.
    pub layout: ViewLayout,
    pub table_indexes: Vec<TableIndex>,
}

/// A field of the row by which lists can be filtered and ordered.
#[derive(Clone, Debug)]
pub struct IndexedField {
    pub name: Arc<str>,
    pub(super) field: FieldDescriptor,
}

#[derive(Clone, Debug)]
pub enum ViewMethod {
    Get,
    List(ListMethod),
    Query(DeclaredQuery),
}

/// The fields of a list method's request and response.
#[derive(Clone, Debug)]
pub struct ListMethod {
    pub query: QueryMethod,
    /// The number of the response's repeated field.
    pub rows: u32,
    order_by: Option<FieldDescriptor>,
    /// A field of the request, and the number of the row's field that it filters by.
    filters: Vec<(FieldDescriptor, u32)>,
    /// Its share of the connections.
    pub readers: Arc<Semaphore>,
}

#[derive(Clone, Debug)]
pub struct DeclaredQuery {
    pub query: QueryMethod,
    /// Of the view of each table that it reads.
    pub definitions: Vec<Arc<ViewDefinition>>,
    pub readers: Arc<Semaphore>,
}

impl ViewMethod {
    pub fn query(&self) -> Option<&QueryMethod> {
        match self {
            Self::Get => None,
            Self::List(list) => Some(&list.query),
            Self::Query(declared) => Some(&declared.query),
        }
    }
}

impl ViewSchema {
    /// Without the methods that declare their query. Faults are sentences for the author of the service.
    pub fn of(
        service: &ServiceDescriptor,
        journal: JournalName,
        version: u32,
    ) -> Result<Self, Vec<String>> {
        let mut faults = Vec::new();
        let Some(row) = row_of(service, &mut faults) else { return Err(faults) };
        let indexes = indexes_of(&row, &mut faults);
        let tables = match ViewTables::of(service, row.clone()) {
            Ok(tables) => Arc::new(tables),
            Err(found) => return Err([faults, found].concat()),
        };
        let mut methods = BTreeMap::new();
        for method in service.methods() {
            let name = method.full_name().to_owned();
            if method.is_client_streaming() {
                faults.push(format!(
                    "{name}: its request streams, which a view cannot take; make it unary"
                ));
            } else if declared_query(&method).is_some() {
                continue;
            } else if method.output() == row {
                methods.insert(method.name().into(), ViewMethod::Get);
            } else {
                let list = ListMethod::of(&method, &tables, &indexes);
                let list = list.map_err(|fault| faults.push(format!("{name}: {fault}")));
                methods
                    .extend(list.ok().map(|list| (method.name().into(), ViewMethod::List(list))));
            }
        }
        if !faults.is_empty() {
            return Err(faults);
        }
        let definition = Arc::new(ViewDefinition::of(&tables, &journal, version));
        let (layout, table_indexes) = (ViewLayout::of(&tables, std::iter::empty()), Vec::new());
        Ok(Self {
            journal,
            version,
            row,
            indexes,
            methods,
            fresh: service.methods().filter(is_fresh).map(|it| it.name().into()).collect(),
            tables,
            definition,
            layout,
            table_indexes,
        })
    }

    /// A row that a guest has returned, as the rows of tables. An error says why it is none of this view, or fits no column.
    pub fn cells(&self, layout: &ViewLayout, row: &Message) -> Result<NewViewRow, String> {
        let row_type = self.row.full_name();
        if *row.type_name != *row_type {
            return Err(format!("the row is a {}, not a {row_type}", row.type_name));
        }
        let mut unfit = Vec::new();
        let cells = NewViewRow::of(layout, &self.row, row.data.clone(), &mut unfit);
        unfit.into_iter().next().map_or(Ok(cells), Err)
    }

    /// Whether `update` adds rows to a child table.
    pub fn appends(&self) -> bool {
        !self.definition.appended.is_empty()
    }

    /// The row as `update` gets it: without what it has appended.
    pub fn without_appended(&self, row: &Message) -> Message {
        let decoded =
            self.appends().then(|| DynamicMessage::decode(self.row.clone(), row.data.clone()).ok());
        let Some(mut decoded) = decoded.flatten() else { return row.clone() };
        self.tables.appended().for_each(|field| decoded.clear_field(field));
        Message { type_name: row.type_name.clone(), data: decoded.encode_to_vec().into() }
    }
}

#[derive(prost::Message)]
struct FreshOption {
    #[prost(bool, tag = "50833")]
    fresh: bool,
}

/// `(stead.fresh)`
pub(crate) fn is_fresh(method: &MethodDescriptor) -> bool {
    FreshOption::decode(&*method.options().encode_to_vec()).is_ok_and(|it| it.fresh)
}

fn row_of(service: &ServiceDescriptor, faults: &mut Vec<String>) -> Option<MessageDescriptor> {
    let name = service.full_name();
    let mut declared = None;
    if let Some(row) = TableOption::of(service).map(|it| it.row).filter(|it| !it.is_empty()) {
        let names =
            [format!("{}.{row}", service.package_name()), row.trim_start_matches('.').to_owned()];
        declared = names.iter().find_map(|name| service.parent_pool().get_message_by_name(name));
        if declared.is_none() {
            faults.push(format!(
                "{name}: the row {row:?} in its (stead.table) is no message of the module"
            ));
            return None;
        }
    }
    let plain = service.methods().filter(|method| declared_query(method).is_none());
    let mut rows = declared.into_iter().chain(plain.filter_map(|method| {
        let has_key = method.input().fields().any(|field| is_entity_key(&field));
        match has_key {
            true => Some(method.output()),
            false => repeated(&method.output()).map(|(_, row)| row),
        }
    }));
    let Some(row) = rows.next() else {
        faults.push(format!(
            "{name}: a view names its row by `option (stead.table) = {{row: \"MESSAGE\"}};`, or has methods that \
             return its row, for a request with an entity key, or a message with one repeated field of rows"
        ));
        return None;
    };
    for other in rows.filter(|other| *other != row) {
        faults.push(format!(
            "{name}: a view has one type of row, and this has two: {} and {}; a method that returns anything else \
             needs a (stead.query)",
            row.full_name(),
            other.full_name()
        ));
    }
    Some(row)
}

/// The one repeated field of messages.
fn repeated(message: &MessageDescriptor) -> Option<(u32, MessageDescriptor)> {
    let mut found = message.fields().filter_map(|field| match field.kind() {
        Kind::Message(row) if field.is_list() => Some((field.number(), row)),
        _ => None,
    });
    let first = found.next()?;
    found.next().is_none().then_some(first)
}

fn indexes_of(row: &MessageDescriptor, faults: &mut Vec<String>) -> Vec<IndexedField> {
    let mut indexes = Vec::new();
    for field in row.fields().filter(|field| is_marked(field, &[INDEXED_OPTION])) {
        let can_be = field.cardinality() != Cardinality::Repeated
            && match field.kind() {
                Kind::Message(message) => message.full_name() == TIMESTAMP,
                _ => true,
            };
        if can_be {
            indexes.push(IndexedField { name: field.name().into(), field });
        } else {
            faults.push(format!(
                "{}: it is marked (stead.indexed), which a single number, string, bool, enum, bytes or \
                 {TIMESTAMP} can be",
                field.full_name()
            ));
        }
    }
    if indexes.len() > VIEW_INDEXES_MAX {
        faults.push(format!(
            "{}: {} fields are marked (stead.indexed); the limit is {VIEW_INDEXES_MAX}",
            row.full_name(),
            indexes.len()
        ));
    }
    indexes
}

impl ListMethod {
    fn of(
        method: &MethodDescriptor,
        tables: &Arc<ViewTables>,
        indexes: &[IndexedField],
    ) -> Result<Self, String> {
        let (request, response, row) = (method.input(), method.output(), &tables.row);
        let Some((rows, _)) = repeated(&response).filter(|(_, found)| found == row) else {
            return Err(format!(
                "its response {} is neither the row {} nor a message with one repeated field of it; \
                 for anything else, give the method a (stead.query)",
                response.full_name(),
                row.full_name()
            ));
        };
        let mut list = Self {
            query: QueryMethod::list(method, tables, rows)?,
            rows,
            order_by: None,
            filters: Vec::new(),
            readers: Arc::new(Semaphore::new(QUERY_READERS_OF_METHOD)),
        };
        for field in request.fields() {
            match field.name() {
                "page_size" if matches!(field.kind(), Kind::Int32 | Kind::Uint32 | Kind::Int64) => {
                }
                "page_token" if is_string(&field) => {}
                "order_by" if is_string(&field) => list.order_by = Some(field),
                name => {
                    let index = indexes.iter().find(|index| {
                        *index.name == *name
                            && index.field.kind() == field.kind()
                            && !field.is_list()
                    });
                    let Some(index) = index else {
                        return Err(format!(
                            "the field {name} of its request filters nothing; it must be page_size, \
                             page_token, order_by, or have name and type of a field of {} that is marked \
                             (stead.indexed), unless the method has a (stead.query)",
                            row.full_name()
                        ));
                    };
                    list.filters.push((field, index.field.number()));
                }
            }
        }
        Ok(list)
    }

    /// The request, and the query that it asks for.
    pub fn read(
        &self,
        view: &ViewSchema,
        payload: &[u8],
    ) -> Result<(DynamicMessage, SelectQuery), Status> {
        let request = self.query.decode(payload)?;
        let query =
            self.shape(view, &request).map_err(Status::invalid_argument)?.query(&view.tables)?;
        Ok((request, query))
    }

    fn shape(&self, view: &ViewSchema, request: &DynamicMessage) -> Result<ListShape, String> {
        let order_by = self.order_by.as_ref().map(|field| request.get_field(field));
        let set = self.filters.iter().filter(|(field, _)| request.has_field(field));
        Ok(ListShape {
            filters: set
                .map(|(field, number)| (*number, request.get_field(field).into_owned()))
                .collect(),
            order: order(view, order_by.as_ref().and_then(|it| it.as_str()).unwrap_or_default())?,
        })
    }
}

fn is_string(field: &FieldDescriptor) -> bool {
    field.kind() == Kind::String && !field.is_list()
}

/// `count desc, name`: names of indexed fields, each perhaps with `asc` or `desc`.
fn order(view: &ViewSchema, text: &str) -> Result<Vec<(u32, bool)>, String> {
    if text.trim().is_empty() {
        return Ok(Vec::new());
    }
    let field = |part: &str| {
        let mut words = part.split_whitespace();
        let name = words.next()?;
        let descending = match (words.next().map(str::to_ascii_lowercase).as_deref(), words.next())
        {
            (None | Some("asc"), None) => false,
            (Some("desc"), None) => true,
            _ => return None,
        };
        Some((view.indexes.iter().find(|index| *index.name == *name)?.field.number(), descending))
    };
    let fields: Option<Vec<(u32, bool)>> = text.split(',').map(field).collect();
    let is_once = |fields: &Vec<(u32, bool)>| {
        let indexes: BTreeSet<u32> = fields.iter().map(|(index, _)| *index).collect();
        indexes.len() == fields.len() && fields.len() <= VIEW_ORDERS_MAX
    };
    fields.filter(is_once).ok_or_else(|| {
        let names: Vec<&str> = view.indexes.iter().map(|index| &*index.name).collect();
        let shown: String = text.chars().take(100).collect();
        format!(
            "order_by is {shown:?}; it must be one of {}, or up to {VIEW_ORDERS_MAX} of them with commas \
             between them, each with ` desc` behind it to begin with the greatest",
            names.join(", ")
        )
    })
}

#[cfg(test)]
mod tests;
