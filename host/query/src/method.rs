//! A method that a query answers: its request gives the parameters and the page, and its response takes the rows.

use std::sync::Arc;

use bytes::Bytes;
use prost::encoding::{bytes as bytes_field, string as string_field};
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor};

use crate::answer::AnswerShape;
use crate::column::RowColumn;
use crate::input::QueryInput;
use crate::limits::{LIST_PAGE_MAX, REPLY_BYTES_MAX, VIEW_TOKEN_BYTES_MAX};
use crate::list::ListShape;
use crate::page::{PageRead, QueryRows, page_size};
use crate::parse::{ParsedQuery, QueryUses, Selected, in_editions, parse};
use crate::schema::ViewTables;
use crate::tree::{Constant, SelectQuery};
use crate::value::{SqlType, SqlValue};
use stead_common::{CLAIM, Code, Status, clock};

#[derive(Clone, Debug)]
pub struct QueryMethod {
    query: Arc<SelectQuery>,
    uses: QueryUses,
    request: MessageDescriptor,
    page_size: Option<FieldDescriptor>,
    page_token: Option<FieldDescriptor>,
    /// The response's repeated field. None if the response is one row.
    rows: Option<u32>,
    next_page_token: Option<u32>,
    /// Whether the caller expects a part of the rows.
    is_paged: bool,
    is_live: bool,
    shape: AnswerShape,
    /// For the total beside a list.
    total: Option<AnswerShape>,
}

impl QueryMethod {
    /// For a method with `(stead.query)`, over these views. An error is a sentence for its author.
    pub fn declared(
        method: &MethodDescriptor,
        text: &str,
        views: &[Arc<ViewTables>],
    ) -> Result<Self, String> {
        let (request, response) = (method.input(), method.output());
        let paging = [size_field(&request), text_field(&request, "page_token")];
        let mut fields = RowColumn::all_of(&request);
        fields.retain(|it| !paging.iter().flatten().any(|field| it.path.first() == Some(field)));
        let (query, (uses, rows, shape, total)) = in_editions(|edition| {
            let ParsedQuery { mut query, mut selected, uses } =
                parse(text, views, &fields, edition)?;
            let is_used = |field: &FieldDescriptor| {
                let mut own = fields.iter().filter(|it| it.path.first() == Some(field));
                own.any(|it| uses.fields.contains(&it.name))
                    || paging.iter().flatten().any(|it| it == field)
            };
            if let Some(unused) = request.fields().find(|field| !is_used(field)) {
                return Err(format!(
                    "the query does not use {}, so callers would set it in vain; use :{}, or give the method a request \
                 without it",
                    unused.full_name(),
                    unused.name()
                ));
            }
            let rows = rows_field(&response, &query, &selected)?;
            let message = rows.as_ref().map_or(response.clone(), |(_, message)| message.clone());
            let total = rows.as_ref().and_then(|_| total_field(&response, &selected));
            let total = total.map(|(at, field)| {
                selected.remove(at);
                AnswerShape::of_total(&field)
            });
            let shape = AnswerShape::of(&mut query, selected, message)?;
            Ok((query, (uses, rows.map(|(number, _)| number), shape, total.transpose()?)))
        })?;
        let method = Self { total, ..Self::new(method, query, uses, rows, shape) };
        let has_half = method.page_token.is_some() != method.next_page_token.is_some();
        if has_half || method.page_size.is_some() && method.rows.is_none() {
            return Err("a list is paged by `string page_token` in its request, with `int32 page_size` if callers \
                 choose that, and `string next_page_token` beside the repeated field of its response"
                .into());
        }
        if let (false, Some(Constant::Literal(SqlValue::Int(limit)))) =
            (method.is_paged, &method.query.limit)
            && *limit > LIST_PAGE_MAX as i128
        {
            return Err(format!(
                "a response has at most {LIST_PAGE_MAX} rows; for more, page by page_token"
            ));
        }
        Ok(method)
    }

    /// For a method that lists a view's rows in the field `rows` of its response, as its request says.
    pub fn list(
        method: &MethodDescriptor,
        view: &Arc<ViewTables>,
        rows: u32,
    ) -> Result<Self, String> {
        let mut query =
            ListShape::default().query(view).map_err(|status| status.message.to_string())?;
        let shape = AnswerShape::of(&mut query, vec![Selected::All(0)], view.row.clone())?;
        Ok(Self {
            is_paged: true,
            ..Self::new(method, query, QueryUses::default(), Some(rows), shape)
        })
    }

    fn new(
        method: &MethodDescriptor,
        query: SelectQuery,
        uses: QueryUses,
        rows: Option<u32>,
        shape: AnswerShape,
    ) -> Self {
        let request = method.input();
        let (page_size, page_token) = (size_field(&request), text_field(&request, "page_token"));
        let next_page_token =
            rows.and(text_field(&method.output(), "next_page_token")).map(|it| it.number());
        let is_paged = page_size.is_some() || page_token.is_some();
        Self {
            query: Arc::new(query),
            uses,
            request,
            page_size,
            page_token,
            rows,
            next_page_token,
            is_paged,
            shape,
            total: None,
            is_live: method.is_server_streaming(),
        }
    }

    pub fn query(&self) -> &SelectQuery {
        &self.query
    }

    /// Whether it refuses a caller without a token.
    pub fn needs_token(&self) -> bool {
        self.uses.token
    }

    /// The places in the text that PostgreSQL would refuse, or that its author may mean in another way.
    pub fn doubts(&self) -> Vec<&String> {
        self.uses.doubts.iter().chain(&self.uses.hints).collect()
    }

    pub fn uses_claims(&self) -> bool {
        !self.uses.claims.is_empty()
    }

