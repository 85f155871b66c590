//! The tables of views and their declared queries, on hosts.

mod answers;
mod declarations;
mod losses;
mod lots;
mod outages;
mod rebuilds;
