package node

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// scripted runs one statement per line. A trailing " -- SQLSTATE" gives the expected error.
func scripted(t *testing.T, conn *pgx.Conn, script string) {
	t.Helper()
	for line := range strings.Lines(script) {
		sql, want, _ := strings.Cut(strings.TrimSpace(line), " -- ")
		if sql == "" {
			continue
		}
		if _, err := conn.Exec(context.Background(), sql); sqlState(err) != want {
			t.Errorf("%s: %v, want SQLSTATE %q", sql, err, want)
		}
	}
}

// Multi-row constraints are enforced across sessions.
func TestConstraints(t *testing.T) {
	n := sharedNode(t)
	conn, other := connect(t, n), connect(t, n)
	f := func(want, sql string) {
		t.Helper()
		if got := one[string](t, conn, sql); got != want {
			t.Errorf("%s: %s, want %s", sql, got, want)
		}
	}
	t.Run("unique", func(t *testing.T) {
		scripted(t, conn, `
CREATE TABLE people (id serial PRIMARY KEY, email varchar(30) UNIQUE, town text, street text, UNIQUE (town, street))
INSERT INTO people (email, town) VALUES ('a@x', 'rome'), ('b@x', 'rome'), (NULL, 'oslo'), (NULL, 'oslo')
INSERT INTO people (email) VALUES ('a@x') -- 23505
INSERT INTO people (town, street) VALUES ('bonn', 's'), ('bonn', 's') -- 23505
UPDATE people SET email = 'b@x' WHERE email = 'a@x' -- 23505
UPDATE people SET email = 'a@x', town = 'bonn' WHERE email = 'a@x'
INSERT INTO people (email, town) VALUES ('a@x', 'new'), ('c@x', 'new') ON CONFLICT (email) DO UPDATE SET town = excluded.town, email = excluded.email
INSERT INTO people (id, email) VALUES (1, 'd@x') ON CONFLICT (email) DO NOTHING -- 23505
INSERT INTO people (id, email) VALUES (1, 'd@x') ON CONFLICT DO NOTHING
INSERT INTO people (id, email) VALUES (1, 'b@x') ON CONFLICT ON CONSTRAINT people_pkey DO UPDATE SET email = excluded.email -- 23505
CREATE UNIQUE INDEX streets ON people (street)
CREATE UNIQUE INDEX towns ON people (town) -- 23505
INSERT INTO people (street) VALUES ('s'), ('s') -- 23505
DROP INDEX streets
INSERT INTO people (street) VALUES ('s'), ('s')
ALTER TABLE people ADD UNIQUE (street) -- 23505
ALTER TABLE people DROP CONSTRAINT people_email_key
INSERT INTO people (email) VALUES ('a@x')
BEGIN
INSERT INTO people (id, email) VALUES (100, 'x')
SAVEPOINT s
INSERT INTO people (id, email) VALUES (100, 'y') -- 23505
ROLLBACK TO s
INSERT INTO people (id, email) VALUES (101, 'z')
COMMIT`)
		f("a@x,new a@x,- b@x,rome c@x,new x,- z,-", "SELECT string_agg(email || ',' || coalesce(town, '-'), ' ' ORDER BY email, town) FROM people")
		f("people_pkey people_town_street_key", "SELECT string_agg(conname, ' ' ORDER BY conname) FROM pg_constraint WHERE conrelid = 'people'::regclass")
	})
	t.Run("foreign", func(t *testing.T) {
		scripted(t, conn, `
CREATE TABLE parent (id int PRIMARY KEY, name text)
CREATE TABLE child (id int PRIMARY KEY, parent_id bigint REFERENCES parent, boss int REFERENCES child (id))
CREATE TABLE toy (id int, child_id int REFERENCES child ON DELETE CASCADE, owner int REFERENCES parent (id) ON DELETE SET NULL)
CREATE TABLE bad (id int REFERENCES parent (name)) -- 42830
INSERT INTO child VALUES (1, 1, NULL) -- 23503
INSERT INTO parent VALUES (1, 'a'), (2, 'b'), (3, 'c')
INSERT INTO child VALUES (1, 1, NULL), (2, 2, 1), (3, NULL, 3)
INSERT INTO child VALUES (4, 1, 9) -- 23503
UPDATE child SET parent_id = 7 WHERE id = 1 -- 23503
DELETE FROM parent WHERE id = 1 -- 23503
UPDATE parent SET id = 9 WHERE id = 1 -- 23503
UPDATE parent SET id = id, name = 'z' WHERE id = 1
UPDATE parent SET id = 4 WHERE id = 3
TRUNCATE parent -- 0A000
DROP TABLE parent -- 2BP01
ALTER TABLE parent DROP CONSTRAINT parent_pkey -- 2BP01
INSERT INTO toy VALUES (1, 2, 4), (2, 2, 1), (3, 3, NULL)
DELETE FROM child WHERE id = 2
DELETE FROM parent WHERE id = 4
BEGIN
INSERT INTO parent VALUES (10, 'n')
INSERT INTO child VALUES (10, 10, NULL)
DELETE FROM parent WHERE id = 10 -- 23503
ROLLBACK
INSERT INTO toy VALUES (4, 3, 2)
ALTER TABLE parent RENAME TO parents
ALTER TABLE parents RENAME id TO number
INSERT INTO child VALUES (5, 8, NULL) -- 23503
INSERT INTO child VALUES (5, 2, NULL)
DELETE FROM parents WHERE number = 2 -- 23503`)
		f("3- 42", "SELECT string_agg(id || coalesce(owner::text, '-'), ' ' ORDER BY id) FROM toy")
		scripted(t, conn, `
DELETE FROM child WHERE id = 3
DROP TABLE parents CASCADE
INSERT INTO child VALUES (6, 99, NULL)`)
		f("5", "SELECT string_agg(id::text, ',' ORDER BY id) FROM child WHERE parent_id = 2")
	})
	t.Run("actions", func(t *testing.T) {
		scripted(t, conn, `
CREATE TABLE town (id int PRIMARY KEY, up int REFERENCES town ON UPDATE CASCADE)
CREATE TABLE street (town int DEFAULT 9 REFERENCES town ON UPDATE CASCADE ON DELETE SET DEFAULT, id bigint UNIQUE)
CREATE TABLE house (street int REFERENCES street (id) ON UPDATE SET NULL, town int DEFAULT 7 REFERENCES town ON UPDATE SET DEFAULT)
INSERT INTO town VALUES (1, NULL), (2, 1), (7, NULL), (9, 9)
INSERT INTO street VALUES (1, 10), (2, 20)
INSERT INTO house VALUES (10, 2), (20, 1)
UPDATE town SET id = id + 100 WHERE id < 3
UPDATE street SET id = 11 WHERE id = 10
UPDATE town SET id = 8 WHERE id = 7 -- 23503
DELETE FROM town WHERE id = 102
CREATE TABLE lane (id int PRIMARY KEY)
CREATE TABLE lamp (id int, lane int REFERENCES lane ON UPDATE CASCADE)
INSERT INTO lane VALUES (1), (2)
INSERT INTO lamp VALUES (10, 1), (20, 2)
UPDATE lane SET id = id + 1
BEGIN
UPDATE town SET id = 90 WHERE id = 9
INSERT INTO town SELECT 1 / count(*) FROM town WHERE id = 90 AND up = 90
ROLLBACK`)
		f("7: 9:9 101:", "SELECT string_agg(concat(id, ':', up), ' ' ORDER BY id) FROM town")
		f("101:11 9:20", "SELECT string_agg(concat(town, ':', id), ' ' ORDER BY id) FROM street")
		f("10:2 20:3", "SELECT string_agg(concat(id, ':', lane), ' ' ORDER BY id) FROM lamp")
		f("-:7 20:7", "SELECT string_agg(concat(coalesce(street::text, '-'), ':', town), ' ' ORDER BY street NULLS FIRST) FROM house")
		f("cd", "SELECT string_agg(confupdtype::text || confdeltype::text, '') FROM pg_constraint WHERE conrelid = 'street'::regclass AND contype = 'f'")
	})
	t.Run("errors name what they are about", func(t *testing.T) {
		for sql, want := range map[string]string{
			"INSERT INTO town VALUES (9)":              "public.town..town_pkey",
			"INSERT INTO town VALUES (NULL)":           "public.town.id.",
			"INSERT INTO street VALUES (-5)":           "public.street..street_town_fkey",
			"DELETE FROM town WHERE id = 9 AND up = 9": "public.street..street_town_fkey",
		} {
			_, err := conn.Exec(context.Background(), sql)
			var e *pgconn.PgError
			if !errors.As(err, &e) || e.SchemaName+"."+e.TableName+"."+e.ColumnName+"."+e.ConstraintName != want {
				t.Errorf("%s: %+v, want %s", sql, e, want)
			}
		}
	})
	t.Run("definitions", func(t *testing.T) {
		scripted(t, conn, `
CREATE TABLE late (a int, l int[] DEFAULT '{}' NOT NULL, s text[] DEFAULT '{"it''s"}')
ALTER TABLE late ADD b int DEFAULT 5 NOT NULL, ADD c varchar(3) DEFAULT '' NOT NULL
INSERT INTO late (a) VALUES (1)
CREATE TABLE doc (d jsonb DEFAULT '{"a": [1]}')
INSERT INTO doc VALUES (DEFAULT)
CREATE TRIGGER t BEFORE INSERT ON late EXECUTE FUNCTION f() -- 0A000
CREATE EXTENSION IF NOT EXISTS "uuid-ossp"
REINDEX TABLE late`)
		f(`1{}{it's}5`, "SELECT concat(a, l::text, s::text, b, c) FROM late WHERE c = ''")
		tag, err := conn.PgConn().CopyFrom(context.Background(), strings.NewReader("1,abcd,5\n2,x,6\n3,y,\n"),
			"COPY late (a, c, b) FROM STDIN (FORMAT csv) WHERE b > 5 AND c <> 'y'")
		if err != nil || tag.String() != "COPY 1" {
			t.Errorf("COPY with WHERE: %s, %v", tag, err)
		}
		f("true[1]1", "SELECT concat(CASE WHEN d ? 'a' AND d @> '{\"a\": [1]}' THEN 'true' END, d['a'], jsonb_array_length(d -> 'a')) FROM doc")
	})
	t.Run("truncate", func(t *testing.T) {
		scripted(t, conn, `
CREATE TABLE numbered (id serial, v int)
INSERT INTO numbered (v) VALUES (1), (2)
TRUNCATE numbered
INSERT INTO numbered (v) VALUES (3)
TRUNCATE numbered RESTART IDENTITY
INSERT INTO numbered (v) VALUES (4)`)
		f("1", "SELECT string_agg(id::text, ',') FROM numbered")
	})
	t.Run("races", func(t *testing.T) {
		scripted(t, conn, `
CREATE TABLE p (id int PRIMARY KEY)
CREATE TABLE c (id int, p int REFERENCES p)
INSERT INTO p VALUES (1), (2)
BEGIN
INSERT INTO c VALUES (1, 1)`)
		scripted(t, other, "DELETE FROM p WHERE id = 1")
		scripted(t, conn, "COMMIT -- 40001\nBEGIN\nDELETE FROM p WHERE id = 2")
		scripted(t, other, "INSERT INTO c VALUES (2, 2)")
		scripted(t, conn, "COMMIT -- 40001")

		scripted(t, conn, "INSERT INTO p VALUES (3)\nBEGIN\nINSERT INTO c VALUES (3, 3)")
		scripted(t, other, "BEGIN\nDELETE FROM p WHERE id = 3")
		scripted(t, conn, "COMMIT")
		scripted(t, other, "COMMIT -- 40001")

		scripted(t, conn, "CREATE TABLE d (p int)\nINSERT INTO d VALUES (2)\nBEGIN\nALTER TABLE d ADD FOREIGN KEY (p) REFERENCES p")
		scripted(t, other, "DELETE FROM c\nDELETE FROM p WHERE id = 2")
		scripted(t, conn, "COMMIT -- 40001\nALTER TABLE d ADD FOREIGN KEY (p) REFERENCES p -- 23503")

		// A prepared statement enforces foreign keys that were added after it was prepared.
		scripted(t, conn, "CREATE TABLE q (id int PRIMARY KEY)\nINSERT INTO q VALUES (1), (2)")
		for name, sql := range map[string]string{"gone": "DELETE FROM q WHERE id = $1", "none": "TRUNCATE q"} {
			if _, err := other.Prepare(context.Background(), name, sql); err != nil {
				t.Fatal(err)
			}
		}
		scripted(t, conn, "CREATE TABLE e (q int REFERENCES q)\nINSERT INTO e VALUES (1)")
		for i, want := range []string{"23503", ""} {
			if _, err := other.Exec(context.Background(), "gone", i+1); sqlState(err) != want {
				t.Errorf("deleting a row of q: got %v, want SQLSTATE %q", err, want)
			}
		}
		scripted(t, other, "none -- 0A000")

		// Dropping a table or key conflicts with concurrently adding a foreign key to it.
		scripted(t, conn, "CREATE TABLE f (id int PRIMARY KEY, u int UNIQUE)\nBEGIN\nDROP TABLE f")
		scripted(t, other, "CREATE TABLE g (f int REFERENCES f (u))")
		scripted(t, conn, "COMMIT -- 2BP01\nBEGIN\nCREATE TABLE h (f int REFERENCES f)")
		scripted(t, other, "DROP TABLE g\nALTER TABLE f DROP CONSTRAINT f_pkey")
		scripted(t, conn, "COMMIT -- 42830\nBEGIN\nCREATE TABLE h (f int REFERENCES f (u))\nINSERT INTO h VALUES (NULL)")
		scripted(t, other, "DROP TABLE f")
		scripted(t, conn, "COMMIT -- 42P01\nBEGIN\nCREATE TABLE f (id int PRIMARY KEY)\nCREATE TABLE h (f int REFERENCES f)\nINSERT INTO f VALUES (1)\nINSERT INTO h VALUES (1)\nCOMMIT\nDROP TABLE f, h")

		// A constraint that was validated in a transaction must still hold at commit.
		scripted(t, conn, "CREATE TABLE looked (v int)\nBEGIN\nALTER TABLE looked ADD CHECK (v > 0)")
		scripted(t, other, "INSERT INTO looked VALUES (-1)")
		scripted(t, conn,
			"COMMIT -- 40001\nBEGIN\nINSERT INTO looked VALUES (5)\nDELETE FROM looked WHERE v < 0\nALTER TABLE looked ALTER v SET NOT NULL\nCOMMIT")
		scripted(t, other, "INSERT INTO looked VALUES (NULL) -- 23502")
	})
	t.Run("for update", func(t *testing.T) {
		scripted(t, conn, `
CREATE TABLE jobs (id int PRIMARY KEY, state text)
CREATE TABLE log (id int)
INSERT INTO jobs VALUES (1, 'new'), (2, 'new')
SELECT count(*) FROM jobs FOR UPDATE -- 0A000
SELECT DISTINCT id FROM jobs FOR SHARE -- 0A000
BEGIN`)
		rows, err := conn.Query(context.Background(), "SELECT * FROM jobs j WHERE id = $1 FOR UPDATE OF j SKIP LOCKED", 1)
		if err != nil {
			t.Fatal(err)
		}
		if names := rows.FieldDescriptions(); len(names) != 2 {
			t.Errorf("%d columns", len(names))
		}
		rows.Close()
		scripted(t, other, "UPDATE jobs SET state = 'taken' WHERE id = 1 -- 40001")
		scripted(t, conn, `
INSERT INTO log VALUES (1)
COMMIT
BEGIN
SELECT id FROM jobs WHERE id = 2 FOR NO KEY UPDATE NOWAIT
UPDATE jobs SET state = 'done' WHERE id = 2
INSERT INTO log VALUES (2)
COMMIT`)
		f("1,2", "SELECT string_agg(id::text, ',' ORDER BY id) FROM log")
	})
	t.Run("files", func(t *testing.T) { // batch loads do not check constraints
		for _, table := range []string{"jobs", "c"} {
			status, body := callAs(t, n, "controller-addr", "admin", "POST /v1/tables/"+table+"/loads", `{"key":"k","mode":"append"}`)
			if status != http.StatusBadRequest || !strings.Contains(body, "does not check its key constraints") {
				t.Errorf("files for %s: %d %s", table, status, body)
			}
		}
		for _, key := range []string{"PRIMARY KEY", "UNIQUE", "REFERENCES jobs"} {
			scripted(t, conn, `CREATE TABLE s (at timestamp, id int `+key+
				`) WITH (time_column = at, stream = kafka, "stream.topic" = 't', "stream.brokers" = '127.0.0.1:1') -- 0A000`)
		}
	})
}

