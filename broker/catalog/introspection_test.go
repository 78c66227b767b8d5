package catalog

import (
	"context"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestRelationSizes(t *testing.T) {
	src := newFakeSource()
	c := New(src)
	check := func(where, want string) {
		t.Helper()
		if got := strings.Join(mustQuery(t, c, "SELECT reltuples, relpages FROM pg_class WHERE "+where), " "); got != want {
			t.Errorf("%s: got %q, want %q", where, got, want)
		}
	}
	check("relname = 'events'", "1012|16")
	check("reltuples > 0", "1012|16")
	check("relname = 'WebLog'", "0|0")
	check("relname = 'events_pkey'", "-1|0")
	// Without heartbeats, the 10 rows of the consuming segment are still counted, because the
	// server is queried directly.
	src.silent = true
	check("relname = 'events'", "1010|16")
}

// Sizes are the same whether they come from the segments, as for an upsert table, or from the totals.
func TestDeadRows(t *testing.T) {
	for _, upsert := range []*schema.UpsertConfig{{}, nil} {
		src := newFakeSource()
		src.tables[0].Config.Upsert, src.segments[0].Deleted = upsert, 400
		src.segments = append(src.segments, Segment{TableID: 1, Table: "events_REALTIME", Name: "replaced", State: "RETIRED", Rows: 50, Deleted: 50})
		got := mustQuery(t, New(src), "SELECT n_live_tup, n_dead_tup FROM pg_stat_user_tables WHERE relname = 'events'")
		if want := "612|400"; got[0] != want {
			t.Errorf("upsert %v: got %q, want %q", upsert, got, want)
		}
	}
}

// A query about one table lists no segments of other tables, and sizes list none at all.
func TestSegmentsAreListedOnDemand(t *testing.T) {
	const many = 2*SegmentsPerPage + 1
	src := newFakeSource()
	src.segments = append(src.segments, slices.Repeat([]Segment{{TableID: 2, Table: "WebLog_OFFLINE", State: "DURABLE", Rows: 1, Bytes: 1}}, many)...)
	c := New(src)
	f := func(text string, want, listed int64) {
		t.Helper()
		src.listed.Store(0)
		if got := mustQuery(t, c, text); got[0] != strconv.FormatInt(want, 10) || src.listed.Load() != listed {
			t.Errorf("%s: got %q from %d segments, want %d from %d", text, got, src.listed.Load(), want, listed)
		}
	}
	f("SELECT count(*) FROM system.segments", many+2, many+2)
	f("SELECT count(*) FROM system.segments WHERE table_name = 'events_REALTIME'", 2, 2)
	f("SELECT count(*) FROM system.segments WHERE rows > 0 AND base_table_name IN ('events', 'other')", 2, 2)
	f("SELECT count(*) FROM system.segments WHERE base_table_name NOT IN ('events', 'other')", many, many+2)
	f("SELECT count(*) FROM system.segments WHERE base_table_name = 'events' OR rows = 1", many+2, many+2)
	f("SELECT rows FROM system.tables WHERE table_name = 'WebLog'", many, 0)
	f("SELECT n_live_tup FROM pg_stat_user_tables WHERE relname = 'WebLog'", many, 0)
	f("SELECT reltuples FROM pg_class WHERE relname = 'WebLog'", many, 0)
	f("SELECT pg_total_relation_size(oid) FROM pg_class WHERE relname = 'WebLog'", many, 0)
	const upsertRows = "SELECT rows FROM system.tables WHERE table_name = 'events'"
	stored, _ := strconv.ParseInt(mustQuery(t, c, upsertRows)[0], 10, 64)
	src.superseded = map[uint32]uint64{1: 3}
	f(upsertRows, stored-3, 0)
}

// stalledServers is a source whose servers never respond.
type stalledServers struct {
	*fakeSource
	t     *testing.T
	calls int
}

func (s *stalledServers) Consumers(ctx context.Context) ([]Consumer, error) {
	s.calls++
	if deadline, ok := ctx.Deadline(); !ok || time.Until(deadline) > consumingRowsTimeout {
		s.t.Error("pg_class waits for the servers without its timeout")
	}
	return nil, context.DeadlineExceeded
}

func TestRelationSizesWithStalledServers(t *testing.T) {
	src := &stalledServers{fakeSource: newFakeSource(), t: t}
	c := New(src)
	mustQuery(t, c, "SELECT relname FROM pg_class")
	if src.calls != 0 {
		t.Errorf("a query that reads no size asked the servers %d times", src.calls)
	}
	got := mustQuery(t, c, "SELECT reltuples FROM pg_class WHERE relname = 'events'")
	if want := "1012"; strings.Join(got, " ") != want || src.calls != 1 {
		t.Errorf("got %q after %d requests, want %q after 1", got, src.calls, want)
	}
}

func TestEveryRangeTypeHasSubtype(t *testing.T) {
	got := mustQuery(t, New(newFakeSource()), `SELECT s.typname FROM pg_type t LEFT JOIN pg_range r ON r.rngtypid = t.oid
		LEFT JOIN pg_type s ON s.oid = r.rngsubtype WHERE t.typtype = 'r' ORDER BY t.typname`)
	if want := "date int4 int8 numeric timestamp timestamptz"; strings.Join(got, " ") != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Npgsql builds its type map in one pass, so a type must come after the type that it refers to.
func TestNpgsqlLoadsTypes(t *testing.T) {
	text, err := os.ReadFile("testdata/npgsql.sql")
	if err != nil {
		t.Fatal(err)
	}
	c, queries := New(newFakeSource()), strings.Split(string(text), ";")
	oids, names := map[string]bool{}, map[string]bool{}
	for _, row := range mustQuery(t, c, queries[0]) {
		cells := strings.Split(row, "|")
		name, oid, baseType, kind, element := cells[1], cells[2], cells[4], cells[5], cells[6]
		switch {
		case kind == "r" && !oids[element], kind == "d" && !oids[baseType], kind == "a" && element == "0":
			t.Errorf("type %s refers to an unknown type: %s", name, row)
		case kind != "a" || oids[element]:
			oids[oid], names[name] = true, true
		}
	}
	for name := range strings.FieldsSeq("bool int4 int8 float8 numeric text varchar bytea uuid jsonb date timestamptz interval _int4 _text int4range record") {
		if !names[name] {
			t.Errorf("type %s was not loaded", name)
		}
	}
	// Npgsql's remaining queries list composite types and enums, and must find none.
	for _, query := range queries[1:] {
		if rows := mustQuery(t, c, query); len(rows) > 0 {
			t.Errorf("%s: %q", query, rows)
		}
	}
}

func TestConnectionStatistics(t *testing.T) {
	c := New(newFakeSource())
	for query, want := range map[string]string{
		"SELECT pid, ssl, version, cipher, bits, client_dn FROM pg_stat_ssl ORDER BY pid": "1001|t|TLSv1.3|TLS_AES_128_GCM_SHA256|128|CN=admin 1002|f||||",
		"SELECT count(*), bool_or(gss_authenticated) FROM pg_stat_gssapi":                 "2|f",
		"SELECT datname, numbackends, xact_commit IS NULL FROM pg_stat_database":          "alluvium|2|t",
	} {
		if got := strings.Join(mustQuery(t, c, query), " "); got != want {
			t.Errorf("%s: got %q, want %q", query, got, want)
		}
	}
}

func TestEveryAggregateIsInPgAggregate(t *testing.T) {
	got := mustQuery(t, New(newFakeSource()), `SELECT DISTINCT proname, aggkind, aggnumdirectargs FROM pg_proc LEFT JOIN pg_aggregate ON aggfnoid = oid
		WHERE prokind = 'a' AND aggkind IS DISTINCT FROM 'n' ORDER BY 1`)
	if want := "mode|o|0 percentile_cont|o|1 percentile_disc|o|1"; strings.Join(got, " ") != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestIndexesHaveOperatorClassAndStatistics(t *testing.T) {
	got := mustQuery(t, New(newFakeSource()), `SELECT s.indexrelname, c.opcname FROM pg_index i
		JOIN pg_opclass c ON c.oid = ANY (i.indclass) JOIN pg_stat_user_indexes s USING (indexrelid)`)
	if want := "events_pkey|int8_ops"; strings.Join(got, " ") != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// fedSource also reports a feeder that writes to the consuming segment.
type fedSource struct{ *fakeSource }

func (f fedSource) Consumers(ctx context.Context) ([]Consumer, error) {
	consumers, err := f.fakeSource.Consumers(ctx)
	return append(consumers, Consumer{Table: "events_REALTIME", Partition: 7, Segment: "events__0__1", Rows: 5000}), err
}

func TestRowCountIgnoresFeeders(t *testing.T) {
	if got := mustQuery(t, New(fedSource{newFakeSource()}), "SELECT reltuples FROM pg_class WHERE relname = 'events'"); got[0] != "1012" {
		t.Errorf("got %s rows, want 1012", got[0])
	}
}
