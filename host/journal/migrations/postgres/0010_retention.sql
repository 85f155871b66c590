-- What ends the state of entities: deletion, erasure, expiry and trimming.

-- What the host has yet to do about an entity. `off` is where its shard's feed ended when the task was stored.
CREATE TABLE retention (
    shard_id INT NOT NULL,
    journal  BYTEA NOT NULL,
    id       BYTEA NOT NULL,
    kind     BIGINT NOT NULL,
    seq      BIGINT NOT NULL,
    due_ms   BIGINT NOT NULL,
    off      BIGINT NOT NULL,
    detail   BYTEA NOT NULL,
    tries    INT NOT NULL,
    reason   BYTEA NOT NULL,
    PRIMARY KEY (journal, id, kind, seq)
);

CREATE INDEX retention_due ON retention (shard_id, kind, due_ms);

-- The state after event `seq`, in place of the trimmed events.
CREATE TABLE base (
    shard_id INT NOT NULL,
    journal  BYTEA NOT NULL,
    id       BYTEA NOT NULL,
    seq      BIGINT NOT NULL,
    type     BYTEA NOT NULL,
    data     BYTEA NOT NULL,
    PRIMARY KEY (journal, id)
);

-- The entity `id` began with the history of the entity `source`.
CREATE TABLE fork (
    journal BYTEA NOT NULL,
    source  BYTEA NOT NULL,
    id      BYTEA NOT NULL,
    at_ms   BIGINT NOT NULL,
    PRIMARY KEY (source, journal, id)
);

CREATE INDEX fork_id ON fork (id, journal);

CREATE TABLE erasure (
    at_ms BIGINT NOT NULL,
    hash  BYTEA NOT NULL,
    salt  BYTEA NOT NULL,
    PRIMARY KEY (at_ms, hash)
);

-- The newest epoch under which an entity of the shard was removed. A missing event of an older epoch proves nothing.
CREATE TABLE removal (
    shard_id INT PRIMARY KEY,
    epoch    BIGINT NOT NULL
);

-- The newest migration that the node knows. NULL: it was running before this one, and would take purged events for
-- damage. 0: such a node, which must not register again.
ALTER TABLE node ADD COLUMN schema_version BIGINT;
ALTER TABLE node ADD CONSTRAINT node_is_too_old_for_this_store
    CHECK (schema_version <> 0 OR state NOT IN ('active', 'draining'));
