-- The levels that a member may have. Before a feature is used, the levels below its own are deleted.
CREATE TABLE admitted_level (level BIGINT PRIMARY KEY);
INSERT INTO admitted_level SELECT generate_series(0, 255);

-- From now on schema_version is the node's level. The foreign key decides between a node that registers and a feature
-- that comes into use, also for nodes that know nothing of levels.
ALTER TABLE node ADD COLUMN member_level BIGINT
    GENERATED ALWAYS AS (CASE WHEN state IN ('active', 'draining') THEN coalesce(schema_version, 0) END) STORED;
ALTER TABLE node ADD CONSTRAINT node_is_too_old_for_a_feature_in_use
    FOREIGN KEY (member_level) REFERENCES admitted_level (level);
