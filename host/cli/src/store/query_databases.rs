//! The query databases of the source and the target of `stead store copy`.

use crate::args::StoreCopyArgs;
use crate::failed::Failed;
use crate::store::location::{StoreLocation, not_opened};
use stead_common::config::Secret;
use stead_journal::sqlite::id_file;
use stead_tables::QueryDatabase;

/// Called before anything is opened.
pub fn check_flags(args: &StoreCopyArgs) -> Result<(), Failed> {
    let (from, to) = (&args.from_query_store, &args.to_query_store);
    for (flag, url) in [("--from-query-store", from), ("--to-query-store", to)] {
        let Some(url) = url else { continue };
        if !matches!(StoreLocation::parse(flag, url), Ok(StoreLocation::Database(_))) {
            return Err(Failed::usage(format!("{flag} must be postgres://user@host/database")));
        }
    }
    if from.is_some() && from == to {
        return Err(Failed::usage(
            "--from-query-store and --to-query-store are the same; give the copy a database or a schema of its own",
        ));
    }
    let is_set = std::env::var_os("STEAD_QUERY_STORE").is_some_and(|url| !url.is_empty());
    if is_set && from.is_none() && to.is_none() && !args.without_consumers {
        return Err(Failed::usage(
            "STEAD_QUERY_STORE does not say whether it is the source's or the copy's; pass --from-query-store or \
             --to-query-store",
        ));
    }
    Ok(())
}

/// The one that a node of this store would use. A single node has no `cluster_id`.
pub fn of(
    store: &StoreLocation,
    query_store: Option<&str>,
    cluster_id: Option<[u8; 16]>,
) -> Result<QueryDatabase, Failed> {
    let elsewhere = |url, owner: [u8; 16]| QueryDatabase::postgres(&Secret::new(url), &owner);
    match (query_store, store) {
        (Some(url), StoreLocation::Directory(dir)) => {
            id_file::read_or_create(dir).and_then(|id| elsewhere(url, id))
        }
        (Some(url), StoreLocation::Database(_)) => elsewhere(url, cluster_id.unwrap_or_default()),
        (None, StoreLocation::Database(url)) => QueryDatabase::postgres(url, &[]),
        (None, StoreLocation::Directory(dir)) => Ok(QueryDatabase::sqlite(dir)),
    }
    .map_err(not_opened)
}
