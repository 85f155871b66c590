-- Receipts that nothing can hold beyond their expiry. Nodes write them here once all members have level 17.
--
-- The hashes only find a row, and may collide. `off` is the offset of the command's first event, and makes the key unique.
CREATE TABLE period_receipt (
    shard_id      INT NOT NULL,
    entity_hash   INT NOT NULL,
    key_hash      BIGINT NOT NULL,
    off           BIGINT NOT NULL,
    expires_at_ms BIGINT NOT NULL,
    last_event    BIGINT NOT NULL,
    origin        BIGINT,
    part          SMALLINT NOT NULL,
    journal       BYTEA NOT NULL,
    id            BYTEA NOT NULL,
    key           BYTEA NOT NULL,
    request_hash  BYTEA NOT NULL,
    reply         BYTEA NOT NULL,
    owner         BYTEA
) PARTITION BY LIST (part);

CREATE TABLE period_receipt_0 PARTITION OF period_receipt (PRIMARY KEY (shard_id, entity_hash, key_hash, off)) FOR VALUES IN (0);
CREATE TABLE period_receipt_1 PARTITION OF period_receipt (PRIMARY KEY (shard_id, entity_hash, key_hash, off)) FOR VALUES IN (1);
CREATE TABLE period_receipt_2 PARTITION OF period_receipt (PRIMARY KEY (shard_id, entity_hash, key_hash, off)) FOR VALUES IN (2);
CREATE TABLE period_receipt_3 PARTITION OF period_receipt (PRIMARY KEY (shard_id, entity_hash, key_hash, off)) FOR VALUES IN (3);

-- A table that is empty keeps its samples, so they would outlast an erasure.
ALTER TABLE period_receipt ALTER COLUMN id SET STATISTICS 0, ALTER COLUMN key SET STATISTICS 0,
    ALTER COLUMN request_hash SET STATISTICS 0, ALTER COLUMN reply SET STATISTICS 0, ALTER COLUMN owner SET STATISTICS 0;

-- Every receipt in a partition expires before its `until_ms`, which never decreases.
CREATE TABLE receipt_partition (
    part     SMALLINT PRIMARY KEY,
    until_ms BIGINT NOT NULL
);
INSERT INTO receipt_partition SELECT generate_series(0, 3), 0;
