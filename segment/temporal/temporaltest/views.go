package temporaltest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
)

// figure is a row of the view in checkView, without its key. Sum is -1 for NULL.
type figure struct{ Rows, Sum int }

// figures computes from the model the expected rows, at a commit, of the view that checkView
// creates. The map key is the grouping column k.
func (tab *Table) figures(commit, least int) map[int]figure {
	out := map[int]figure{}
	for _, x := range tab.True(uint64(commit), tab.Keys, 0, Forever) {
		if x.Event < least {
			continue
		}
		k, _ := keyed(tab.Events[x.Event].Key)
		f, ok := out[k]
		if !ok {
			f.Sum = -1
		}
		if f.Rows++; !hasNullPad(x.Event) {
			f.Sum = max(f.Sum, 0) + x.Event
		}
		out[k] = f
	}
	return out
}

// checkView checks AS OF, HISTORY and DIFF of a view with a value predicate and a nullable aggregate.
func (tab *Table) checkView(t testing.TB) {
	t.Helper()
	view, least := tab.Name+"_figures", tab.rng.IntN(len(tab.Events)/2+1)
	tab.execOnce(t, "SELECT to_regclass('"+view+"') IS NOT NULL", fmt.Sprintf(
		"CREATE VIEW %s AS SELECT k, count(*) AS n, sum(event) FILTER (WHERE pad IS NOT NULL) AS total FROM %s WHERE event >= %d GROUP BY k",
		view, tab.Name, least))
	type version struct {
		K, Rows, Sum int
		Since, Until int64
	}
	check := func(sql string, rows []version, commit int) {
		got, n := map[int]figure{}, 0
		for _, x := range rows {
			if v := tab.Versions[commit]; x.Since <= v && (x.Until == 0 || v < x.Until) {
				got[x.K], n = figure{x.Rows, x.Sum}, n+1
			}
		}
		if want := tab.figures(commit, least); n != len(want) || !maps.Equal(got, want) {
			t.Errorf("%s: commit %d:\n got %v\nwant %v", sql, tab.Versions[commit], rows, want)
		}
	}
	sql := "SELECT k, n, coalesce(total, -1), sys_from, coalesce(sys_to, 0) FROM HISTORY(" + view + ")"
	history := collect(t, tab, sql, pgx.RowToStructByPos[version])
	for commit := range tab.Versions {
		check(sql, history, commit)
	}
	a, b := tab.rng.IntN(len(tab.Versions)), tab.rng.IntN(len(tab.Versions))
	sql = fmt.Sprintf("SELECT k, n, coalesce(total, -1), 0, 0 FROM %s FOR SYSTEM_TIME AS OF VERSION (SELECT %d)", view, tab.Versions[a])
	check(sql, collect(t, tab, sql, pgx.RowToStructByPos[version]), a)

	type change struct{ K, OldRows, OldSum, NewRows, NewSum int }
	var want []change
	before, after := tab.figures(a, least), tab.figures(b, least)
	for k := range tab.Keys {
		if before[k] != after[k] {
			want = append(want, change{k, before[k].Rows, before[k].Sum, after[k].Rows, after[k].Sum})
		}
	}
	const side = "coalesce(x_n, 0), CASE WHEN x_n IS NULL THEN 0 ELSE coalesce(x_total, -1) END"
	sql = fmt.Sprintf("SELECT k, %s, %s FROM DIFF(%s, VERSION %d, VERSION %d) ORDER BY k",
		strings.ReplaceAll(side, "x_", "old_"), strings.ReplaceAll(side, "x_", "new_"), view, tab.Versions[a], tab.Versions[b])
	if got := collect(t, tab, sql, pgx.RowToStructByPos[change]); !slices.Equal(got, want) {
		t.Errorf("%s:\n got %v\nwant %v", sql, got, want)
	}
	tab.execOnce(t, "SELECT to_regclass('"+view+"') IS NULL", "DROP VIEW "+view)
}

// checkSequencedLeftJoin checks that on each day, the join has the rows of an ordinary left join of
// that day's states. It joins on a part of the key, so the matches of a row can overlap.
func (tab *Table) checkSequencedLeftJoin(t testing.TB) {
	t.Helper()
	type piece struct {
		Left, Right int
		From, To    int64
	}
	commit := tab.rng.IntN(len(tab.Versions))
	sql := fmt.Sprintf("SELECT a.event, coalesce(b.event, -1), %s FROM %[2]s a SEQUENCED LEFT JOIN %[2]s b FOR SYSTEM_TIME AS OF VERSION %d "+
		"ON a.k = b.k AND b.pad >= '' ORDER BY a.k, a.f DESC, b.f DESC", daysOf("valid"), tab.Name, tab.Versions[commit])
	pieces := collect(t, tab, sql, pgx.RowToStructByPos[piece])
	for day := range int64(Days + 1) {
		var got, want [][2]int
		for _, p := range pieces {
			// Count a row with an empty interval on every day, so that it makes the comparison
			// fail.
			if p.From <= day && day < p.To || p.From >= p.To {
				got = append(got, [2]int{p.Left, p.Right})
			}
		}
		for key := range tab.Keys {
			left, matched := tab.At(uint64(len(tab.Commits)), key, day), false
			for _, other := range []int{key &^ 1, key | 1} {
				if right := tab.At(uint64(commit), other, day); left >= 0 && right >= 0 && !hasNullPad(right) {
					want, matched = append(want, [2]int{left, right}), true
				}
			}
			if left >= 0 && !matched {
				want = append(want, [2]int{left, -1})
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: day %d:\n got %v\nwant %v", sql, day, got, want)
		}
	}
}
