//! The migrations of both databases, oldest first. They are part of the binary and run when a store
//! is opened.
//!
//! They are listed here because sqlx's macro would make a build compile sqlx and SQLite twice. The
//! column that marks dead letters keeps the name `parked`, which nodes of older releases use.

use sqlx::SqlSafeStr;
use sqlx::migrate::{Migration, MigrationType, Migrator};

/// Number, description and statements. A released migration must never change, because databases
/// keep its checksum.
type MigrationSource = (i64, &'static str, &'static str);

const SQLITE: &[MigrationSource] = &[
    (1, "journal", include_str!("../migrations/sqlite/0001_journal.sql")),
    (2, "functions", include_str!("../migrations/sqlite/0002_functions.sql")),
    (3, "grants", include_str!("../migrations/sqlite/0003_grants.sql")),
    (4, "secrets", include_str!("../migrations/sqlite/0004_secrets.sql")),
    (5, "rollout", include_str!("../migrations/sqlite/0005_rollout.sql")),
    (6, "settings", include_str!("../migrations/sqlite/0006_settings.sql")),
    (7, "retention", include_str!("../migrations/sqlite/0007_retention.sql")),
    (8, "new receipts", include_str!("../migrations/sqlite/0008_new_receipts.sql")),
    (9, "clock", include_str!("../migrations/sqlite/0009_clock.sql")),
    (10, "lives", include_str!("../migrations/sqlite/0010_lives.sql")),
    (11, "timers", include_str!("../migrations/sqlite/0011_timers.sql")),
    (12, "workflows", include_str!("../migrations/sqlite/0012_workflows.sql")),
    (13, "atomic", include_str!("../migrations/sqlite/0013_atomic.sql")),
    (14, "receipt events", include_str!("../migrations/sqlite/0014_receipt_events.sql")),
    (15, "trim times", include_str!("../migrations/sqlite/0015_trim_times.sql")),
];

const POSTGRES: &[MigrationSource] = &[
    (1, "cluster", include_str!("../migrations/postgres/0001_cluster.sql")),
    (2, "journal", include_str!("../migrations/postgres/0002_journal.sql")),
    (3, "functions", include_str!("../migrations/postgres/0003_functions.sql")),
    (4, "grants", include_str!("../migrations/postgres/0004_grants.sql")),
    (5, "lease", include_str!("../migrations/postgres/0005_lease.sql")),
    (6, "secrets", include_str!("../migrations/postgres/0006_secrets.sql")),
    (7, "rollout", include_str!("../migrations/postgres/0007_rollout.sql")),
    (8, "home", include_str!("../migrations/postgres/0008_home.sql")),
    (9, "settings", include_str!("../migrations/postgres/0009_settings.sql")),
    (10, "retention", include_str!("../migrations/postgres/0010_retention.sql")),
    (11, "levels", include_str!("../migrations/postgres/0011_levels.sql")),
    (12, "clock", include_str!("../migrations/postgres/0012_clock.sql")),
    (13, "lives", include_str!("../migrations/postgres/0013_lives.sql")),
    (14, "timers", include_str!("../migrations/postgres/0014_timers.sql")),
    (15, "workflows", include_str!("../migrations/postgres/0015_workflows.sql")),
    (16, "fence", include_str!("../migrations/postgres/0016_fence.sql")),
    (17, "atomic", include_str!("../migrations/postgres/0017_atomic.sql")),
    (18, "neighbours", include_str!("../migrations/postgres/0018_neighbours.sql")),
    (19, "receipt events", include_str!("../migrations/postgres/0019_receipt_events.sql")),
    (20, "period receipts", include_str!("../migrations/postgres/0020_period_receipts.sql")),
    (21, "trim times", include_str!("../migrations/postgres/0021_trim_times.sql")),
    (22, "unchecked losses", include_str!("../migrations/postgres/0022_unchecked_losses.sql")),
    (23, "neighbours", include_str!("../migrations/postgres/0023_neighbours.sql")),
];

pub fn sqlite() -> Migrator {
    migrator(SQLITE)
}

pub fn postgres() -> Migrator {
    migrator(POSTGRES)
}

fn migrator(sources: &[MigrationSource]) -> Migrator {
    let migration = |&(number, description, statements): &MigrationSource| {
        let statements = statements.into_sql_str();
        Migration::new(number, description.into(), MigrationType::Simple, statements, false)
    };
    Migrator::with_migrations(sources.iter().map(migration).collect())
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[tokio::test]
    async fn every_file_is_listed_as_sqlx_reads_it() {
        for (database, listed) in [("sqlite", sqlite()), ("postgres", postgres())] {
            let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("migrations").join(database);
            let found = Migrator::new(folder).await.unwrap();
            let facts = |migrator: &Migrator| -> Vec<_> {
                let all = migrator.iter();
                all.map(|m| (m.version, m.description.clone(), m.checksum.clone(), m.no_tx))
                    .collect()
            };
            assert_eq!(facts(&listed), facts(&found), "{database}");
        }
    }
}
