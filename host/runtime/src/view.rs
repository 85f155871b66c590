//! Views: their rows, their queries and their rebuilds.
//!
//! A row of a view belongs to one entity. So two shards never write the same row, and rows need no locks. Events of
//! different shards have no order, so a fold over several entities could differ at each rebuild. Queries group and join
//! the rows instead.

pub(crate) mod freshness;
pub(crate) mod pace;
pub(crate) mod projection;
pub(crate) mod rebuild;
pub(crate) mod record;
pub(crate) mod served;

mod catching_up;
mod comparison;
mod completeness;
mod live_rows;
mod query;
mod row_types;
mod table_transfer;
mod table_upkeep;

pub use query::{AdHocAnswer, Views};
pub use record::service_of;
pub use table_transfer::TableTransfer;
