//! Views: their rows, their queries and their rebuilds.
//!
//! A row of a view belongs to one entity. So two shards never write the same row, and rows need no locks. Events of
//! different shards have no order, so a fold over several entities could differ at each rebuild. Queries group and join
//! the rows instead.

pub(crate) mod comparison;
pub(crate) mod rebuild;
pub(crate) mod record;
pub(crate) mod served;

mod catching_up;
mod completeness;
mod freshness;
mod live_rows;
mod notice_check;
mod pace;
mod projection;
mod query;
mod row_types;
mod sink;
mod table_transfer;
mod table_upkeep;

pub(crate) use projection::is_delayed;
pub use query::{AdHocAnswer, Views};
pub use record::service_of;
pub(crate) use sink::ViewSink;
pub use table_transfer::TableTransfer;
pub use table_upkeep::mark_tables_ahead;