// When a transaction makes many inserts into a table with unique keys, each insert is checked for
// duplicates immediately, but the rows are sent to the servers together.
func TestManyKeyedInserts(t *testing.T) {
	n := sharedNode(t)
	setup := connect(t, n)
	scripted(t, setup, "CREATE TABLE many (id int PRIMARY KEY, who text UNIQUE)")
	var wg sync.WaitGroup
	for c := range 3 {
		conn := connect(t, n)
		wg.Go(func() {
			tx, err := conn.Begin(context.Background())
			for i := 0; i < 40 && err == nil; i++ {
				_, err = tx.Exec(context.Background(), "INSERT INTO many VALUES ($1, $1::int || 'x')", 100*c+i)
			}
			if err == nil {
				err = tx.Commit(context.Background())
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if got := one[int64](t, setup, "SELECT count(DISTINCT who) FROM many"); got != 120 {
		t.Errorf("%d rows", got)
	}
}

func TestDependentViewBlocksColumnRename(t *testing.T) {
	conn := connect(t, sharedNode(t))
	scripted(t, conn, "CREATE VIEW rename_base AS SELECT 1 AS a\nCREATE VIEW rename_reader AS SELECT a FROM rename_base")
	_, err := conn.Exec(t.Context(), "ALTER VIEW rename_base RENAME COLUMN a TO b")
	if sqlState(err) != "2BP01" || !strings.Contains(err.Error(), `cannot rename column "a"`) {
		t.Errorf("got %v, want 2BP01 about the rename", err)
	}
	scripted(t, conn, "DROP VIEW rename_base CASCADE")
}

func TestComparisonColumnStaysAnInteger(t *testing.T) {
	conn := connect(t, sharedNode(t))
	scripted(t, conn, "CREATE TABLE compared (id int PRIMARY KEY, n int) WITH (mode = upsert, compare_by = n)")
	_, err := conn.Exec(t.Context(), "ALTER TABLE compared ALTER COLUMN n TYPE float8")
	if err == nil || sqlState(err) == "40001" || !strings.Contains(err.Error(), "determines the order of rows") {
		t.Errorf("got %v, want a permanent error about the comparison", err)
	}
	scripted(t, conn, "ALTER TABLE compared ALTER COLUMN n TYPE bigint\nDROP TABLE compared")
}

// An INSERT is rejected if currval would return another value than in PostgreSQL.
func TestCurrvalBesideDefaults(t *testing.T) {
	conn := connect(t, sharedNode(t))
	scripted(t, conn, `
CREATE SEQUENCE unrelated_seq
CREATE TABLE drawn (before int, id serial, after int, ident int GENERATED BY DEFAULT AS IDENTITY, last int)
INSERT INTO drawn (after) VALUES (nextval('unrelated_seq'))
INSERT INTO drawn (after) VALUES (currval('unrelated_seq')), (currval('unrelated_seq'))
INSERT INTO drawn (before) VALUES (currval('drawn_id_seq'))
INSERT INTO drawn (id, after) VALUES (100, currval('drawn_id_seq'))
INSERT INTO drawn (after) VALUES (currval('public.drawn_id_seq')) -- 0A000
INSERT INTO drawn (id, after) VALUES (DEFAULT, lastval()) -- 0A000
INSERT INTO drawn (last) VALUES (currval('drawn_ident_seq')) -- 0A000
INSERT INTO drawn (before) VALUES (currval('drawn_id_seq')), (currval('drawn_id_seq')) -- 0A000
INSERT INTO drawn (after) SELECT currval('drawn_id_seq') FROM generate_series(1, 2) -- 0A000
ALTER TABLE drawn ALTER after SET DEFAULT currval('drawn_id_seq')
INSERT INTO drawn DEFAULT VALUES
INSERT INTO drawn (last) VALUES (1), (2) -- 0A000`)
	const want = "|1|1\n|2|1\n|3|1\n3|4|\n|5|5\n|100|4"
	if got := answer(conn, "SELECT coalesce(before::text, ''), id, coalesce(after::text, '') FROM drawn ORDER BY id"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// Neither retention nor the deletion of a segment can check the referencing rows.
func TestReferencedRowsOutliveSegmentDeletion(t *testing.T) {
	c := newS3Cluster(t)
	c.exec(`CREATE TABLE parent (id int PRIMARY KEY) WITH (retention = '1 day')`)
	c.expectError(`CREATE TABLE child (id int REFERENCES parent)`, "retention period")
	c.exec(`DROP TABLE IF EXISTS child`)
	c.exec(`ALTER TABLE parent SET (retention = '')`)
	c.exec(`CREATE TABLE child (id int REFERENCES parent) WITH (retention = '1 day')`)
	c.expectError(`ALTER TABLE parent SET (retention = '1 day')`, "retention period")
	c.exec(`INSERT INTO parent VALUES (1); INSERT INTO child VALUES (1)`)
	c.post("/tables/parent/forceCommit", ``)
	c.eventually(`SELECT count(*) FROM system.segments WHERE table_name = 'parent_OFFLINE' AND uri <> ''`, 1)
	segments := `["` + one[string](t, c.conn, `SELECT _segment FROM parent`) + `"]`
	c.expectRejected("/segments/parent_OFFLINE/delete", segments, 409, "foreign key")
	c.exec(`DROP TABLE child`)
	c.post("/segments/parent_OFFLINE/delete", segments)
}
