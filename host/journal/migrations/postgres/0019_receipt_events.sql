-- The number of the command's last event, and a hash of the method with which its chain of calls began. Both are NULL in
-- the receipts of earlier releases.
ALTER TABLE receipt ADD COLUMN last_event BIGINT, ADD COLUMN origin BIGINT;
