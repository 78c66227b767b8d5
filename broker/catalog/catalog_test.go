package catalog

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestRelation(t *testing.T) {
	src := newFakeSource()
	s := src.tables[0].Schema
	src.tables = append(src.tables,
		&schema.Table{ID: 3, Name: "hybrid", Type: schema.Offline, Schema: s, Config: &schema.TableConfig{}},
		&schema.Table{ID: 4, Name: "hybrid", Type: schema.Realtime, Schema: s, Config: &schema.TableConfig{}})
	c := New(src)
	f := func(schemaName, name string, quoted bool, want string) {
		t.Helper()
		r, err := c.Relation(context.Background(), schemaName, name, quoted)
		got := "none"
		switch {
		case err != nil:
			got = err.Error()
		case r != nil && r.Virtual != nil:
			got = r.Virtual.Schema + "." + r.Virtual.Name
		case r != nil:
			got = fmt.Sprintf("%s %d", r.Table.NameWithType(), r.OID)
		}
		if got != want {
			t.Errorf("%s.%s quoted %v: %s, want %s", schemaName, name, quoted, got, want)
		}
	}
	f("", "events", false, "events_REALTIME 16392")
	f("", "EVENTS", false, "events_REALTIME 16392")
	f("", "EVENTS", true, "none")
	f("public", "events", true, "events_REALTIME 16392")
	f("PUBLIC", "events", false, "events_REALTIME 16392")
	f("", "weblog", false, "WebLog_OFFLINE 16400")
	f("", "WebLog", true, "WebLog_OFFLINE 16400")
	f("", "weblog", true, "none")
	f("", "events_REALTIME", false, "events_REALTIME 16392")
	f("", "events_realtime", false, "events_REALTIME 16392")
	f("", "events_OFFLINE", false, "none")
	f("", "hybrid", false, "hybrid_REALTIME 16408")
	f("", "hybrid_OFFLINE", false, "hybrid_OFFLINE 16408")
	f("", "hybrid_OFFLINE", true, "hybrid_OFFLINE 16408")
	f("", "pg_class", false, "pg_catalog.pg_class")
	f("", "PG_CLASS", false, "pg_catalog.pg_class")
	f("pg_catalog", "pg_class", true, "pg_catalog.pg_class")
	f("INFORMATION_SCHEMA", "Tables", false, "information_schema.tables")
	f("", "tables", false, "none")
	f("system", "segments", false, "system.segments")
	f("nosuch", "events", false, "none")
	f("pg_catalog", "events", false, "none")
}

func TestRegclass(t *testing.T) {
	c := New(newFakeSource())
	f := func(name string, want uint32) {
		t.Helper()
		got, ok := c.LookupRegclass([]string{"public"}, name)
		if ok != (want != 0) || got != want {
			t.Errorf("%s: %d %v, want %d", name, got, ok, want)
		}
	}
	f("events", 16392)
	f("public.events", 16392)
	f(`"WebLog"`, 16400)
	f(`public."WebLog"`, 16400)
	f(`"weblog"`, 0)
	f("events_pkey", 16393)
	f("pg_class", 1259)
	f("pg_catalog.pg_type", 1247)
	f("nosuch", 0)
	f("system.tables", defsBySchema()["system"]["tables"].OID)
	f("a.b.c", 0)
	f(`"alluvium"."public"."events"`, 16392)
	f("other.public.events", 0)
	for oid, want := range map[uint32]string{16392: "events", 16400: `"WebLog"`, 1259: "pg_class", 16393: "events_pkey", 16394: "", 5: ""} {
		if got, ok := c.RegclassName([]string{"public"}, oid); got != want || ok != (want != "") {
			t.Errorf("name of %d: %q, want %q", oid, got, want)
		}
	}
}

// TestVersion checks that rows are cached until the catalog version changes.
func TestVersion(t *testing.T) {
	src := newFakeSource()
	c := New(src)
	count := func() string { return mustQuery(t, c, "select count(*) from pg_class where relnamespace = 2200")[0] }
	if got := count(); got != "3" {
		t.Errorf("%s relations", got)
	}
	before := c.snapshot()
	src.tables = src.tables[:1]
	if c.snapshot() != before {
		t.Error("the snapshot changed without its version")
	}
	src.version++
	if got := count(); got != "2" {
		t.Errorf("%s relations after a drop", got)
	}
}

// TestEveryRelation reads all relations with all their columns.
func TestEveryRelation(t *testing.T) {
	c := New(newFakeSource())
	for _, d := range relationDefs() {
		if _, err := query(c, "select * from "+d.Schema+"."+d.Name); err != nil {
			t.Errorf("%s.%s: %v", d.Schema, d.Name, err)
		}
	}
}

