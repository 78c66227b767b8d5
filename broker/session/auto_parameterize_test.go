package session_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sql"
)

// TestAutoParameterizedStatementsShareAPlan compares each query with a variant whose constants are
// in parentheses, which prevents auto-parameterization. Plans and results must be equal.
func TestAutoParameterizedStatementsShareAPlan(t *testing.T) {
	for _, dialect := range []fn.Dialect{fn.Postgres, fn.Pinot} {
		e := testengine.New(t).Engine(session.Config{})
		s := openSession(t, e, session.Options{Dialect: dialect, DefaultLimit: 10})
		// f runs the query once per list. Each list holds the |-separated constants that replace
		// the $ signs in text. shared is true if the query is expected to be auto-parameterized.
		f := func(shared bool, text string, lists ...string) {
			t.Helper()
			for _, list := range lists {
				bare, apart := text, text
				for _, c := range strings.Split(list, "|") {
					bare, apart = strings.Replace(bare, "$", c, 1), strings.Replace(apart, "$", "("+c+")", 1)
				}
				a, b := run(t, s, bare), run(t, s, apart)
				if a.shared != shared || b.shared {
					t.Errorf("%v: %s: shared %t, want %t", dialect, bare, a.shared, shared)
				}
				if a.shared, b.shared = false, false; a != b {
					t.Errorf("%v: %s:\n%+v\nwant\n%+v", dialect, bare, a, b)
				}
			}
		}
		f(true, "SELECT n FROM numbers WHERE n = $", "7", "12", "99999")
		f(true, "select N, n+1 from numbers where n >= $ and n < $ order by 1 desc limit 3", "5|9", "9|5", "3000000000|9")
		f(true, "SELECT count(*), sum(n) FROM numbers WHERE n BETWEEN $ AND $ OR n = $;", "1|5|9", "9|8|7", "5|5|5")
		f(true, "SELECT n % 2 AS odd, count(*) FROM numbers WHERE n NOT BETWEEN $ AND $ GROUP BY 1 HAVING count(*) > 5 ORDER BY 1", "9|9990", "1|9999")
		f(true, "SELECT id FROM events WHERE product = $ AND NOT (qty <> $)", "'shoes'|3", "'a longer text'|4", "''|3")
		f(true, "SELECT id FROM events WHERE qty = $", "3", "2147483648", "9223372036854775807")
		f(true, "SELECT id FROM events WHERE amount = $ AND price >= $", "12|1", "13|0")
		f(true, "SELECT id FROM events WHERE note = $", "'fine'", "'fine '", "'more than the twenty characters of the column'")
		f(true, "SELECT id FROM events WHERE day >= $ AND ts < $", "'2024-01-02'|'2024-01-03'", "'1960-01-01'|'2024-01-02 03:04:05.678'")
		f(true, "SELECT id FROM events WHERE lower(product) = $", "'shoes'", "'none'")
		f(true, "SELECT id FROM events WHERE qty = $ AND qty = $", "3|3", "3|4")

		f(false, "SELECT id FROM events WHERE at > $", "'2024-01-01'")
		f(false, "SELECT id FROM events WHERE ts < $", "'today'")
		f(false, "SELECT id FROM events WHERE qty = $", "'3'")
		f(false, "SELECT id FROM events WHERE product = $", "'it''s'", `E'\x41'`)
		f(false, "SELECT id FROM events WHERE price = $", "1.5")
		f(false, "SELECT id FROM events WHERE qty = $ + 1", "2")
		f(false, "SELECT id FROM events WHERE id IN (SELECT n FROM numbers WHERE n = $)", "2")
		f(false, "SELECT n FROM numbers, events WHERE n = id AND n = $", "2")
		f(false, "SELECT 1 = $", "1")
		f(false, "SELECT count(*) FILTER (WHERE qty = $) FROM events", "3")
	}
}

// outcome holds the plan and the result of a statement.
type outcome struct {
	plan, columns, rows string
	shared              bool
}

func run(t *testing.T, s *session.Session, text string) (o outcome) {
	t.Helper()
	stmts, err := s.Parse(text)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	p, err := s.Prepare(context.Background(), &stmts[0], nil)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	if len(p.ParamTypes) > 0 || p.Text() != text {
		t.Errorf("%s: %d parameters, text %s", text, len(p.ParamTypes), p.Text())
	}
	if o.plan, o.shared, err = session.PlanOf(s, p); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	for _, c := range p.Columns {
		o.columns += c.Name + " " + c.Type.String() + ", "
	}
	a, err := execute(context.Background(), s, p)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	o.rows = strings.Join(a.rows, "\n")
	return o
}

func TestRepeatedTextsGetCustomPlans(t *testing.T) {
	s := openSession(t, testengine.New(t).Engine(session.Config{}), session.Options{})
	for i := range 3 {
		if o := run(t, s, "SELECT n FROM numbers WHERE n = 77"); o.shared != (i == 0) || o.rows != "77" {
			t.Errorf("time %d: %+v", i+1, o)
		}
	}
}

// TestAutoParameterizedErrorPositions checks that error positions refer to the original SQL, and
// that an error does not affect the next statement that differs only in its constants.
func TestAutoParameterizedErrorPositions(t *testing.T) {
	s := openSession(t, testengine.New(t).Engine(session.Config{}), session.Options{})
	f := func(text, code, at string) {
		t.Helper()
		_, err := ask(s, text)
		if code == "" && err == nil {
			return
		}
		if err == nil || sqlerr.Code(err) != code {
			t.Fatalf("%s: %v", text, err)
		}
		var e *sqlerr.Error
		if errors.As(err, &e) && e.Position != strings.Index(text, at)+1 {
			t.Errorf("%s: position %d, not that of %s", text, e.Position, at)
		}
	}
	f("SELECT id FROM events WHERE day = '2024-01-02' AND nothing = 5", sqlerr.UndefinedColumn, "nothing")
	f("SELECT id FROM events WHERE day = '2024-01-02 ' AND nothing = 512", sqlerr.UndefinedColumn, "nothing")
	f("SELECT id FROM events WHERE qty = 10 AND day = '2024-01-02'", "", "")
	f("SELECT id FROM events WHERE qty = 5000 AND day = '2024-13-02'", sqlerr.DatetimeOverflow, "'2024-13")
	f("SELECT id FROM events WHERE qty = 10 AND day = '2024-01-03'", "", "")
}

// The cache entry of a pattern holds the constants of another session's query. A text that has a known
// pattern bypasses the parser.
func TestPatternsDoNotAdmitInvalidText(t *testing.T) {
	engine := testengine.New(t).Engine(session.Config{})
	const query = "SELECT id FROM events WHERE product = 'x'"
	run(t, openSession(t, engine, session.Options{}), query)
	pattern, _ := sql.PatternOf(query)
	for _, text := range []string{pattern.Text, strings.Replace(query, "'x'", "'\xff'", 1)} {
		if stmts, err := openSession(t, engine, session.Options{}).Parse(text); sqlerr.Code(err) != "22021" {
			t.Errorf("%q: got %v, %v; want SQLSTATE 22021", text, stmts, err)
		}
	}
}
