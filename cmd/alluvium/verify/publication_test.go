package verify

import "testing"

func TestTagCoversTablesOfViews(t *testing.T) {
	t.Parallel()
	startCluster(t).run(`
		CREATE TABLE closes (share text PRIMARY KEY, price int) WITH SYSTEM VERSIONING
		CREATE TABLE members (share text PRIMARY KEY, units int) WITH SYSTEM VERSIONING
		CREATE TABLE fees (k int PRIMARY KEY, fee int) WITH SYSTEM VERSIONING
		CREATE TABLE people (k int PRIMARY KEY) WITH SYSTEM VERSIONING
		CREATE FUNCTION fee() RETURNS int LANGUAGE sql AS 'SELECT max(fee) FROM fees'
		CREATE VIEW basket AS SELECT sum(price * units) AS worth FROM closes JOIN members USING (share)
		CREATE VIEW net AS SELECT worth - fee() AS worth FROM basket
		PUT INTO closes VALUES ('A', 10), ('B', 20)
		PUT INTO members VALUES ('A', 1), ('B', 2)
		PUT INTO fees VALUES (1, 1)
		PUT INTO people VALUES (1)
		CREATE TAG 'close' ON closes HOLD => 00000 00000
		SELECT table_name FROM system.holds ORDER BY 1 => closes fees members
		SELECT k FROM people FOR TAG 'close' => 1 01A04
		ERASE FROM members WHERE share = 'B' => TM007
		DROP VIEW basket CASCADE
		DROP TABLE members CASCADE => TM007
		CREATE TAG 'backdated' ON closes AT TAG 'close' HOLD
		SELECT table_name FROM system.holds WHERE hold = 'backdated' ORDER BY 1 => closes fees members
		CREATE TAG 'everything' HOLD
		ERASE FROM people WHERE k = 1 => TM007
		DROP HOLD everything; DROP HOLD backdated; DROP HOLD close; DROP TAG 'everything'; DROP TAG 'backdated'
		PUT INTO members VALUES ('A', 3)
		ALTER TABLE members RETAIN SYSTEM_TIME '1 second'
		SELECT pg_sleep(1.1) IS NULL => f
		EXPIRE members
		SELECT worth FROM net FOR TAG 'close' => 49
		CREATE TAG 'expired' ON closes AT VERSION 5 => 01A04
		SELECT count(*) FROM members FOR TAG 'expired' => TM006
		DROP TAG 'expired'
		ERASE FROM fees WHERE k = 1
		SELECT erased_by IS NOT NULL, cardinality(erasures_since_tag(tag)) FROM system.tags => t 1`)
}

func TestDiffUsesValidTimeOfTags(t *testing.T) {
	t.Parallel()
	startCluster(t).run(`
		CREATE TABLE marks (bond text, worth int, day date, KEY (bond), VALID_TIME FORWARD (day)) WITH SYSTEM VERSIONING
		CREATE VIEW nav AS SELECT sum(worth) AS nav FROM marks
		PUT INTO marks VALUES ('A', 100, '2025-06-02'), ('A', 101, '2025-06-03'), ('A', 102, '2025-06-04')
		CREATE TAG 'first' VALID_TIME DATE '2025-06-03'
		PUT INTO marks VALUES ('A', 95, '2025-06-03'), ('A', 96, '2025-06-04')
		CREATE TAG 'restated' VALID_TIME DATE '2025-06-03'
		CREATE TAG 'next' VALID_TIME DATE '2025-06-04'
		SELECT old_nav, new_nav FROM DIFF(nav, TAG 'first', TAG 'restated') => 101 95
		SELECT old_nav, new_nav FROM DIFF(nav, TAG 'first', TAG 'next') => 101 96
		SELECT old_nav, new_nav FROM DIFF(nav, COMMITTED, TAG 'first') => 95 101
		SELECT old_nav, new_nav FROM DIFF(nav, TAG 'first', TAG 'next', VALID_TIME ALL) => 303 291
		SELECT old_worth, new_worth FROM DIFF(marks, TAG 'first', TAG 'restated') => 101 95
		SELECT old_worth, new_worth FROM DIFF(marks, TAG 'first', PENDING) => 101 95
		SELECT count(*) FROM DIFF(marks, TAG 'first', TAG 'next') => 0A000
		SELECT count(*) FROM DIFF(marks, TAG (SELECT 'first'), COMMITTED) => 0A000
		SELECT count(*) FROM DIFF(marks, TAG 'first', TAG 'next', VALID_TIME ALL) => 2
		SELECT count(*) FROM DIFF(marks, TAG 'missing', COMMITTED) => TM005`)
}

