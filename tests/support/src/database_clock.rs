//! Moves the clock of one database, as the nodes of its cluster read it.

/// `offset` is an interval such as `-2d` or `90s`. Run this SQL once before the first node connects.
pub fn moved_by(offset: &str) -> String {
    format!(
        "CREATE SCHEMA IF NOT EXISTS moved_clock;
         CREATE OR REPLACE FUNCTION moved_clock.clock_timestamp() RETURNS timestamptz LANGUAGE sql
            AS $$SELECT pg_catalog.clock_timestamp() + interval '{offset}'$$;
         DO $$BEGIN EXECUTE format('ALTER DATABASE %I SET search_path = public, moved_clock, pg_catalog',
            current_database()); END$$"
    )
}
