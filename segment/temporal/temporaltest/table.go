package temporaltest

import (
	"context"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// Conn is the part of pgx.Conn that a Table uses.
type Conn interface {
	Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
}

// Table applies a random history to both a SQL table and its Model.
type Table struct {
	*Model
	Conn Conn
	Name string
	Keys int
	// Retryable, if set, reports whether to retry after an error.
	Retryable func(error) bool
	// Versions maps model commits to database commits. A no-op transaction repeats the previous
	// number.
	Versions []int64

	rng  *rand.Rand
	tags []point
	done int // number of transactions so far
}

// point is the commit and valid time of a tag.
type point struct {
	commit uint64
	day    int64
}

// Buckets returns the option of NewTable for a table with n buckets. To fill many buckets, raise
// Table.Keys before the first Step.
func Buckets(n int) string { return fmt.Sprint("buckets = ", n) }

// NewTable creates a table with the given WITH options. Odd seeds create FORWARD tables.
func NewTable(t testing.TB, conn Conn, name string, seed uint64, again func(error) bool, options ...string) *Table {
	t.Helper()
	r := rand.New(rand.NewPCG(seed, 3))
	tab := &Table{Model: &Model{Forward: seed%2 == 1}, Conn: conn, Name: name, Keys: 1 + r.IntN(4), Retryable: again, Versions: []int64{0}, rng: r}
	columns := "vt date, KEY (k, f), PERIOD FOR VALID_TIME (vf, vt)"
	if tab.Forward {
		columns = "KEY (k, f), VALID_TIME FORWARD (vf)"
	}
	tail := [...]string{"", " PARTITION BY (week(vf))", " PARTITION BY (f, vf)"}[seed/2%3]
	if len(options) > 0 {
		tail += " WITH (" + strings.Join(options, ", ") + ")"
	}
	tab.execOnce(t, "SELECT to_regclass('"+name+"') IS NOT NULL",
		"CREATE TABLE "+name+" (k int, f text, event int, pad text, vf date, "+columns+") WITH SYSTEM VERSIONING"+tail)
	return tab
}

// Day formats a day of the model as a SQL literal.
func Day(day int64) string {
	if day >= Forever {
		return "'infinity'"
	}
	return time.Unix(day*86_400, 0).UTC().Format("DATE '2006-01-02'")
}

// keyed converts a model key to the SQL values of the two key columns, k and f.
func keyed(key int) (k int, f string) { return key / 2, [...]string{"'bid'", "'ask'"}[key%2] }

// hasNullPad reports whether the column pad of an event is NULL.
func hasNullPad(event int) bool { return event%2 == 1 }

// Step commits random events or a rollback, and sometimes tags the commit.
func (tab *Table) Step(t testing.TB) {
	t.Helper()
	if len(tab.Commits) > 1 && tab.rng.IntN(4) == 0 {
		tab.rollBackOrTruncate(t)
	} else {
		tab.write(t)
	}
	// Look up the transaction's commit by its token or message, because other tables may have
	// committed since. A transaction that changed nothing has no commit, so fall back to the latest
	// one.
	tab.Versions = append(tab.Versions, one[int64](t, tab, fmt.Sprintf(
		"SELECT coalesce(max(commit) FILTER (WHERE '%s %d' IN (token, message)), max(commit), 0) FROM system.commits", tab.Name, tab.done)))
	if head := uint64(len(tab.Commits)); tab.rng.IntN(3) == 0 && tab.Versions[head] > 0 {
		p, name := point{head, tab.rng.Int64N(Days)}, tab.tag(len(tab.tags))
		tab.execOnce(t, "SELECT count(*) > 0 FROM system.tags WHERE tag = '"+name+"'",
			fmt.Sprintf("CREATE TAG '%s' ON %s AT VERSION %d VALID_TIME %s", name, tab.Name, tab.Versions[head], Day(p.day)))
		tab.tags = append(tab.tags, p)
	}
}

// rollBackOrTruncate takes the table back to an earlier commit, or empties it.
func (tab *Table) rollBackOrTruncate(t testing.TB) {
	t.Helper()
	tab.done++
	message := fmt.Sprint(tab.Name, " ", tab.done)
	to := 1 + tab.rng.Uint64N(uint64(len(tab.Commits)))
	list := []string{fmt.Sprintf("ROLLBACK TABLE %s TO VERSION %d MESSAGE '%s'", tab.Name, tab.Versions[to], message)}
	if tab.Versions[to] == 0 || tab.rng.IntN(4) == 0 {
		to, list = Nothing, []string{"BEGIN", "TRUNCATE " + tab.Name, "COMMIT MESSAGE '" + message + "'"}
	}
	tab.execOnce(t, "SELECT count(*) > 0 FROM system.commits WHERE message = '"+message+"'", list...)
	tab.Rollback(to)
}

func (tab *Table) tag(i int) string { return fmt.Sprint(tab.Name, "-", i) }

// execOnce applies statements exactly once. After a retryable error, the query done determines
// whether they took effect.
func (tab *Table) execOnce(t testing.TB, done string, statements ...string) {
	t.Helper()
	for {
		var err error
		for _, sql := range statements {
			if _, err = tab.Conn.Exec(context.Background(), sql); err != nil {
				err = fmt.Errorf("%s: %w", sql[:min(len(sql), 1000)], err)
				break
			}
		}
		if err == nil {
			return
		}
		tab.requireRetryable(t, err)
		if len(statements) > 1 {
			tab.Conn.Exec(context.Background(), "ROLLBACK")
		}
		if one[bool](t, tab, done) {
			return
		}
	}
}

// requireRetryable fails the test unless err is retryable.
func (tab *Table) requireRetryable(t testing.TB, err error) {
	t.Helper()
	if tab.Retryable == nil || !tab.Retryable(err) {
		t.Fatal(err)
	}
}

func collect[T any](t testing.TB, tab *Table, sql string, to pgx.RowToFunc[T]) []T {
	t.Helper()
	for {
		rows, err := tab.Conn.Query(context.Background(), sql)
		var out []T
		if err == nil {
			out, err = pgx.CollectRows(rows, to)
		}
		if err == nil {
			return out
		}
		tab.requireRetryable(t, fmt.Errorf("%s: %w", sql, err))
	}
}

func one[T any](t testing.TB, tab *Table, sql string) T {
	t.Helper()
	return collect(t, tab, sql, pgx.RowTo[T])[0]
}

// write commits random events. It sometimes resends a transaction that reads nothing, to test that
// the idempotency token prevents duplicates.
func (tab *Table) write(t testing.TB) {
	t.Helper()
	first := len(tab.Events)
	tab.Write(tab.rng, tab.Keys)
	pad, blind := "''", true
	if tab.rng.IntN(6) == 0 {
		// Make the rows too large to be stored inline in the commit record.
		noise := make([]byte, 10<<10)
		for i := range noise {
			noise[i] = byte(tab.rng.Uint32())
		}
		pad = "'" + hex.EncodeToString(noise) + "'"
	}
	list := []string{"BEGIN"}
	var rows []string
	flush := func() {
		if len(rows) > 0 {
			list = append(list, "PUT INTO "+tab.Name+" VALUES "+strings.Join(rows, ", "))
		}
		rows = nil
	}
	for i := first; i < len(tab.Events); i++ {
		e := &tab.Events[i]
		if e.Op == Close {
			// SQL has no statement that writes a single Close event, so use a Put instead.
			e.Op = Put
		}
		k, f := keyed(e.Key)
		pad := pad
		if hasNullPad(i) {
			pad = "NULL"
		}
		portion, where := fmt.Sprintf(" FOR PORTION OF VALID_TIME FROM %s TO %s", Day(e.From), Day(e.To)), fmt.Sprintf(" WHERE k = %d AND f = %s", k, f)
		if tab.Forward {
			portion, where = "", where+" AND vf = "+Day(e.From)
		}
		switch {
		case e.Op == Delete:
			flush()
			list, blind = append(list, "DELETE FROM "+tab.Name+portion+where), false
		case tab.Forward:
			rows = append(rows, fmt.Sprintf("(%d, %s, %d, %s, %s)", k, f, i, pad, Day(e.From)))
		default:
			rows = append(rows, fmt.Sprintf("(%d, %s, %d, %s, %s, %s)", k, f, i, pad, Day(e.From), Day(e.To)))
		}
	}
	flush()
	tab.done++
	token := fmt.Sprint(tab.Name, " ", tab.done)
	list = append(list, "COMMIT TOKEN '"+token+"'")
	committed := "SELECT count(*) > 0 FROM system.commits WHERE token = '" + token + "'"
	tab.execOnce(t, committed, list...)
	if blind && tab.rng.IntN(3) == 0 {
		tab.execOnce(t, committed, list...)
	}
}

// Check compares a commit with the model under various time, key and value filters.
func (tab *Table) Check(t testing.TB, commit uint64) {
	t.Helper()
	system := fmt.Sprintf(" FOR SYSTEM_TIME AS OF VERSION %d", tab.Versions[commit])
	day, key := tab.rng.Int64N(Days+1), tab.rng.IntN(tab.Keys)
	from, to := tab.rng.Int64N(6), 6+tab.rng.Int64N(6)
	k, f := keyed(key)
	all := func(Interval) bool { return true }
	least := tab.rng.IntN(len(tab.Events) + 1)
	for _, q := range []struct {
		valid, where string
		from, to     int64
		of           func(Interval) bool
	}{
		{"", "", 0, Forever, all},
		{" FOR VALID_TIME AS OF " + Day(day), "", day, day + 1, all},
		{" FOR VALID_TIME AS OF " + Day(day), fmt.Sprintf(" WHERE k = %d AND f = %s", k, f), day, day + 1,
			func(x Interval) bool { return tab.Events[x.Event].Key == key }},
		{"", fmt.Sprintf(" WHERE k = %d", k), 0, Forever, func(x Interval) bool { return tab.Events[x.Event].Key/2 == k }},
		{" FOR VALID_TIME FROM " + Day(from) + " TO " + Day(to), "", from, to, all},
		{" FOR VALID_TIME BETWEEN " + Day(from) + " AND " + Day(to), "", from, to + 1, all},
		// Filtering out a newer event must not resurrect the event that it superseded.
		{"", fmt.Sprint(" WHERE event < ", least), 0, Forever, func(x Interval) bool { return x.Event < least }},
		{"", " WHERE pad >= ''", 0, Forever, func(x Interval) bool { return !hasNullPad(x.Event) }},
		{"", " WHERE pad IS NULL", 0, Forever, func(x Interval) bool { return hasNullPad(x.Event) }},
	} {
		want := slices.DeleteFunc(tab.True(commit, tab.Keys, q.from, q.to), func(x Interval) bool { return !q.of(x) })
		tab.same(t, tab.Name+system+q.valid+q.where, want)
	}
}

func (tab *Table) same(t testing.TB, from string, want []Interval) {
	t.Helper()
	sql := "SELECT event, " + daysOf("_valid") + " FROM " + from + " ORDER BY event, _valid_from"
	if got := collect(t, tab, sql, pgx.RowToStructByPos[Interval]); !slices.Equal(got, want) {
		t.Errorf("%s:\n got %v\nwant %v", sql, got, want)
	}
}

// daysOf returns SQL expressions that convert the columns x_from and x_to to days of the model.
func daysOf(x string) string {
	return fmt.Sprintf("%[1]s_from - DATE '1970-01-01', CASE WHEN isfinite(%[1]s_to) THEN %[1]s_to - DATE '1970-01-01' ELSE %[2]d END", x, Forever)
}

// CheckAll compares all commits, tags, DIFF, views and temporal joins with the model.
func (tab *Table) CheckAll(t testing.TB) {
	t.Helper()
	for c := range len(tab.Commits) {
		tab.Check(t, uint64(c+1))
	}
	for i, p := range tab.tags {
		tab.same(t, tab.Name+" FOR TAG '"+tab.tag(i)+"'", tab.True(p.commit, tab.Keys, p.day, p.day+1))
	}
	tab.diff(t, tab.rng.IntN(len(tab.Versions)), tab.rng.IntN(len(tab.Versions)))
	tab.checkAsOfJoin(t)
	tab.backtest(t)
	tab.sampledJoin(t)
	tab.rectangles(t)
	tab.checkView(t)
	tab.checkSequencedLeftJoin(t)
	if n := one[int64](t, tab,
		"SELECT count(*) FROM (SELECT committed_at AS at, lag(committed_at) OVER (ORDER BY commit) AS before FROM system.commits) c WHERE at <= before"); n > 0 {
		t.Errorf("%d commits are not later than the ones before them", n)
	}
	if t.Failed() {
		t.Fatalf("forward %v, events %+v, commits %+v, versions %v", tab.Forward, tab.Events, tab.Commits, tab.Versions)
	}
}

// rectangles checks that FOR SYSTEM_TIME ALL returns exactly one row for each commit, key and day
// at which the model has a value.
func (tab *Table) rectangles(t testing.TB) {
	t.Helper()
	type rectangle struct {
		Event    int
		From, To int64
		Since    int64
		Until    *int64
	}
	sql := "SELECT event, " + daysOf("_valid") + ", _sys_from, _sys_to FROM " + tab.Name + " FOR SYSTEM_TIME ALL"
	got := collect(t, tab, sql, pgx.RowToStructByPos[rectangle])
	for c := 1; c < len(tab.Versions); c++ {
		v := tab.Versions[c]
		for key := range tab.Keys {
			for day := range int64(Days + 1) {
				want, here := tab.At(uint64(c), key, day), []int(nil)
				for _, x := range got {
					if tab.Events[x.Event].Key == key && x.From <= day && day < x.To && x.Since <= v && (x.Until == nil || v < *x.Until) {
						here = append(here, x.Event)
					}
				}
				if want < 0 && len(here) > 0 || want >= 0 && !slices.Equal(here, []int{want}) {
					t.Errorf("%s: commit %d, key %d, day %d: events %v, want %d, of %+v", sql, v, key, day, here, want, got)
				}
			}
		}
	}
}

// diff checks DIFF between two commits against the model.
func (tab *Table) diff(t testing.TB, a, b int) {
	t.Helper()
	type change struct {
		K        int
		F        string
		From, To int64
		Old, New *int
		Commits  []int64
	}
	sql := fmt.Sprintf("SELECT k, f, %s, old_event, new_event, commits FROM DIFF(%s, VERSION %d, VERSION %d)",
		daysOf("valid"), tab.Name, tab.Versions[a], tab.Versions[b])
	got := collect(t, tab, sql, pgx.RowToStructByPos[change])
	event := func(e *int) int {
		if e == nil {
			return -1
		}
		return *e
	}
	for key := range tab.Keys {
		k, f := keyed(key)
		for day := range int64(Days + 1) {
			old, now := tab.At(uint64(a), key, day), tab.At(uint64(b), key, day)
			i := slices.IndexFunc(got, func(c change) bool { return c.K == k && "'"+c.F+"'" == f && c.From <= day && day < c.To })
			if (i >= 0) != (old != now) || i >= 0 && (event(got[i].Old) != old || event(got[i].New) != now) {
				t.Errorf("%s: day %d of key %d was event %d and then %d, and there is %+v", sql, day, key, old, now, got)
			}
			for c := min(a, b) + 1; i >= 0 && c <= max(a, b); c++ {
				if tab.At(uint64(c-1), key, day) != tab.At(uint64(c), key, day) && !slices.Contains(got[i].Commits, tab.Versions[c]) {
					t.Errorf("%s: commit %d changed day %d of key %d, and is not among those of %+v", sql, tab.Versions[c], day, key, got[i])
				}
			}
		}
	}
}

// checkAsOfJoin checks an ASOF JOIN in which each probe row has its own system time.
func (tab *Table) checkAsOfJoin(t testing.TB) {
	t.Helper()
	var probes []string
	var want []int64
	for i := range 40 {
		commit, key, day := tab.rng.IntN(len(tab.Versions)), tab.rng.IntN(tab.Keys), tab.rng.Int64N(Days+1)
		k, f := keyed(key)
		probes = append(probes, fmt.Sprintf("(%d, %d, %s, %s, %d)", i, k, f, Day(day), tab.Versions[commit]))
		want = append(want, int64(tab.At(uint64(commit), key, day)))
	}
	check := func(join string) {
		sql := "SELECT coalesce(h.event, -1) FROM (VALUES " + strings.Join(probes, ", ") + ") p(i, k, f, day, known) " + join + " " + tab.Name +
			" h ON p.k = h.k AND p.f = h.f AND p.day WITHIN h.VALID_TIME FOR SYSTEM_TIME AS OF VERSION (p.known) ORDER BY p.i"
		if got := collect(t, tab, sql, pgx.RowTo[int64]); !slices.Equal(got, want) {
			t.Errorf("%s:\n got %v\nwant %v", sql, got, want)
		}
	}
	check("ASOF LEFT JOIN")
	want = slices.DeleteFunc(want, func(event int64) bool { return event < 0 })
	check("ASOF JOIN")
}

// backtest checks a join whose AS OF VERSION is a column of the probe side. For each commit, the
// join must return the same rows and valid times as a plain query as of that commit.
func (tab *Table) backtest(t testing.TB) {
	t.Helper()
	var probes []string
	var want []Interval
	for commit, version := range tab.Versions {
		probes = append(probes, fmt.Sprintf("(%d, %d)", commit, version))
		want = append(want, tab.True(uint64(commit), tab.Keys, 0, Forever)...)
	}
	sql := "SELECT event, " + daysOf("_valid") + " FROM (VALUES " + strings.Join(probes, ", ") + ") p(i, known) JOIN " + tab.Name +
		" FOR SYSTEM_TIME AS OF VERSION (p.known) h ON true WHERE h._sys_to IS NULL AND h._sys_from = h._commit ORDER BY p.i, event, _valid_from"
	if got := collect(t, tab, sql, pgx.RowToStructByPos[Interval]); !slices.Equal(got, want) {
		t.Errorf("%s:\n got %v\nwant %v", sql, got, want)
	}
}

// sampledJoin joins the table as of a random commit with its latest state, and checks the result of
// GROUP BY VALID_TIME EVERY '1 day' against the model.
func (tab *Table) sampledJoin(t testing.TB) {
	t.Helper()
	type pair struct{ Day, Old, New int }
	commit := tab.rng.IntN(len(tab.Versions))
	var want []pair
	for day := range Days {
		for key := range tab.Keys {
			if a, b := tab.At(uint64(commit), key, int64(day)), tab.At(uint64(len(tab.Commits)), key, int64(day)); a >= 0 && b >= 0 {
				want = append(want, pair{day, a, b})
			}
		}
	}
	join := [...]string{"JOIN", "SEQUENCED JOIN"}[tab.rng.IntN(2)]
	sql := fmt.Sprintf("SELECT valid_time::date - DATE '1970-01-01', sum(a.event)::int, sum(b.event)::int FROM %[1]s a FOR SYSTEM_TIME AS OF VERSION %d FOR VALID_TIME FROM %s TO %s "+
		"%s %[1]s b ON a.k = b.k AND a.f = b.f GROUP BY a.k, a.f, VALID_TIME EVERY '1 day' ORDER BY 1, a.k, a.f DESC",
		tab.Name, tab.Versions[commit], Day(0), Day(Days), join)
	if got := collect(t, tab, sql, pgx.RowToStructByPos[pair]); !slices.Equal(got, want) {
		t.Errorf("%s:\n got %v\nwant %v", sql, got, want)
	}
}