// TestTagVariesByRow reads a view at tags with different formulas. The second formula divides by zero on
// the rows of the first tag.
func TestTagVariesByRow(t *testing.T) {
	t.Parallel()
	startCluster(t).run(`
		CREATE TABLE px (k int, v int, day date, KEY (k), VALID_TIME FORWARD (day)) WITH SYSTEM VERSIONING
		CREATE VIEW total AS SELECT sum(v) AS x FROM px
		CREATE VIEW level AS SELECT x FROM total
		PUT INTO px VALUES (1, 0, '2025-01-01'), (1, 2, '2025-01-02'), (1, 4, '2025-01-03')
		CREATE TAG 'a' VALID_TIME '2025-01-01'
		CREATE TAG 'b' VALID_TIME '2025-01-02'
		SELECT tag, x FROM system.tags t, LATERAL (SELECT x FROM level FOR TAG (t.tag)) l ORDER BY 1 => a 0 b 2
		CREATE OR REPLACE VIEW total AS SELECT sum(100 / v) AS x FROM px
		CREATE TAG 'c' VALID_TIME '2025-01-02'
		CREATE OR REPLACE VIEW level AS SELECT -x AS x, 7 AS added FROM total
		CREATE TAG 'd' VALID_TIME '2025-01-03'
		SELECT tag, x, added IS NULL FROM system.tags t, LATERAL (SELECT * FROM level FOR TAG (t.tag)) l ORDER BY 1 => a 0 t b 2 t c 50 t d -25 f
		SELECT (SELECT l.y FROM level FOR TAG (tag) l (y)) FROM system.tags ORDER BY tag => 0 2 50 -25
		SELECT tag FROM system.tags WHERE EXISTS (SELECT FROM level FOR TAG (tag) WHERE x > 0) ORDER BY 1 => b c
		SELECT (SELECT v FROM px FOR TAG (tag)) FROM system.tags ORDER BY tag => 0 2 2 4
		CREATE TEMP VIEW mine AS SELECT x + 1 AS x FROM level
		SELECT (SELECT x FROM mine FOR TAG (tag)) FROM system.tags ORDER BY tag => 1 3 51 -24
		DROP VIEW mine
		BEGIN
		PUT INTO px VALUES (1, 5, '2025-01-02')
		SELECT tag, old_x, new_x FROM system.tags t, LATERAL (SELECT * FROM DIFF(total, TAG (t.tag), PENDING)) d ORDER BY 1 => b 2 5 c 50 20
		SELECT tag, old_x, new_x FROM system.tags t, DIFF(total, TAG (t.tag), PENDING) d ORDER BY 1 => b 2 5 c 50 20
		ROLLBACK
		PREPARE published(text) AS SELECT x FROM level FOR TAG $1
		EXECUTE published('a') => 0
		EXECUTE published('d') => -25
		EXECUTE published('missing') => TM005
		CREATE ROLE reader; GRANT SELECT ON level TO reader
		SET ROLE reader
		EXECUTE published('b') => 42501
		RESET ROLE
		GRANT SELECT ON px, total TO reader
		ALTER TABLE px ENABLE ROW LEVEL SECURITY
		CREATE POLICY large ON px USING (v > 2)
		SET ROLE reader
		SELECT (SELECT x IS NULL FROM level FOR TAG (tag)) FROM system.tags WHERE tag < 'c' => t t
		RESET ROLE
		DROP VIEW total CASCADE
		ALTER TABLE px ALTER COLUMN v TYPE bigint
		ALTER TABLE px RENAME COLUMN v TO w
		CREATE VIEW total AS SELECT sum(w) AS x FROM px
		CREATE VIEW level AS SELECT 'text'::text AS x FROM total
		PUT INTO px VALUES (1, 5000000000, '2025-01-02')
		SELECT old_x, new_x FROM DIFF(total, TAG 'b', COMMITTED) => 2 5000000000
		CREATE TAG 'e'
		SELECT (SELECT x FROM level FOR TAG (tag)) FROM system.tags WHERE tag = 'e' => text
		SELECT (SELECT x FROM level FOR TAG (tag)) FROM system.tags => 55000
		ALTER TABLE px DROP COLUMN w CASCADE
		CREATE VIEW total AS SELECT count(*) AS x FROM px
		SELECT old_x, new_x FROM DIFF(total, TAG 'b', COMMITTED) => 42703`)
}
