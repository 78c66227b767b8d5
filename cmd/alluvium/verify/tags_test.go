package verify

import (
	"testing"
)

const versioned = ", day date, KEY (id), VALID_TIME FORWARD (day)) WITH SYSTEM VERSIONING"

// TestPublishedFigureCannotChange checks that no kind of later DDL changes the result of a query
// FOR TAG.
func TestPublishedFigureCannotChange(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	c.run(`
		CREATE FUNCTION fee(x bigint) RETURNS bigint LANGUAGE sql AS 'SELECT x + 1'
		CREATE TABLE px (id int, price int, extra int` + versioned + `
		CREATE TABLE plain (w int)
		INSERT INTO plain VALUES (2)
		CREATE VIEW unrelated AS SELECT w FROM plain
		SELECT count(*) FROM system.commits => 0
		CREATE VIEW total AS SELECT sum(price + extra) AS x FROM px
		CREATE VIEW level AS SELECT fee(x) AS x FROM total
		CREATE VIEW weighted AS SELECT price * w AS x FROM px, plain
		PUT INTO px VALUES (1, 90, 10, '2024-01-01')
		CREATE TAG 'close' ON px VALID_TIME '2024-01-02' HOLD
		SELECT commit, message FROM system.commits ORDER BY 1 DESC LIMIT 1 => 5 CREATE HOLD close; CREATE TAG close
		DROP TAG 'close' => TM007
		PUT INTO px VALUES (1, 150, 0, '2024-01-01')
		SELECT x FROM level FOR TAG 'close' => 101
		SELECT x FROM weighted FOR TAG 'close' => 180 01A04
		SELECT price * w FROM plain, px FOR TAG 'close' => 180 01A04
		SELECT x FROM weighted => 300
		PREPARE published(text) AS SELECT x FROM level FOR TAG $1
		EXECUTE published('close') => 101
		CREATE ROLE reader
		GRANT SELECT ON level TO reader
		SET ROLE reader
		SELECT x FROM level FOR TAG 'close' => 101
		RECEIPT FOR SELECT x FROM level FOR TAG 'close' => 42501
		RESET ROLE
		CREATE OR REPLACE FUNCTION fee(x bigint) RETURNS bigint LANGUAGE sql AS 'SELECT x + 2'
		SELECT x FROM level FOR TAG 'close' => 101
		SELECT fee(price) FROM px FOR TAG 'close' => 92 01A04
		EXECUTE published('close') => 101
		SET ROLE reader
		SELECT x FROM level => 152
		SELECT x FROM level FOR TAG 'close' => 42501
		RESET ROLE
		CREATE OR REPLACE VIEW total AS SELECT sum(price * 2) AS x FROM px
		SELECT x FROM level FOR TAG 'close' WITH CURRENT SCHEMA => 182
		SELECT a.x, b.x FROM level a FOR TAG 'close', level b => 101 302
		SET SYSTEM_TIME = TAG 'close'
		SELECT x FROM level => 101
		RESET SYSTEM_TIME
		CREATE VIEW report AS SELECT x FROM level FOR TAG 'close'
		CREATE VIEW newer AS SELECT -x AS x FROM level
		SELECT x FROM report => 101
		SELECT x FROM newer FOR TAG 'close' => -101 01A04
		CREATE TAG 'second' ON px
		SELECT x FROM level FOR TAG 'second' => 302
		SELECT x FROM level FOR TAG 'close' => 101
		DROP VIEW total, weighted CASCADE
		DROP HOLD close
		ALTER TABLE px DROP COLUMN extra
		ALTER TABLE px RENAME COLUMN price TO cost
		SELECT x FROM level FOR TAG 'close' => 101
		ALTER TABLE px RENAME TO old_px
		CREATE TABLE px (id int, price int` + versioned + `
		CREATE VIEW level AS SELECT 7 AS x FROM px
		SELECT x FROM level FOR TAG 'close' => 101
		SELECT px.price FROM px FOR TAG 'close' => 90
		SET ROLE reader
		SELECT x FROM level FOR TAG 'close' => 42501
		RESET ROLE
		GRANT SELECT ON old_px TO reader
		ALTER TABLE old_px ENABLE ROW LEVEL SECURITY
		CREATE POLICY expensive ON old_px USING (cost > 100)
		SET ROLE reader
		SELECT x IS NULL FROM level FOR TAG 'close' => t
		SELECT x FROM level FOR TAG 'second' => 302
		RESET ROLE
		DROP TABLE old_px
		SELECT price FROM px FOR TAG 'close' => 42P01
		SELECT x FROM level FOR TAG 'close' => 42P01
		DROP TAG 'close'
		SELECT message FROM system.commits ORDER BY commit DESC LIMIT 2 => DROP TAG close DROP TABLE old_px
		BEGIN; CREATE VIEW aborted AS SELECT * FROM px; ROLLBACK
		BEGIN; CREATE TABLE made (id int` + versioned + `; PUT INTO made VALUES (1, '2024-01-01'); CREATE VIEW v AS SELECT * FROM made; COMMIT
		CREATE SCHEMA idx
		CREATE VIEW idx.v AS SELECT id + 1 AS id FROM made
		CREATE TAG 'third'
		DROP SCHEMA idx CASCADE
		SELECT idx.v.id FROM idx.v FOR TAG 'third' => 2
		SELECT id FROM v FOR TAG 'third' => 1
		RECEIPT FOR SELECT * FROM made, plain => 55000
		RECEIPT FOR SELECT * FROM made, pg_class => 55000
		RECEIPT FOR SELECT id, random() FROM made => 55000
		RECEIPT FOR SELECT id, current_date FROM made => 55000
		RECEIPT FOR SELECT * FROM made FOR SYSTEM_TIME EVENTS => 55000
		RECEIPT FOR SELECT 1 => 55000
		RECEIPT FOR DELETE FROM made => 42601
		RECEIPT AT VERSION 999 FOR SELECT * FROM made => TM005
		RECEIPT => 42601`)
	if _, err := Run(t.Context(), c.stop()); err != nil {
		t.Error(err)
	}
}

