package sql

import (
	"testing"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

func TestBuilderKeepsExpressionsApart(t *testing.T) {
	var b Builder
	first, err := b.Expression(`userId`)
	if err != nil {
		t.Fatal(err)
	}
	second, err := b.Expression(`"Other" -- comment`)
	if err != nil {
		t.Fatal(err)
	}
	old := b.WithTimes(Table("s", "t", b.Alias("t")), Times{System: &TimeClause{From: Version(1)}})
	all := b.WithTimes(Table("s", "t", b.Alias("t")), Times{System: &TimeClause{Kind: TimeAll}})
	stmt, err := b.PrintedStatement(Select{Columns: []*pg.Node{first, second, Int(1 << 40)}, From: From(old, all)}.Node())
	if err != nil {
		t.Fatal(err)
	}
	if want := `SELECT userid, "Other", 1099511627776 FROM s.t "$t1", s.t "$t2"`; stmt.Text != want {
		t.Errorf("got %s, want %s", stmt.Text, want)
	}
	for n, want := range map[*pg.Node]Ident{first: {Name: "userId"}, second: {Name: "Other", Quoted: true}} {
		if got := stmt.Idents(int(n.GetColumnRef().Location)); len(got) != 1 || got[0] != want {
			t.Errorf("got spelling %v, want %v", got, want)
		}
	}
	for table, want := range map[*pg.RangeVar]TimeKind{old: TimeAsOf, all: TimeAll} {
		if got := stmt.TimesOf(table).System.Kind; got != want {
			t.Errorf("%s has time clause %v, want %v", table.Alias.Aliasname, got, want)
		}
	}
}

func TestBuilderRejectsMoreThanAnExpression(t *testing.T) {
	for _, text := range []string{"a) OR (b", "1); SELECT (2", "1) FROM t WHERE (true", ""} {
		if _, err := new(Builder).Expression(text); sqlerr.Code(err) != sqlerr.SyntaxError {
			t.Errorf("%q: got %v, want a syntax error", text, err)
		}
	}
}
