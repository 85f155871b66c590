//! `stead store ..`: the commands that work on a store itself, most of them without a node.

mod backup;
mod claimed;
mod copy;
mod detach;
pub mod erasures;
mod location;
mod query_databases;
mod usage;
mod without_consumers;

use crate::args::StoreCommand;
use crate::failed::Failed;
use crate::output::Printer;

pub async fn run(command: StoreCommand, out: &Printer) -> Result<(), Failed> {
    match command {
        StoreCommand::Backup(args) => backup::back_up(args, out).await,
        StoreCommand::Restore(args) => backup::restore(args, out).await,
        StoreCommand::Detach(args) => detach::detach(args, out).await,
        StoreCommand::Resume(args) => detach::resume(args, out).await,
        StoreCommand::Copy(args) => copy::copy(args, out).await,
        StoreCommand::Usage(port) => usage::usage(port, out).await,
        StoreCommand::Compact(args) => usage::compact(args, out).await,
    }
}
