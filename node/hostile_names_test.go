package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// hostileScript uses every kind of statement that runs internal queries. {P}, {C} and {V} are
// schema-qualified tables, {p}, {c} and {v} their bare names, and {1} to {4} are columns.
const hostileScript = `
CREATE TABLE {P} ({1} int, {2} text, {3} int)
> CREATE TABLE
INSERT INTO {P} VALUES (1, 'a', 10), (2, 'b', 10), (3, 'B', NULL)
> INSERT 0 3

-- Constraints that are added to a table with rows
ALTER TABLE {P} ADD UNIQUE ({3})
> ERROR 23505
ALTER TABLE {P} ADD PRIMARY KEY ({1})
> ALTER TABLE
ALTER TABLE {P} ALTER {3} SET NOT NULL
> ERROR 23502
ALTER TABLE {P} ADD {4} int NOT NULL
> ERROR 23502
ALTER TABLE {P} ADD CONSTRAINT small CHECK ({3} < 10)
> ERROR 23514
ALTER TABLE {P} ADD CONSTRAINT small CHECK ({3} < 100)
> ALTER TABLE
CREATE UNIQUE INDEX folded ON {P} (lower({2}))
> ERROR 23505
CREATE UNIQUE INDEX folded ON {P} (lower({2})) WHERE {3} > 0
> CREATE INDEX

-- Unique keys
INSERT INTO {P} VALUES (1, 'x', 1)
> ERROR 23505
INSERT INTO {P} VALUES (4, 'A', 1)
> ERROR 23505
INSERT INTO {P} VALUES (4, 'x', 100)
> ERROR 23514
INSERT INTO {P} VALUES (1, 'x', 1), (4, 'd', 40) ON CONFLICT DO NOTHING RETURNING {1}
> 4
INSERT INTO {P} AS old VALUES (1, 'x', 1) ON CONFLICT ({1}) DO UPDATE SET {3} = old.{3} + excluded.{3} RETURNING {3}
> 11
INSERT INTO {P} AS old VALUES (9, 'A', 1) ON CONFLICT (lower({2})) WHERE {3} > 0 DO UPDATE SET {3} = old.{3} + excluded.{3} RETURNING {1}, {3}
> 1|12

-- Foreign keys
CREATE TABLE {C} ({1} int, {2} int DEFAULT 1 + 3, {3} int)
> CREATE TABLE
INSERT INTO {C} VALUES (1, 2, 3), (2, 2, 7)
> INSERT 0 2
ALTER TABLE {C} ADD FOREIGN KEY ({3}) REFERENCES {P}
> ERROR 23503
ALTER TABLE {C} ADD FOREIGN KEY ({1}) REFERENCES {P} ON UPDATE CASCADE ON DELETE CASCADE
> ALTER TABLE
ALTER TABLE {C} ADD FOREIGN KEY ({2}) REFERENCES {P} ON UPDATE SET NULL ON DELETE SET DEFAULT
> ALTER TABLE
INSERT INTO {C} VALUES (8, 1, 1)
> ERROR 23503
UPDATE {P} SET {1} = 5 WHERE {1} = 1
> UPDATE 1
DELETE FROM {P} WHERE {1} = 2
> DELETE 1
SELECT * FROM {C}
> 5|4|3
UPDATE {P} SET {1} = 6 WHERE {1} = 4
> UPDATE 1
SELECT * FROM {C}
> 5|NULL|3

-- Common table expressions and tables that are named like the target or an internal relation
WITH {p} AS (SELECT 3 AS n) UPDATE {P} AS x SET {3} = n FROM {p} WHERE x.{1} = n RETURNING {3}
> 3
WITH {c} AS (SELECT 6 AS n) MERGE INTO {C} x USING {c} ON x.{1} = n WHEN NOT MATCHED THEN INSERT VALUES (n, n, n) WHEN MATCHED THEN DELETE
> MERGE 1
WITH "~with0" AS (SELECT 1 AS n), gone AS (DELETE FROM {C} WHERE {1} = 6 RETURNING {3}) SELECT * FROM gone, "~with0"
> 6|1
UPDATE {C} SET {3} = 4 RETURNING (SELECT decoy FROM "~written")
> 0
INSERT INTO {P} VALUES (3, 'x', 1) ON CONFLICT ({1}) DO UPDATE SET {3} = (SELECT decoy FROM excluded) RETURNING {3}
> 0

-- Rewrites
ALTER TABLE {C} ADD {4} int DEFAULT 7, ALTER {3} TYPE text USING {3} || '!'
> ALTER TABLE
SELECT * FROM {C}
> 5|NULL|4!|7

-- Temporal tables
CREATE TABLE {V} ({1} int, {2} int, {3} date, {4} date, PERIOD FOR VALID_TIME ({3}, {4}), KEY ({1})) WITH SYSTEM VERSIONING
> CREATE TABLE
INSERT INTO {V} VALUES (1, 10, '2020-01-01', '2021-01-01'), (2, 20, '2020-01-01', '2021-01-01')
> INSERT 0 2
CREATE TAG '{S} first' ON {V} VALID_TIME '2020-06-01'
> CREATE TAG
INSERT INTO {V} VALUES (1, 11, '2020-06-01', '2022-01-01')
> ERROR TM001
INSERT INTO {V} VALUES (1, 11, '2020-06-01', '2022-01-01') ON CONFLICT DO NOTHING
> INSERT 0 0
PUT INTO {V} VALUES (1, 10, '2020-02-01', '2020-03-01') SKIP UNCHANGED
> INSERT 0 0
INSERT INTO {V} AS old VALUES (1, 1, '2020-01-01', '2021-01-01') ON CONFLICT ({1}) DO UPDATE SET {2} = old.{2} + excluded.{2}
> INSERT 0 1
UPDATE {V} FOR PORTION OF VALID_TIME FROM '2020-07-01' TO '2021-01-01' SET {2} = 21 WHERE {1} = 2
> UPDATE 1
DELETE FROM {V} FOR PORTION OF VALID_TIME FROM '2020-01-01' TO '2020-07-01' WHERE {1} = 2
> DELETE 1
SELECT * FROM {V} FOR VALID_TIME ALL ORDER BY 1
> 1|11|2020-01-01|2021-01-01
> 2|21|2020-07-01|2021-01-01
SELECT {2} FROM HISTORY({V}) WHERE {1} = 1 ORDER BY sys_from
> 10
> 11
CREATE TAG '{S} second' ON {V}
> CREATE TAG
SELECT change FROM DIFF({V}, TAG '{S} first', TAG '{S} second', VALID_TIME ALL, KEYS WHERE {1} = 2) ORDER BY valid_from
> REMOVED
> CHANGED
CREATE HOLD {S} ON {V} WHERE {1} = 1 REASON 'test'
> CREATE HOLD
ERASE FROM {V} WHERE {1} < 3
> ERROR TM007
`

