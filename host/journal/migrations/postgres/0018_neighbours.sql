-- Only nodes of 0.2.0, which have level 15, and later ones may be members. This fails while an older one is.
DELETE FROM admitted_level WHERE level < 15;

-- Commits stop updating `shard` and `consumed`. A node that was shut out keeps running, and must not take `next_off` for
-- the end of a feed, so the column gets another name. Commits of 0.2.0 read `store_format`, and follow at once.
DO $$
BEGIN
    IF (SELECT serves_older_nodes FROM store_format WHERE one) THEN
        ALTER TABLE shard RENAME next_off TO min_end;
        UPDATE store_format SET serves_older_nodes = FALSE;
    END IF;
EXCEPTION WHEN undefined_column THEN
    -- A node of 0.2.0 has switched meanwhile.
    NULL;
END
$$;
