-- The settings of the modules: a line for each, `DIGEST NAME=VALUE`, with `canary ` before those of a canary's modules.
-- NULL: a node that knows no settings has stored the revision, and its modules keep those that they had.
ALTER TABLE deployment ADD COLUMN settings TEXT;
