package session_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/fn"
)

// TestLongComparisonChains checks the optimization that merges long AND and OR chains of
// comparisons. The reference is the same chain with parenthesized operands, which is not merged.
func TestLongComparisonChains(t *testing.T) {
	e := testengine.New(t).Engine(session.Config{})
	constants := map[string][]string{
		"id": {"1", "2", "7", "-3", "3000000000"}, "qty": {"3", "-2147483648", "0", "'3'"}, "price": {"1", "2"}, "ratio": {"0", "1"},
		"amount": {"12", "0"}, "product": {"'shoes'", "'a''b'", "'x'"}, "note": {"''", "'fine'"}, "day": {"'2024-01-02'", "'1960-02-29'"},
	}
	for _, dialect := range []fn.Dialect{fn.Postgres, fn.Pinot} {
		s := openSession(t, e, session.Options{Dialect: dialect})
		for column, values := range constants {
			for _, op := range testutil.Scale([]string{"=", "<>"}, []string{"=", "<>", "<", "<=", ">", ">="}) {
				for _, by := range []string{"AND", "OR"} {
					var short, apart []string
					for i := range 80 {
						v := values[i%len(values)]
						short = append(short, fmt.Sprintf("%s %s %s", column, op, v))
						apart = append(apart, fmt.Sprintf("(%s) %s (%s)", column, op, v))
					}
					for _, around := range []string{"%s", "NOT (%s)", "NOT %s", "id > 1 OR %s", "%s AND id < 3"} {
						ask := func(conds []string) string {
							return "SELECT id FROM events WHERE " + fmt.Sprintf(around, strings.Join(conds, " "+by+" ")) + " ORDER BY id"
						}
						want, err := rowsOf(s, ask(apart))
						got, failed := rowsOf(s, ask(short))
						if got != want || (err == nil) != (failed == nil) {
							t.Errorf("%.80s…: %q %v, want %q %v", ask(short), got, failed, want, err)
						}
					}
				}
			}
		}
	}
}

func rowsOf(s *session.Session, text string) (string, error) {
	a, err := ask(s, text)
	if err != nil {
		return "", err
	}
	return strings.Join(a.rows, ","), nil
}
