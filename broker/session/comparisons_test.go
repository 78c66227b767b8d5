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

func TestBpcharKeepsPaddingButComparesWithoutIt(t *testing.T) {
	testengine.RunScript(t, `
		create table t (i int, s varchar)
		insert into t values (1, 'a  '), (2, 'a '), (3, 'a')
		create view v as select i, s::bpchar x from t
		select count(distinct x), count(distinct array[x]) from v => 1|1
		select approx_count_distinct(x) from v => 1
		select count(*) from v group by x => 3
		select i, count(*) over (partition by x) from v order by x, i => 1|3 2|3 3|3
		select count(*) from v a join v b using (x) => 9
		select count(*) from (select x from v except select 'a'::char(5)) u => 0
		select count(*) from (select x from v union all select distinct s from t) u => 6
		select octet_length(x) from (select 'a'::char(2) x union all select 'a'::char(3)) u order by 1 => 2 3
		select octet_length(coalesce(x, 'a')) from v order by i => 3 2 1
		select i from v where x like 'a_' => 2
		select array['a'::char(2)] = array['a'::char(3)], array_position(array['a'::char(2)], 'a') => t|1
	`)
}

func TestGroupKeysComeFromTheirOwnRows(t *testing.T) {
	testengine.RunScript(t, `
		create table t (i int, n numeric, d interval, j jsonb, s text)
		insert into t values (1, 1.0, '1 mon', '1.0', 'a'), (2, 1.00, '30 days', '1.00', 'a ')
		select distinct i, n, j from t order by i => 1|1.0|1.0 2|1.00|1.00
		select extract(day from d), octet_length(s::bpchar) from t group by i, d, s::bpchar order by i => 0|1 30|2
		select count(*) - count(distinct k) from (select (random() * 9)::int / 2.0 k from numbers group by 1) g => 0
		select n * 2 from t where i = 2 group by 1 => 2.00
		select coalesce(n, 0), grouping(n) from t group by i, rollup (n) order by i, 2 => 1.0|0 0|1 1.00|0 0|1
	`)
}