func TestInternalQueriesWithHostileNames(t *testing.T) {
	testutil.Slow(t)
	n := sharedNode(t)
	for i, names := range []struct {
		tables  [3]string
		columns [4]string
	}{
		{[3]string{"select", "Mixed Case", "it's; --"}, [4]string{`a"b`, "a.b", "Order", "from"}},
		{[3]string{"wanted", "t", "w"}, [4]string{"k0", "_place_", "place", "n0"}},
		{[3]string{"c", "p", "h"}, [4]string{"s", "r", "t", "x"}},
	} {
		t.Run(names.tables[0], func(t *testing.T) {
			conn := connect(t, n)
			space := fmt.Sprint("hostile", i)
			decoys := space + "_decoys"
			run(t, conn, "CREATE SCHEMA "+space, "CREATE SCHEMA "+decoys, "SET search_path = "+decoys+", pg_catalog")
			for _, name := range []string{"excluded", "~written"} {
				run(t, conn, "CREATE TABLE "+pgx.Identifier{name}.Sanitize()+" AS SELECT 0 AS decoy")
			}
			pairs := []string{"{S}", space}
			for k, letter := range []string{"p", "c", "v"} {
				bare := pgx.Identifier{names.tables[k]}.Sanitize()
				run(t, conn, "CREATE TABLE "+bare+" (decoy int)", "CREATE TEMP TABLE "+bare+" (decoy int)")
				pairs = append(pairs, "{"+letter+"}", bare, "{"+strings.ToUpper(letter)+"}", space+"."+bare)
			}
			for k, name := range names.columns {
				pairs = append(pairs, fmt.Sprintf("{%d}", k+1), pgx.Identifier{name}.Sanitize())
			}
			runScript(t, conn, strings.NewReplacer(pairs...).Replace(hostileScript))
		})
	}
}

// ON CONFLICT copies the parsed expressions of an index into the client's statement, without the
// SQL text of the index definition. That must work for expressions that normally refer back to
// their text: an unquoted name that matches a mixed-case column, and a very long IN list.
func TestConflictOnIndexWhoseMeaningDependsOnItsText(t *testing.T) {
	conn := connect(t, sharedNode(t))
	numbers := make([]string, 2000)
	for i := range numbers {
		numbers[i] = fmt.Sprint(i)
	}
	predicate := " WHERE n IN (" + strings.Join(numbers, ",") + ")"
	run(t, conn, `CREATE TABLE index_text ("userName" text, n int)`, "INSERT INTO index_text VALUES ('a', 7)",
		"CREATE UNIQUE INDEX ON index_text (lower(username))")
	mustAnswer(t, conn, "INSERT INTO index_text VALUES ('A', 8) ON CONFLICT (lower(username)) DO UPDATE SET n = excluded.n RETURNING *", "a|8")
	run(t, conn, "CREATE UNIQUE INDEX ON index_text (n)"+predicate)
	mustAnswer(t, conn, "INSERT INTO index_text VALUES ('b', 8)", "ERROR 23505")
}
