//! The tables of views, and an operator's queries over them.

use stead_proto::admin::v1 as api;
use stead_proto::admin::v1::run_query_request::Format;

use crate::{Admin, page};
use stead_common::Status;
use stead_query::AdHocQuery;
use stead_runtime::view::AdHocAnswer;

impl Admin {
    pub(crate) async fn list_tables(&self) -> Result<api::ListTablesResponse, Status> {
        let (live, mut tables) = (self.registry.live(), Vec::new());
        for view in live.services.values().filter_map(|it| Some(&it.view()?.tables)) {
            tables.extend(view.tables.iter().enumerate().map(|(at, table)| api::QueryTable {
                name: table.name.clone(),
                service: view.service.to_string(),
                columns: described(AdHocQuery::columns_of(view, at)),
            }));
        }
        tables.sort_by_cached_key(|table| (table.name.clone(), table.service.clone()));
        Ok(api::ListTablesResponse { tables })
    }

    pub(crate) async fn run_query(
        &self,
        request: api::RunQueryRequest,
    ) -> Result<api::RunQueryResponse, Status> {
        let api::RunQueryRequest { query, format, page_size, page_token, fresh } = request;
        let format = Format::try_from(format).map_err(|_| {
            Status::invalid_argument(format!("format is {format}; it must be JSON_LINES or CSV"))
        })?;
        let (size, is_first) = (page::size(page_size)? as u32, page_token.is_empty());
        let (live, views) = (self.registry.live(), self.consumers.views());
        let AdHocAnswer { columns, page, warnings } =
            views.ad_hoc(&live, query, (size, page_token), fresh).await?;
        let text = match format {
            Format::Unspecified | Format::JsonLines => page.json_lines(&columns),
            Format::Csv => page.csv(&columns, is_first),
        };
        Ok(api::RunQueryResponse {
            columns: described(columns),
            text,
            row_count: page.rows.len() as u32,
            next_page_token: page.next_page_token.unwrap_or_default(),
            warnings,
        })
    }
}

fn described(columns: Vec<(String, &str)>) -> Vec<api::QueryColumn> {
    columns.into_iter().map(|(name, kind)| api::QueryColumn { name, r#type: kind.into() }).collect()
}
