package stmt_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestReplaceView(t *testing.T) {
	testengine.RunScript(t, `
		create view v (a, b) as select 1 => 42601
		create view v as select 1 a, 2 a => 42701
		create view v as select 1 a
		create view v as select 1 a => 42P07
		create or replace view v as select 'x' a => 42P16
		create or replace view v as select 2 a, 3 b
		create or replace view v as select 2 a => 42P16
		create or replace view numbers as select 1 => 42809
	`)
}

func TestMaterializedViews(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int, v int)
		insert into t values (1, 1)
		create materialized view stored with (retention = '2 years') as select k, sum(v) from t group by k => 0A000
		create materialized view stored with (refresh = manual) as select sum(v) from t
		create materialized view live as select k, sum(v) from t group by k
		insert into t values (1, 2)
		select * from stored, live => 1|1|3
		refresh materialized view stored
		select * from stored => 3
		delete from stored => 42809
		refresh materialized view stored with no data
		select * from stored => 55000
		drop view stored => 42809
		drop table t => 2BP01
		drop materialized view stored, live
		drop table t
	`)
}

func TestMaterializedViewOptions(t *testing.T) {
	testengine.RunScript(t, `
		create table t (at timestamptz, day date not null, k int, v int)
		create view indirect as select * from t
		create materialized view m with (refresh = sometimes) as select 1 => 22023
		create materialized view m with (refresh = live, refresh = manual) as select 1 => 22023
		create materialized view m with (inverted = 'k') as select day, k from t group by 1, 2 => 0A000
		create materialized view m with (retention = '1 year', mode = upsert) as select day, sum(v) from t group by 1 => 0A000
		create materialized view m with (retention = '1 year') as select day, sum(v) from t group by day, k => 0A000
		create materialized view m with (retention = '1 year') as select day, sum(v) from indirect group by 1 => 0A000
		create materialized view m with (retention = '1 year') as select date_trunc('day', at), sum(v) from t group by 1 => 0A000
		create materialized view m with (retention = '1 year') as select day, sum(v) from t where at < now() group by 1 => 0A000
		create materialized view m with (retention = '1 year') as select time_bucket('1 day', at), sum(v) from t group by 1 => 0A000
		create materialized view m with (retention = '1 year', time_column = day) as select day, v from t => 0A000
		create table plain (day date not null, k int) with (no_dictionary = 'k')
		create materialized view m with (retention = '1 year', time_column = day) as select day, k from plain group by 1, 2 => 0A000
		create materialized view dumped with (refresh=live, time_column=day, retention='43200 minutes') as select day, sum(v) from t group by 1 with no data
		refresh materialized view dumped
		select count(*) from dumped => 0
		create materialized view kept with (retention = '10 days') as select day, avg(v)::int from t group by 1
		insert into t (day, v) values (current_date, 1), (current_date, 3), (current_date - 20, 7)
		select sum(avg) from kept => 2
		alter materialized view kept set (retention = '30 days')
		select sum(avg) from kept => 9
		select reloptions from pg_class where relname = 'kept' => {refresh=live,time_column=day,"retention=43200 minutes"}
		refresh materialized view kept with no data => 0A000
		alter materialized view kept set (refresh = manual) => 0A000
		alter materialized view kept reset (retention) => 0A000
		create materialized view live as select day, sum(v) from t group by 1
		alter materialized view live set (retention = '1 year') => 0A000
		create materialized view stored with (refresh = '1 hour') as select day, sum(v) from t group by 1
		alter materialized view stored set (refresh = live) => 0A000
		alter materialized view stored set (refresh = '5 minutes')
		select refresh, refresh_interval from system.materialized_views where view_name = 'stored' => scheduled|00:05:00
		freeze segments of t, 'any' => 42501
	`)
}

// A view keeps its columns when a view that it reads with * gains a column.
func TestReplacedViewKeepsDependents(t *testing.T) {
	testengine.RunScript(t, `
		create view inner_view as select 1 a
		create view starred as select *, 'last' z from inner_view
		create view joined as select b from inner_view, (select 5 b) other
		create view whole as select to_json(v) j from inner_view v
		create or replace view inner_view as select 2 a, 3 b
		select * from inner_view => 2|3
		select * from starred => 2|last
		select * from joined => 5
		select * from whole => {"a":2}
		select pg_get_viewdef('starred') ~ 'from .SELECT a FROM inner_view. inner_view' => t
	`)
}

func TestViewSurvivesRenameOfItsTable(t *testing.T) {
	testengine.RunScript(t, `
		create table t as select 1 id
		create view qualified as select t.id from t
		create view whole as select to_jsonb(t)->>'id' id from t
		create view in_schema as select public.t.id from public.t
		create view on_view as select qualified.id from qualified
		alter table t rename to u
		alter view qualified rename to renamed
		select * from renamed, whole, in_schema, on_view => 1|1|1|1
		select pg_get_viewdef('in_schema') = ' select t.id from u t;' => t
	`)
}

func TestViewTextKeepsTablesOfTheSameNameApart(t *testing.T) {
	testengine.RunScript(t, `
		create schema s
		create table t (a int)
		create table s.t (a int)
		create view bare as select a from t where exists (select from s.t where s.t.a = 2)
		select pg_get_viewdef('bare') like '%where s.t.a = 2%' => t
		create view captured as select a from public.t where exists (select from s.t where s.t.a = public.t.a)
		alter table t rename to u
		alter table s.t set schema public
		select pg_get_viewdef('captured') ~ 'from u t\d+ where exists \(select from public.t where public.t.a = t\d+.a\)' => t
		create table s.t (a int)
		set search_path = s
		create view mixed as select s.t.a from t => 0A000
		reset search_path
		create view mixed as select t.a from public.t where exists (select from s.t where s.t.a = public.t.a) => 0A000
		create view joined as select public.t.a, "T".a b from public.t join (select public.t.a from public.t) "T" on "T".a = public.t.a
		create view self_joined as select public.t.a, "T".a b from public.t join public.t "T" on "T".a = public.t.a
		create view wrapped as select * from (select public.t.a, t.a b from public.t) t
		create view commented as select a from t -- why
		select pg_get_viewdef('commented') like '%from t;' => t
	`)
}

func TestViewTextChangesOnlyIfItMust(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int, b int)
		create view unaffected as select ctid c, a from t
		create view affected as select ctid c, b from t
		create view star as select * from t
		alter table t rename b to d
		alter table t add e int
		select pg_get_viewdef('unaffected') = ' select ctid c, a from t;' => t
		select pg_get_viewdef('affected') = ' select ctid c, b from (SELECT a, d AS b, ctid FROM t) t;' => t
		select pg_get_viewdef('star') = ' select * from (SELECT a, d AS b FROM t) t;' => t
	`)
}