// TestDiffAndHistoryAtTag checks which versions of object definitions DIFF and HISTORY use when
// they read at a tag.
func TestDiffAndHistoryAtTag(t *testing.T) {
	t.Parallel()
	startCluster(t).run(`
		CREATE TABLE p (k int PRIMARY KEY, v int) WITH SYSTEM VERSIONING
		CREATE TABLE q (k int PRIMARY KEY, v int) WITH SYSTEM VERSIONING
		INSERT INTO p VALUES (1, 1)
		CREATE VIEW total AS SELECT sum(v) AS x FROM p
		CREATE TAG '2024-01-31' VALID_TIME '2024-01-30'
		SELECT x FROM total FOR SYSTEM_TIME AS OF TAG (SELECT max(tag) FROM system.tags) => 1
		SELECT * FROM DIFF(p, VERSION 0, COMMITTED, VALID_TIME AS OF TAG '2024-01-31') => 0A000
		INSERT INTO q VALUES (1, 5)
		CREATE OR REPLACE VIEW total AS SELECT sum(v) AS x FROM q
		SELECT x FROM total FOR SYSTEM_TIME AS OF TAG (SELECT max(tag) FROM system.tags) => 0A000
		CREATE TAG 'redefined'
		SELECT old_x, new_x FROM DIFF(total, TAG '2024-01-31', TAG 'redefined') => 1 5
		SELECT count(*) FROM DIFF(total, TAG '2024-01-31', PENDING) => 0
		SET SYSTEM_TIME = TAG '2024-01-31'
		SELECT x FROM HISTORY(total) => 5
		RESET SYSTEM_TIME
		ALTER TABLE p RENAME TO old_p
		ALTER TABLE q RENAME TO p
		SELECT change FROM DIFF(p, TAG '2024-01-31', COMMITTED) => ADDED
		SELECT change FROM DIFF(p, TAG '2024-01-31', PENDING) => ADDED`)
}

// TestNewViewOverPastView checks that an unprivileged user cannot bypass a view's filter by reading
// the view at a tag that predates it, when an underlying view allowed other rows.
func TestNewViewOverPastView(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	c.run(`
		CREATE TABLE px (id int, region text` + versioned + `
		PUT INTO px VALUES (1, 'eu', '2024-01-01'), (2, 'us', '2024-01-01')
		CREATE VIEW allowed AS SELECT 'us'::text AS region
		CREATE VIEW report AS SELECT id FROM px JOIN allowed USING (region)
		CREATE TAG 'old' ON px
		CREATE OR REPLACE VIEW allowed AS SELECT 'eu'::text AS region
		CREATE TAG 'new' ON px
		CREATE VIEW indirect AS SELECT region FROM allowed
		CREATE VIEW filtered AS SELECT id FROM px JOIN indirect USING (region)
		CREATE ROLE reader
		GRANT SELECT ON filtered TO reader
		SELECT id FROM filtered FOR TAG 'old' => 2 01A04 01A04
		SET ROLE reader
		SELECT id FROM filtered FOR TAG 'old' => 42501
		SELECT id FROM filtered FOR TAG 'new' => 1 01A04 01A04
		SELECT id FROM filtered => 1`)
}
