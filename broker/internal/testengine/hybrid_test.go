package testengine

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/exec"
)

// timeOfRow parses a time value into the unit of segment time bounds. ok is false for NULL.
func timeOfRow(t *testing.T, text string, typ schema.Type) (at int64, ok bool) {
	t.Helper()
	if text == Null {
		return 0, false
	}
	var err error
	switch typ.ID {
	case schema.TypeTimestamp, schema.TypeDate:
		var x time.Time
		for _, form := range []string{time.DateTime, time.DateOnly} {
			if x, err = time.Parse(form, text); err == nil {
				return x.UnixMicro(), true
			}
		}
	default:
		_, err = fmt.Sscan(text, &at)
	}
	if err != nil {
		t.Fatal(err)
	}
	return at, true
}

// divide splits rows at a time boundary. It also copies some rows to the wrong side, where queries
// must ignore them.
func divide(t *testing.T, r *rand.Rand, rows [][]string, col int, typ schema.Type, at int64) (offline, realtime [][][]string) {
	t.Helper()
	offline, realtime = make([][][]string, 1+r.IntN(3)), make([][][]string, 1+r.IntN(3))
	put := func(part [][][]string, row []string) {
		i := r.IntN(len(part))
		part[i] = append(part[i], row)
	}
	for _, row := range rows {
		x, ok := timeOfRow(t, row[col], typ)
		both := r.IntN(3) == 0
		if ok && x <= at || both {
			put(offline, row)
		}
		if !ok || x > at || both {
			put(realtime, row)
		}
	}
	return offline, realtime
}

// TestHybridMatchesSingleTable compares a hybrid table with a plain one, for several nullable time
// column types and for boundaries on, between and beyond the values.
func TestHybridMatchesSingleTable(t *testing.T) {
	for seed := range testutil.Scale[uint64](1, 10) {
		r := rand.New(rand.NewPCG(seed, 12))
		c := New(t)
		c.exec = exec.New(exec.Config{Workers: pick(r, -1, 2), ResultCacheTime: -1})
		fields, cfg := mixedFields(), mixedConfig(t, r)
		var rows [][]string
		for id := range 200 + r.IntN(3000) {
			rows = append(rows, mixedRow(r, fields, id, 40))
		}
		cfg.TimeColumn = pick(r, "ts", "day", "n", "w", "id")
		col := slices.IndexFunc(fields, func(f schema.Field) bool { return f.Name == cfg.TimeColumn })
		at, ok := timeOfRow(t, rows[r.IntN(len(rows))][col], fields[col].Type)
		if !ok || r.IntN(8) == 0 {
			at = pick[int64](r, math.MinInt64, math.MaxInt64, -1, 0)
		}
		at += pick[int64](r, 0, 0, 0, 1, 3_600_000_000) * int64(1-r.IntN(2))
		c.PutParts(t, "one", cfg, fields, rows[:len(rows)/2], rows[len(rows)/2:])
		offline, realtime := divide(t, r, rows, col, fields[col].Type, at)
		c.PutHybrid(t, "t", cfg, fields, at, offline, realtime)
		s, err := c.Engine(session.Config{}).Open(session.Options{User: "admin", Database: Database})
		if err != nil {
			t.Fatal(err)
		}
		for i := range 60 {
			sql := pick(r, mixedQuery, mixedQuery, rowsQuery, timeQuery(cfg.TimeColumn))(r)
			want, got := resultOf(t, s, sql, "one", i), resultOf(t, s, sql, "t", i)
			if got != want {
				t.Errorf("seed %d, %s up to %d, %s:\n%s\nwant\n%s", seed, cfg.TimeColumn, at, sql, got, want)
				break
			}
		}
		s.Close()
	}
}