func TestViewTextOfOtherTableSyntax(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int)
		create view whole as table t union all (table only (t))
		create view parent as select x.* from only /* no children */ t x, t * where exists (select from only(t)where a > 0)
		create view aliases as select 1 from only(t)_x, t*"y", only(t)é
		alter table t rename to u
		select pg_get_viewdef('aliases') = ' select 1 from u _x, u "y", u é;' => t
		select pg_get_viewdef('whole') = ' SELECT * FROM u t union all (SELECT * FROM u t);' => t
		alter table u add b int
		select replace(pg_get_viewdef('whole'), '(SELECT a FROM u)', 's') = ' SELECT * FROM s t union all (SELECT * FROM s t);' => t
		select replace(pg_get_viewdef('parent'), '(SELECT a FROM u)', 's') = ' select x.* from s x, s t where exists (select from s t where a > 0);' => t
	`)
}

func TestTypeChangeBesideView(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int, b text, c text)
		insert into t values (1, '2', '3')
		create view named as select a, c from t
		alter table t rename c to d
		alter table t alter b type int using b::int
		select * from named => 1|3
		alter table t alter d type int using d::int => 0A000
		create view whole as select to_jsonb(x) from t x
		alter table t alter b type text => 0A000
		create table "Mixed" (a int, b text)
		create view other_case as select to_json(mixed) from "Mixed"
		alter table "Mixed" alter b type int using b::int => 0A000
	`)
}