func TestRelDefs(t *testing.T) {
	seen := map[uint32]string{}
	for _, d := range relationDefs() {
		if other := seen[d.OID]; other != "" {
			t.Errorf("%s and %s have the object id %d", other, d.Name, d.OID)
		}
		seen[d.OID] = d.Name
		if d.OID >= firstUserOID {
			t.Errorf("%s has the object id %d of a table", d.Name, d.OID)
		}
	}
	for key := range tableRelations {
		if !exists(key) {
			t.Errorf("rows for %s, which does not exist", key)
		}
	}
	for _, key := range slices.AppendSeq(slices.Collect(maps.Keys(liveRelations)), maps.Keys(filteredRelations)) {
		if !exists(key) {
			t.Errorf("rows for %s, which does not exist", key)
		}
	}
}

// TestEveryRelationIsFilledOrHasReason fails if a relation is empty by omission, or if the reason for
// being empty outlives the relation's emptiness.
func TestEveryRelationIsFilledOrHasReason(t *testing.T) {
	for _, d := range relationDefs() {
		key := d.Schema + "." + d.Name
		// Some system tables have their own scans instead of a builder; see virtualOf.
		filled := tableRelations[key] != nil || liveRelations[key] != nil || filteredRelations[key] != nil || d.Schema == "system"
		if reason := emptyReasons()[key]; filled == (reason != "") {
			t.Errorf("%s needs either a builder or an entry in emptyRelations: has a builder: %v, reason: %q", key, filled, reason)
		}
	}
	for key := range emptyReasons() {
		if !exists(key) {
			t.Errorf("a reason for %s, which does not exist", key)
		}
	}
	got := mustQuery(t, New(newFakeSource()), "select obj_description('pg_trigger'::regclass)")
	if want := "Always empty. Alluvium has no triggers or rules."; got[0] != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func exists(key string) bool {
	for _, d := range relationDefs() {
		if d.Schema+"."+d.Name == key {
			return true
		}
	}
	return false
}

func TestSystemTables(t *testing.T) {
	c := New(newFakeSource())
	f := func(text string, want ...string) {
		t.Helper()
		if got := strings.Join(mustQuery(t, c, text), "; "); got != strings.Join(want, "; ") {
			t.Errorf("%s\n got %s\nwant %s", text, got, strings.Join(want, "; "))
		}
	}
	f("select distinct s.table_name from system.segments s join system.tables t on t.table_name = s.base_table_name where t.table_name = 'events'",
		"events_REALTIME")
	f("select table_name, table_type, columns, segments, consuming_segments, rows, bytes, retention, stream_kind, on_gap from system.tables order by 1",
		"WebLog|OFFLINE|3|0|0|0|0|||", "events|REALTIME|7|2|1|1012|128456|2 days|kafka|stop")
	f("select segment_name, state, rows, online_replicas, replicas, errors from system.segments order by 1",
		"events__0__0|DURABLE|1000|1|1|{}", `events__0__1|CONSUMING|12|0|1|{"Server_127.0.0.1_8098: disk full"}`)
	f("select min_time, max_time, end_offset from system.segments where state = 'CONSUMING'", "||")
	f("select instance_id, role, tags, processor, kernels from system.instances", "Server_127.0.0.1_8098|server|{DefaultTenant_REALTIME}|Z80|plain")
	f("select partition, offset_text, lag_rows, lag_ms from system.consumers", "0|1010|0|")
	f("select table_name, segments, requests, fetched_bytes, last_error is null from system.remote_reads", "events_REALTIME|2|7|900|t")
	f("select offset_text, reason, record from system.ingestion_errors", `77|bad JSON|\x7b`)
	f("select from_offset, to_offset, rows_lost from system.ingestion_gaps", "5|9|")
	f("select query_id, pid, query, running_ms from system.queries", "q1|1001|select 1|0")
	f("select broker, server, state, requests, relative_latency, p50_ms, p99_ms, last_error, failed_at from system.routes",
		"Broker_127.0.0.1_8099|Server_127.0.0.1_8098|SLOW|9|4.5|1000||reset|")
	f("select job_id, subject, status, steps_done, steps, finished_at, progress from system.jobs", `rebalance-7|events|RUNNING|1|3||{"a":1}`)
	f("select * from system.query_rules order by kind", "block|big|text=*from big*||", "lane|bi|user=bi; slots=2|2|100")
	f("select name, value, source from system.settings order by 1", "float_sum|fast|default", "server_version|15.0|default", "timezone|Europe/Paris|session")
	f("select table_name, version, schema_version, changed_by, change from system.table_versions", "events|2|1|ann|config")
	f("select * from system.cluster_settings", "a|1")
	f("select table_name, paused, storage_quota from system.tables where paused is not null", "events|repairs|")
	f("select setting, enumvals from pg_settings where name = 'float_sum'", "fast|{exact,fast}")
	f("select relname, n_live_tup from pg_stat_user_tables order by 1", "WebLog|0", "events|1012")

	// Without heartbeats from the servers, the system tables must show the unknown values as NULL,
	// not 0.
	c.src.(*fakeSource).silent = true
	f("select state, rows, online_replicas from system.segments order by 1", "CONSUMING||", "DURABLE|1000|")
	f("select rows, bytes from system.tables where table_name = 'events'", "|")
	f("select state, seen_at from system.instances", "UNKNOWN|")
	f("select client_addr, client_port from pg_stat_activity where pid = 1001", "127.0.0.1|5000")
	f("select pid, usename, state, query, query_start is null from pg_stat_activity", "1001|admin|active|select 1|f", "1002|reader|idle||t")
	f("select rolname, rolsuper, oid from pg_roles where rolcanlogin order by 1", "admin|t|10", "reader|f|2474242284")
	f("select pg_size_pretty(pg_total_relation_size('events'))", "125 kB")
	f("select pg_get_userbyid(10), pg_get_userbyid(99)", "admin|unknown (OID=99)")
	f(`select pg_relation_is_updatable('events', true), pg_relation_is_updatable('"WebLog"', true), pg_column_is_updatable('"WebLog"', 1::int2, true)`,
		"0|28|t")
	f("select table_name, is_insertable_into from information_schema.tables where table_schema = 'public' order by 1", "WebLog|YES", "events|NO")
	f("select 'pg_class'::regtype::oid = reltype, reltype::regtype, pg_typeof(c), format_type((reltype::int8 + 1)::oid, null) from pg_class c where oid = 1259",
		"t|pg_class|pg_class|pg_class[]")
	f("select count(*) from pg_class where relkind in ('r', 'v') and reltype not in (select oid from pg_type where typrelid <> 0)", "0")
	f("select a.privilege_type, a.grantee::regrole, a.is_grantable from aclexplode('{=r/admin,reader=aw*/admin}'::aclitem[]) a",
		"SELECT|-|f", "INSERT|reader|f", "UPDATE|reader|t")
	f("select has_table_privilege('events', 'insert, select'), has_table_privilege('reader', 'events', 'INSERT'), has_table_privilege('reader', 'events', 'select')", "t|f|t")
	f("select has_any_column_privilege('reader', 16392, 'update'), has_table_privilege(99::oid, 'select'), has_schema_privilege('reader', 'public', 'usage with grant option')", "f||f")
	f("select grantee, count(*) from information_schema.role_table_grants where table_name = 'events' group by 1 order by 1", "admin|7")
	f("select * from pg_options_to_table('{a=1,b=x=y,c}')", "a|1", "b|x=y", "c|")
	f("select 'events'::regclass, 'events'::regclass::oid, 16400::regclass", `events|16392|"WebLog"`)
	f("select current_schemas(true), current_schema, current_database()", "{pg_catalog,public}|public|alluvium")
	f("select column_name, data_type, character_maximum_length, numeric_precision, numeric_scale, is_nullable from information_schema.columns where table_name = 'events' and ordinal_position in (1, 4, 6, 7) order by ordinal_position",
		"id|bigint||64|0|NO", "amount|numeric||18|2|YES", "tags|ARRAY||||YES", "note|character varying|20|||YES")
	f("select typname from pg_type where typinput = 'array_in'::regproc and oid = 1009", "_text")
	f("select col_description('events'::regclass, 3), obj_description('events'::regclass, 'pg_class')", "what was sold|")
	for text, want := range map[string]string{
		"select 'nosuch'::regclass":                                `relation "nosuch" does not exist`,
		"select has_table_privilege('nosuch', 'select')":           `relation "nosuch" does not exist`,
		"select has_table_privilege('nobody', 'events', 'select')": `role "nobody" does not exist`,
		"select has_table_privilege('events', 'reading')":          `unrecognized privilege type: "reading"`,
	} {
		if _, err := query(c, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// manyTables is a catalog of 10,000 tables with 50 columns each.
func manyTables() *Catalog {
	src := newFakeSource()
	wide := *src.tables[0].Schema
	for i := len(wide.Fields); i < 50; i++ {
		wide.Fields = append(wide.Fields[:i:i], field(uint32(i+1), fmt.Sprintf("c%02d", i), schema.Float64))
	}
	for i := range 10_000 {
		t := *src.tables[0]
		t.ID, t.Name, t.Schema = uint32(i+10), fmt.Sprintf("table_%05d", i), &wide
		src.tables = append(src.tables, &t)
	}
	return New(src)
}

// TestManyTables checks that clients' metadata queries for one table among 10,000 stay cheap.
func TestManyTables(t *testing.T) {
	testutil.Slow(t)
	c := manyTables()
	for _, s := range []string{
		`select c.oid, n.nspname, c.relname from pg_catalog.pg_class c left join pg_catalog.pg_namespace n on n.oid = c.relnamespace
			where c.relname operator(pg_catalog.~) '^(table_00042)$' and pg_catalog.pg_table_is_visible(c.oid) order by 2, 3`,
		`select a.attname, pg_catalog.format_type(a.atttypid, a.atttypmod),
			(select pg_catalog.pg_get_expr(d.adbin, d.adrelid, true) from pg_catalog.pg_attrdef d where d.adrelid = a.attrelid and d.adnum = a.attnum and a.atthasdef)
			from pg_catalog.pg_attribute a where a.attrelid = '16800' and a.attnum > 0 order by a.attnum`,
		`select n.nspname, c.relname, a.attname, a.atttypid, a.attnotnull, pg_catalog.pg_get_expr(def.adbin, def.adrelid) as adsrc, dsc.description
			from pg_catalog.pg_namespace n join pg_catalog.pg_class c on c.relnamespace = n.oid join pg_catalog.pg_attribute a on a.attrelid = c.oid
			join pg_catalog.pg_type t on a.atttypid = t.oid left join pg_catalog.pg_attrdef def on a.attrelid = def.adrelid and a.attnum = def.adnum
			left join pg_catalog.pg_description dsc on c.oid = dsc.objoid and a.attnum = dsc.objsubid
			where c.relkind in ('r', 'p', 'v') and a.attnum > 0 and not a.attisdropped and n.nspname like 'public' and c.relname like 'table_00042'
			order by n.nspname, c.relname, a.attnum`,
		"select column_name, data_type from information_schema.columns where table_schema = 'public' and table_name = 'table_00042' order by ordinal_position",
		"select table_name from information_schema.tables where table_schema = 'public' and table_name = 'table_00042'",
		typesOf(t, c, "table_00042"),
	} {
		best := time.Hour
		for round := range 8 {
			start := time.Now()
			if rows := mustQuery(t, c, s); len(rows) == 0 {
				t.Fatalf("no rows: %s", s)
			}
			if took := time.Since(start); round > 0 {
				best = min(best, took)
			}
		}
		// Count allocations, which unlike time do not depend on machine load. Building the rows of
		// all tables would take a million allocations.
		if n := testing.AllocsPerRun(1, func() { mustQuery(t, c, s) }); n > 100_000 {
			t.Errorf("%.0f allocations: rows of unrelated tables were built for %s", n, s)
		}
		// The limit allows for a loaded machine. An idle one takes under 20 ms.
		if t.Logf("%v for %.80s", best, s); best > time.Minute {
			t.Errorf("%v for %s", best, s)
		}
	}
}

// typesOf returns asyncpg's introspection query for a table's row type.
func typesOf(t *testing.T, c *Catalog, table string) string {
	text, err := os.ReadFile("testdata/clients/asyncpg.sql")
	if err != nil {
		t.Fatal(err)
	}
	first, _, _ := strings.Cut(string(text), ";")
	return strings.Replace(first, "{1016}", "{"+mustQuery(t, c, "select reltype from pg_class where relname = '"+table+"'")[0]+"}", 1)
}

// A table that the broker has not yet seen is found, and another tenant's table is rejected.
func TestMissingTables(t *testing.T) {
	src := newFakeSource()
	late := *src.tables[1]
	late.ID, late.Name = 9, "late"
	src.late = &late
	c := New(src)
	if r, err := c.Relation(t.Context(), "", "late", false); err != nil || r == nil || r.Table != &late {
		t.Errorf("relation %v, %v", r, err)
	}
	if _, err := c.Relation(t.Context(), "public", "theirs", false); !errors.Is(err, sqlerr.ErrTenant) {
		t.Errorf("error %v", err)
	}
	if r, err := c.Relation(t.Context(), "", "nobodys", false); r != nil || err != nil {
		t.Errorf("relation %v, %v", r, err)
	}
}