// timeQuery returns statements about the time column, and some that read the table
// more than once.
func timeQuery(col string) func(*rand.Rand) string {
	return func(r *rand.Rand) string {
		v := map[string]string{"ts": "'2026-01-02 12:30'", "day": "'2026-02-04'"}[col]
		if v == "" {
			v = fmt.Sprint(r.IntN(4))
		}
		where := col + pick(r, " < ", " <= ", " > ", " >= ", " = ", " <> ") + v
		return pick(r,
			"SELECT count(*), count("+col+"), min("+col+"), max("+col+") FROM %s",
			"SELECT count(*), sum(m) FROM %s WHERE "+where,
			"SELECT s, count(*) FROM %s WHERE NOT ("+where+") GROUP BY s",
			"SELECT count(*) FROM %s WHERE "+col+" IS NULL OR "+where,
			"SELECT DISTINCT s, o FROM %s WHERE "+where,
			"SELECT id FROM %s WHERE "+where+" ORDER BY "+col+" DESC, id LIMIT 7",
			"SELECT count(*), sum(a.m) FROM %s a JOIN %s b ON a.id = b.id WHERE a."+where,
			"SELECT id, row_number() OVER (PARTITION BY s ORDER BY id) FROM %s WHERE id < 90",
			"SELECT count(*) FROM (SELECT id FROM %s WHERE "+where+" UNION ALL SELECT id FROM %s WHERE id < 5) x",
			"SELECT count(*) FROM %s WHERE id IN (SELECT id FROM %s WHERE "+where+")",
		)
	}
}

func resultOf(t *testing.T, s *session.Session, sql, table string, i int) string {
	t.Helper()
	if _, err := run(s, "SET star_tree = "+[]string{"on", "off"}[i%2]); err != nil {
		t.Fatal(err)
	}
	rows, err := run(s, strings.ReplaceAll(sql, "%s", table))
	if err != nil {
		return "error"
	}
	for k, row := range rows { // normalize values that are equal but print differently
		rows[k] = strings.ReplaceAll(","+row+",", ",-0,", ",0,")
	}
	slices.Sort(rows)
	return strings.Join(rows, "\n")
}

// TestHybridPruning checks that a plan skips a table that the filter excludes, and adds the
// boundary predicate only where needed.
func TestHybridPruning(t *testing.T) {
	c := New(t)
	fields := []schema.Field{{ID: 1, Name: "at", Type: schema.Int32}, {ID: 2, Name: "x", Type: schema.Int64}}
	rows := func(from, to int) (out [][]string) {
		for i := from; i < to; i++ {
			out = append(out, []string{fmt.Sprint(i), fmt.Sprint(i * 10)})
		}
		return out
	}
	c.PutHybrid(t, "t", schema.TableConfig{TimeColumn: "at"}, fields, 19, [][][]string{rows(0, 20), rows(20, 30), nil},
		[][][]string{rows(10, 25), rows(25, 40)})
	s, err := c.Engine(session.Config{}).Open(session.Options{User: "admin", Database: Database})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	f := func(sql, want string, plan ...string) {
		t.Helper()
		got, err := run(s, sql)
		if err != nil || strings.Join(got, "|") != want {
			t.Errorf("%s: %v, %v, want %s", sql, got, err, want)
		}
		lines, err := run(s, "EXPLAIN "+sql)
		var parts []string
		for _, l := range lines {
			if _, part, ok := strings.Cut(l, "Half: "); ok {
				parts = append(parts, part)
			}
		}
		if err != nil || !slices.Equal(parts, plan) {
			t.Errorf("%s is planned as %q, %v\nwant %q", sql, parts, err, plan)
		}
	}
	f("SELECT count(*), sum(x) FROM t", "40,7800", "t_OFFLINE where (at <= 19)", "t_REALTIME where ((at > 19) OR (at IS NULL))")
	f("SELECT count(*) FROM t WHERE at >= 20", "20", "t_REALTIME where (at >= 20)")
	f("SELECT count(*) FROM t WHERE at <= 19 AND x > 50", "14", "t_OFFLINE where ((at <= 19) AND (x > 50))")
	f("SELECT count(*) FROM t WHERE at = 19", "1", "t_OFFLINE where (at = 19)")
	f("SELECT count(*) FROM t WHERE at > 5 AND at < 30", "24", "t_OFFLINE where ((at > 5) AND (at < 30) AND (at <= 19))",
		"t_REALTIME where ((at > 5) AND (at < 30) AND (at > 19))")
	f("SELECT count(*) FROM t_offline", "30")
	f("SELECT count(*) FROM t_REALTIME", "30")
}