func TestStoredViewIsNotPopulatedDuringTimeTravel(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int, v int, f date, key (k), valid_time forward (f)) with system versioning
		create materialized view stored with (refresh = manual) as select v from t
		set valid_time = '2020-06-01'
		refresh materialized view stored => 25006
		create materialized view other with (refresh = manual) as select v from t => 25006
		refresh materialized view stored with no data
		reset valid_time
		refresh materialized view stored
	`)
}

// pg_dump creates all materialized views WITH NO DATA, and refreshes them after every other definition.
func TestDefinitionsOverUnpopulatedViews(t *testing.T) {
	for _, query := range []string{"table t", "select k, sum(n) n from t group by k"} { // stored and live
		testengine.RunScript(t, `
			create table t (k int, n bigint)
			insert into t values (1, 5)
			create materialized view m as `+query+` with no data
			create view v as select k, n from m where k > '0'
			create materialized view totals as select sum(n) total from v with no data
			create function f() returns bigint language sql as $$select count(*) from m where k > '0'$$
			create table other (k int)
			create policy p on other using (k in (select k from m))
			select null::m is null => t
			refresh materialized view totals with no data
			table v => 55000
			select f() => 55000
			copy m to stdout => 55000
			insert into other select k from m => 55000
			create materialized view filled as table m => 55000
			refresh materialized view totals => 55000

			-- A view over an unpopulated one is not broken, so neither statement drops it.
			alter table t add extra int
			alter table t drop extra cascade
			refresh materialized view m
			refresh materialized view totals
			select total, f(), (select k from v) from totals => 5|1|1
		`)
	}
}

func TestStatementsCheckTheKindOfRelation(t *testing.T) {
	kinds := []string{"table", "view", "materialized view", "sequence"}
	for i, definition := range []string{"(a int)", "as select 1 a", "as select 1 a", ""} {
		script := "create schema s\ncreate " + kinds[i] + " r " + definition + "\n"
		for _, other := range slices.Delete(slices.Clone(kinds), i, i+1) {
			script += "comment on " + other + " r is 'x' => 42809\ndrop " + other + " r => 42809\n"
			for _, action := range []string{"rename to q", "set schema s", "owner to admin"} {
				if other != "table" {
					script += "alter " + other + " r " + action + " => 42809\n"
				}
			}
		}
		testengine.RunScript(t, script+`
			alter index r set (retention = '1 day') => 42809
			alter table r rename to q
			alter `+kinds[i]+` q set schema s
			comment on `+kinds[i]+` s.q is 'x'
		`)
	}
	testengine.RunScript(t, `
		create sequence r
		alter table r rename last_value to v => 42809
	`)
}

func TestDropOfColumnKeepsSequenceThatIsUsed(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int, id serial, n int generated always as identity)
		create table copied (like t including defaults)
		alter table t drop id => 2BP01
		alter table copied alter id set default nextval('t_n_seq')
		alter table t alter n drop identity => 2BP01
		alter table t drop id
		select to_regclass('t_id_seq') is null => t
	`)
}

func TestCommentOnQualifiedIndex(t *testing.T) {
	testengine.RunScript(t, `
		create schema s
		create table t (a int)
		create table s.t (a int)
		create index i on t (a)
		create index i on s.t (a)
		comment on index s.i is 'x'
		select obj_description('i'::regclass) is null, obj_description('s.i'::regclass) => t|x
	`)
}

func TestMisuseOfMaterializedViews(t *testing.T) {
	testengine.RunScript(t, `
		create materialized view m as select 1 a with no data
		alter table m rename a to a => 42701
		select * from history(m) => 42809
	`)
}

