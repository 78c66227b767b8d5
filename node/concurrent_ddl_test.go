package node

import (
	"flag"
	"math/rand/v2"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

var ddlRounds = flag.Int("ddl-rounds", 200, "the number of transactions in each session of TestConcurrentDDL")

// racingStatements has one template per line. In a template, {a|b} stands for one of the alternatives, $r for a
// relation and $c for a column.
const racingStatements = `CREATE TABLE $r (k {serial|int PRIMARY KEY}, x int {|UNIQUE|REFERENCES $r}, y text)
CREATE TABLE $r (k int PRIMARY KEY, x int, y text) WITH SYSTEM VERSIONING
CREATE TABLE $r (LIKE $r INCLUDING ALL)
CREATE {TABLE|VIEW|OR REPLACE VIEW|MATERIALIZED VIEW} $r AS {TABLE $r|SELECT k, count(*) x FROM $r GROUP BY k|SELECT 1 k, 2 x}
REFRESH MATERIALIZED VIEW $r {|WITH NO DATA}
CREATE SEQUENCE $r
CREATE INDEX ON $r ($c)
CREATE POLICY p ON $r USING ($c IS NOT NULL)
{CREATE SCHEMA s|CREATE SCHEMA s|DROP SCHEMA s CASCADE}
DROP {TABLE|VIEW|MATERIALIZED VIEW|SEQUENCE} $r {|CASCADE}
DROP TABLE $r CASCADE
UNDROP TABLE $r
ALTER TABLE $r {RENAME TO a|RENAME TO b|SET SCHEMA s|SET SCHEMA public|RENAME $c TO $c|ADD SYSTEM VERSIONING}
ALTER TABLE $r {ADD $c serial|ADD $c int NOT NULL DEFAULT 3|DROP $c CASCADE|ALTER $c TYPE bigint|ADD UNIQUE ($c)}
COMMENT ON {TABLE $r|COLUMN $r.$c} IS 'x'
GRANT SELECT {|($c)} ON $r TO PUBLIC
TRUNCATE $r {|RESTART IDENTITY CASCADE}
INSERT INTO $r (k) VALUES ({1|2|3}) {|ON CONFLICT (k) DO UPDATE SET x = 1}
{UPDATE $r SET $c = NULL|DELETE FROM $r} WHERE k = {1|2|3}
SELECT * FROM $r t {|FOR UPDATE|JOIN $r u USING (k)}
CLOSE ALL; DECLARE c CURSOR {|WITH HOLD} FOR TABLE $r
{FETCH|MOVE} {1|ALL} FROM c
SELECT pg_get_viewdef(oid), oid::regclass FROM pg_class WHERE relname IN ('a', 'b')`

var templateChoice = regexp.MustCompile(`\{[^}]*\}|\$[rc]`)

// expandTemplate makes a random choice for each placeholder in a line of racingStatements.
func expandTemplate(rng *rand.Rand, template string) string {
	return templateChoice.ReplaceAllStringFunc(template, func(choice string) string {
		choice = strings.NewReplacer("{", "", "}", "").Replace(choice)
		switch choice {
		case "$r":
			choice = "a|b|s.a"
		case "$c":
			choice = "x|y|z"
		}
		options := strings.Split(choice, "|")
		return expandTemplate(rng, options[rng.IntN(len(options))])
	})
}

// DDL takes no locks, so any relation can change or vanish between two steps of a statement. Sessions that
// compete for a few names may get many errors, but never an internal one.
func TestConcurrentDDL(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	n, templates := startSecuredNode(t, nil), strings.Split(racingStatements, "\n")
	var sessions sync.WaitGroup
	for seed := range uint64(8) {
		conn, rng := connect(t, n), rand.New(rand.NewPCG(seed, 0))
		run(t, conn, "SET lock_timeout = '200ms'")
		sessions.Go(func() {
			for range *ddlRounds {
				statements := make([]string, 1+rng.IntN(3))
				for i := range statements {
					statements[i] = expandTemplate(rng, templates[rng.IntN(len(templates))])
				}
				transaction := strings.Join(statements, "; ")
				if got := answer(conn, transaction); got == "ERROR XX000" || conn.IsClosed() {
					t.Errorf("%s: %s", transaction, got)
					return
				}
			}
		})
	}
	sessions.Wait()
}

// The consumer of the table's old segment must not try to append the rows that the statement writes again.
func TestAddingVersioningRejectsNoRows(t *testing.T) {
	t.Parallel()
	n := startSecuredNode(t, nil)
	conn := connect(t, n)
	for range 5 {
		run(t, conn, "CREATE TABLE t (k int PRIMARY KEY); INSERT INTO t VALUES (1)")
		run(t, conn, "SELECT * FROM t")
		run(t, conn, "ALTER TABLE t ADD SYSTEM VERSIONING")
		run(t, conn, "SELECT * FROM t")
		run(t, conn, "DROP TABLE t")
	}
	if state := describe(n); strings.Contains(state, "records rejected") {
		t.Error(state)
	}
}
