package sql

import (
	"strings"
	"testing"

	pg "github.com/sqlc-dev/oliphant"
)

func TestDefiningQuery(t *testing.T) {
	for _, c := range [][2]string{
		{"SELECT a FROM t WITH /* x */ DATA", "SELECT a FROM t"},
		{"SELECT a FROM t -- x\nWITH NO DATA -- y", "SELECT a FROM t"},
		{"SELECT(1)WITH DATA;", "SELECT(1)"},
		{"SELECT a AS data", "SELECT a AS data"},
		{"SELECT 1 -- with data", "SELECT 1 -- with data"},
	} {
		list, err := Parse("CREATE MATERIALIZED VIEW v AS "+c[0], false)
		if err != nil {
			t.Fatal(err)
		}
		if got := list[0].DefiningQuery(); got != c[1] {
			t.Errorf("%q: got %q, want %q", c[0], got, c[1])
		}
	}
}

func TestQueryOffset(t *testing.T) {
	for _, prefix := range []string{"", "SET a = 1; ", "SET a = 'x;y'; ", "/* ; */ SET a = 1; -- x\nSET/**/b = 2;"} {
		if got := QueryOffset(prefix + "SELECT 1"); got != len(prefix) {
			t.Errorf("%q: got %d, want %d", prefix, got, len(prefix))
		}
	}
}

// A CHECK constraint is stored by deparsing its syntax tree, so the parser must not move long IN
// lists out of that tree.
func TestDefinitionsKeepAllConstants(t *testing.T) {
	const n = 2 * minIntegers
	list, err := Parse("CREATE TABLE t (a int CHECK (a IN ("+strings.Repeat("1, ", n-1)+"1)))", false)
	if err != nil {
		t.Fatal(err)
	}
	constants := 0
	Walk(list[0].Node, func(n *pg.Node) {
		if n.GetAConst() != nil {
			constants++
		}
	})
	if constants != n {
		t.Errorf("the tree has %d constants, want %d", constants, n)
	}
}