// Without the column b.c, each of these definitions would still be valid, but would mean something else.
func TestDroppedColumnTakesNoOtherMeaning(t *testing.T) {
	for _, definition := range []string{
		"view v as select k from a where exists (select from b where c = 5)",
		"view v as select k from a where exists (select from b where not exists (select where c = 5))",
		"view v as select k from a where exists (select from b join (select 1 d) s using (d) where c = 5)",
		"view v as select k from a where exists (select from (b cross join (select 1) s) j where c = 5)",
		"view v as select k from a natural join b",
		"view v as select count(*) from (select distinct * from b) s",
		"view v as select count(*) from b where row(b.*) is not null",
		"view v as select count(*) from (select distinct (b).* from b) s",
		"view v as select count(*) from (select distinct (r).* from (select b r from b) q) s",
		"view v as select x from b t (x)",
		"view v as select x from (b cross join (select 1) s) j (x)",
		"view v as select 1 as c, count(*) from b group by c",
		"function f(c int) returns bigint language sql as 'select count(*) from b where c = 5'",
		"policy p on a using (exists (select from b where c = 5))",
	} {
		testengine.RunScript(t, `
			create table a (k int, c int)
			create table b (c int, d int)
			create `+definition+`
			alter table b drop c => 2BP01
		`)
	}
}

func TestDroppedColumnOfDiff(t *testing.T) {
	const diff = "diff(t, version 0, version 1)"
	for query, want := range map[string]string{
		"select 1 from (select 1 old_b) o where exists (select from " + diff + " where old_b = 1)": "2BP01",
		"select count(*) from (select distinct * from " + diff + ") s":                             "2BP01",
		"select x from " + diff + " d (k, change, o, n, x)":                                        "2BP01",
		"select n, new_c from " + diff + " d (k, change, o, n)":                                    "ALTER TABLE",
	} {
		testengine.RunScript(t, `
			create table t (a int, k int, b int, c int, key (k)) with system versioning
			create view v as `+query+`
			alter table t drop b => `+want)
	}
}

func TestDropUnusedColumnOfView(t *testing.T) {
	testengine.RunScript(t, `
		create table t as select 1 a, 2 b, 3 c
		create view v as select x, to_json(r) from t r (x) join t using (c)
		alter table t drop b
		select * from v => 1|{"x":1,"c":3}
	`)
}

func TestDropColumnCascadesToPolicyOfOtherTable(t *testing.T) {
	testengine.RunScript(t, `
		create table secrets (n int)
		create table grants (ok boolean, note text, unused int)
		create view granted as select ok from grants
		create policy direct on secrets as restrictive using (exists (select from grants where ok))
		create policy indirect on secrets using (exists (select from granted))
		create user u
		alter table grants owner to u
		alter view granted owner to u
		set role u
		alter table grants drop unused
		alter table grants drop ok cascade => 42501
		reset role
		alter table grants drop ok cascade
		select count(*) from pg_policies => 0
	`)
}

func TestDropColumnKeepsDependentsThatItCannotCheck(t *testing.T) {
	views := "create view v0 as select a from t\n"
	for i := 1; i <= 12; i++ {
		views += fmt.Sprintf("create view v%d as select * from v%d union all select * from v%[2]d\n", i, i-1)
	}
	testengine.RunScript(t, `
		create table t (a int, b int)
		`+views+`
		set memory_limit = '1MB'
		alter table t drop b cascade => 53200
		select count(*) from pg_views where viewname = 'v12' => 1
	`)
}

func TestRefreshNeverRoundsAWidenedColumn(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int, r real, s smallint)
		insert into t values (1, 0.5, 1)
		create materialized view halves with (refresh = manual) as select a / 2 as half from t
		create materialized view reals with (refresh = manual) as select r from t
		create materialized view smalls with (refresh = manual) as select s from t
		alter table t alter a type numeric, alter r type double precision, alter s type bigint
		refresh materialized view halves => 42804
		refresh materialized view reals => 42804
		refresh materialized view smalls
		select half from halves => 0
	`)
}

func TestRefreshStoresAWidenedSumThatFits(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int)
		create materialized view sums with (refresh = manual) as select sum(a) as total from t
		alter table t alter a type bigint
		refresh materialized view sums
		insert into t values (9223372036854775807)
		refresh materialized view sums
		select total from sums => 9223372036854775807
		insert into t values (1)
		refresh materialized view sums => 22003
	`)
}