    pub fn claims(&self) -> impl Iterator<Item = &str> {
        self.uses.claims.iter().map(String::as_str)
    }

    pub fn is_live(&self) -> bool {
        self.is_live
    }

    /// Whether its answer can change while no row does.
    pub fn uses_clock(&self) -> bool {
        self.uses.clock
    }

    pub fn decode(&self, payload: &[u8]) -> Result<DynamicMessage, Status> {
        DynamicMessage::decode(self.request.clone(), payload).map_err(|error| {
            Status::invalid_argument(format!(
                "the request is not a valid {}: {error}",
                self.request.full_name()
            ))
        })
    }

    /// What to read for a request. `query` replaces the method's own.
    pub fn read(
        &self,
        request: DynamicMessage,
        metadata: &[(String, String)],
        query: Option<SelectQuery>,
    ) -> Result<PageRead, Status> {
        let value = |field: &Option<FieldDescriptor>| {
            SqlValue::of(&request.get_field(field.as_ref()?)).ok()
        };
        let size = match self.rows {
            None => 1,
            Some(_) if !self.is_paged => LIST_PAGE_MAX,
            Some(_) => page_size(value(&self.page_size).and_then(|it| it.as_int()).unwrap_or(0))?,
        };
        let token = value(&self.page_token).and_then(SqlValue::into_text).unwrap_or_default();
        let claims =
            metadata.iter().filter(|(name, _)| self.uses_claims() && name.starts_with(CLAIM));
        let input = QueryInput {
            request: Some(request),
            claims: claims.cloned().collect(),
            now_ms: clock::unix_ms(),
            is_live: self.is_live,
            ..QueryInput::default()
        };
        PageRead::new(query.map_or_else(|| self.query.clone(), Arc::new), input, size, &token)
    }

    /// The encoded response.
    pub fn answer(&self, read: &PageRead, mut rows: QueryRows) -> Result<Bytes, Status> {
        let (mut response, mut count) = (Vec::new(), 0);
        if let (Some(total), Some(shape)) = (read.take_total(&mut rows), &self.total) {
            response.extend(shape.encode(vec![total])?);
        }
        let token = read.take(rows, |values| {
            let row = self.shape.encode(values)?;
            if count > 0 && response.len() + row.len() + 16 > REPLY_BYTES_MAX - VIEW_TOKEN_BYTES_MAX
            {
                return Ok(false);
            }
            match self.rows {
                Some(number) => bytes_field::encode(number, &row, &mut response),
                None => response.extend(row),
            }
            count += 1;
            Ok(true)
        })?;
        let too_much = |fault: String| Err(Status::new(Code::OutOfRange, fault));
        match (self.rows, token, self.next_page_token) {
            (None, None, _) if count == 0 => {
                return Err(Status::not_found("no row matches the query"));
            }
            (None, Some(_), _) => {
                return too_much(
                    "several rows match, but the response is one; the query needs LIMIT 1".into(),
                );
            }
            (_, Some(token), Some(number)) => string_field::encode(number, &token, &mut response),
            (_, Some(_), None) if !self.is_paged => {
                return too_much(format!(
                    "the rows that match are more than the {LIST_PAGE_MAX} or the {REPLY_BYTES_MAX} bytes of a \
                     response; ask for fewer, or give the method pages or a lower LIMIT"
                ));
            }
            _ => {}
        }
        Ok(response.into())
    }
}

fn size_field(request: &MessageDescriptor) -> Option<FieldDescriptor> {
    let is_size =
        |it: &FieldDescriptor| matches!(it.kind(), Kind::Int32 | Kind::Uint32 | Kind::Int64);
    request.get_field_by_name("page_size").filter(|it| is_size(it) && !it.is_list())
}

fn text_field(message: &MessageDescriptor, name: &str) -> Option<FieldDescriptor> {
    message.get_field_by_name(name).filter(|it| it.kind() == Kind::String && !it.is_list())
}

/// The place of `count(*) OVER ()` among the selected, and the response's field of its name.
fn total_field(
    response: &MessageDescriptor,
    selected: &[Selected],
) -> Option<(usize, FieldDescriptor)> {
    selected.iter().enumerate().find_map(|(at, item)| {
        let name = item.total()?;
        Some((at, response.fields().find(|field| field.name().eq_ignore_ascii_case(name))?))
    })
}

/// The number and the type of the response's list. None if the response is one row.
fn rows_field(
    response: &MessageDescriptor,
    query: &SelectQuery,
    selected: &[Selected],
) -> Result<Option<(u32, MessageDescriptor)>, String> {
    let is_selected = |field: &FieldDescriptor| {
        selected.iter().any(|item| match item {
            Selected::Named(name, _) => name.eq_ignore_ascii_case(field.name()),
            Selected::All(source) => {
                let table = query.sources[*source].schema();
                table.row.as_ref() == Some(response) || table.column(field.name()).is_some()
            }
        })
    };
    let is_rows = |field: &FieldDescriptor| {
        field.is_list() && SqlType::of(&field.kind()).is_none() && !is_selected(field)
    };
    let Some(rows) = response.fields().find(is_rows) else { return Ok(None) };
    let total = total_field(response, selected).map(|(_, field)| field);
    let filled = [Some(rows.clone()), text_field(response, "next_page_token"), total];
    match response.fields().find(|field| !filled.iter().flatten().any(|it| it == field)) {
        Some(other) => Err(format!(
            "the rows go into {}, so nothing fills {}; for the number of all rows, select count(*) OVER () AS {}, and give \
             anything else a method of its own",
            rows.name(),
            other.full_name(),
            other.name()
        )),
        None => Ok(rows.kind().as_message().map(|message| (rows.number(), message.clone()))),
    }
}
