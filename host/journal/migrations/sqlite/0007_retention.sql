-- What ends the state of entities: deletion, erasure, expiry and trimming.

-- What the host has yet to do about an entity. `off` is where the feed ended when the task was stored.
CREATE TABLE retention (
    journal TEXT NOT NULL,
    id      BLOB NOT NULL,
    kind    INTEGER NOT NULL,
    seq     INTEGER NOT NULL,
    due_ms  INTEGER NOT NULL,
    off     INTEGER NOT NULL,
    detail  BLOB NOT NULL,
    tries   INTEGER NOT NULL,
    reason  TEXT NOT NULL,
    PRIMARY KEY (journal, id, kind, seq)
) WITHOUT ROWID;

CREATE INDEX retention_due ON retention (kind, due_ms);

-- The state after event `seq`, in place of the trimmed events. `data` ends with its checksum.
CREATE TABLE base (
    entity INTEGER PRIMARY KEY,
    seq    INTEGER NOT NULL,
    type   TEXT NOT NULL,
    data   BLOB NOT NULL
);

-- The entity `id` began with the history of the entity `source`.
CREATE TABLE fork (
    journal TEXT NOT NULL,
    source  BLOB NOT NULL,
    id      BLOB NOT NULL,
    at_ms   INTEGER NOT NULL,
    PRIMARY KEY (journal, source, id)
) WITHOUT ROWID;

CREATE INDEX fork_id ON fork (journal, id);

CREATE TABLE erasure (
    at_ms INTEGER NOT NULL,
    hash  BLOB NOT NULL,
    salt  BLOB NOT NULL,
    PRIMARY KEY (at_ms, hash)
) WITHOUT ROWID;

-- One row. `removed_entity` is the highest number of an entity that was removed: `feed` may still name it, so it is not
-- given out again. `has_leftovers`: the file has pages that were freed without being overwritten.
CREATE TABLE file_state (
    removed_entity INTEGER NOT NULL,
    has_leftovers  INTEGER NOT NULL
);

INSERT INTO file_state SELECT 0, EXISTS (SELECT 1 FROM entity);
