-- Set with `halted`. After an operator has cleared that, this keeps the shard halted until a node has compared the
-- readers of its feed with the events that are left.
ALTER TABLE shard ADD COLUMN has_unchecked_loss BOOLEAN NOT NULL DEFAULT FALSE;
