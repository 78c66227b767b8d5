package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestCreateTable(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int not null default 3, b text)
		create table t (c int) => 42P07
		create table if not exists t (c int)
		create table missing.t (a int) => 3F000
		create table grid (a varchar(2)[][]) => 0A000
		create table grid (a char(2)[][]) => 0A000
		create table grid (a bit(2)[][]) => 0A000
		create table grid (a numeric(4, 1)[][]) => 0A000
		create table grid (a timestamp(0)[][]) => 0A000
		create table grid (a varchar[][], b varbit[][])
		create table bare (like t)
		insert into bare default values => 23502
		create table copied (like t including defaults, c int)
		insert into copied default values returning * => 3||
		create temp table scratch (a int primary key default 3, b int check (b > 0))
		create table kept (like scratch including all)
		insert into kept default values returning * => 3|
		insert into kept default values => 23505
		insert into kept values (null, 1) => 23502
		insert into kept values (4, 0) => 23514
	`)
}

func TestCreateTableAs(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a) as select n, n * 2 b from numbers where n < 2 => SELECT 2
		select a, b from t order by a => 0|0 1|2
		create table empty as select * from t with no data
		select count(*) from empty => 0
		create table u (x, y) as select 1 => 42601
		create table u as select 1 a, 2 a => 42701
		create table u as select 1 / a x from t => 22012
		select * from u => 42P01
	`)
}

func TestForeignKeyDefinitions(t *testing.T) {
	testengine.RunScript(t, `
		create table p (k int primary key, v int)
		create table c (k int references missing) => 42P01
		create table c (k int references p (v)) => 42830
		create table c (a int, b int, foreign key (a, b) references p) => 42830
		create table c (k date references p) => 42804
		create table c (k int references p)
		alter table p drop constraint p_pkey => 2BP01
		drop table p => 2BP01
		drop table p cascade
		insert into c values (1) => INSERT 0 1
	`)
}

func TestConstraintBeforeItsColumns(t *testing.T) {
	testengine.RunScript(t, `
		create table t (primary key (k), foreign key (up) references t, check (k > 0), k int, up int)
		insert into t values (1, 1), (1, 1) => 23505
		insert into t values (1, 2) => 23503
		insert into t values (0, 0) => 23514
	`)
}

func TestForeignKeyOnGeneratedColumn(t *testing.T) {
	testengine.RunScript(t, `
		create table p (k int primary key)
		create table c (a int, k int generated always as (a + 1) stored references p on update cascade) => 42601
		create table c (a int, k int references p on update cascade generated always as (a + 1) stored) => 42601
		create table c (a int, k int generated always as (a + 1) stored, foreign key (k) references p on delete set null) => 42601
		create table c (a int, k int generated always as (a + 1) stored references p on delete cascade on update restrict)
		alter table c add foreign key (k) references p on delete set default => 42601
	`)
}

// A parallel pg_restore adds a foreign key only after everything that it depends on.
func TestForeignKeyDependencies(t *testing.T) {
	testengine.RunScript(t, `
		create table p (a int, k int primary key)
		create table c (k int references p)
		create view deps as select d.* from pg_depend d join pg_constraint k on k.oid = objid and k.tableoid = classid where contype = 'f'
		select refobjid::regclass::text, refobjsubid, deptype from deps order by 1 => c|1|a p|2|n p_pkey|0|n
	`)
}

func TestDropKeyCascade(t *testing.T) {
	testengine.RunScript(t, `
		create table p (k int primary key, u int unique, v int, up int references p)
		create unique index by_v on p (v)
		create table c (k int references p, again int references p, u int references p (u), v int references p (v))
		alter table p drop constraint p_pkey => 2BP01
		alter table p drop constraint p_pkey, drop u cascade => 2BP01
		alter table p drop constraint p_pkey cascade, add primary key (k)
		select conname from pg_constraint where contype = 'f' order by 1 => c_u_fkey c_v_fkey
		alter table p drop u => 2BP01
		alter table p drop u cascade
		insert into c values (1, 1, 1, 1) => 23503
		drop index by_v => 2BP01
		drop index by_v cascade
		insert into c values (1, 1, 1, 1) => INSERT 0 1
	`)
}

func TestDropIndexIsAtomic(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int, b int)
		create unique index by_a on t (a)
		create index by_b on t (b)
		drop index by_a, missing => 42704
		insert into t values (1, 1), (1, 2) => 23505
		drop index by_a, by_b
		insert into t values (1, 1), (1, 2) => INSERT 0 2
	`)
}

func TestFailedDDLKeepsTemporaryObjects(t *testing.T) {
	testengine.RunScript(t, `
		create temp table scratch (a int)
		create index by_a on scratch (a)
		insert into scratch values (1)
		drop index by_a, missing => 42704
		drop index by_a
		alter table scratch add b int, add check (a > 1) => 23514
		select * from scratch => 1
		create temp table halves as select 1 / (a - 1) from scratch => 22012
		select * from halves => 42P01
	`)
}

func TestTransactionalDDL(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int)
		begin
		drop table t
		create table t (b text)
		insert into t values ('x')
		select b from t => x
		rollback
		select count(a) from t => 0
	`)
}

func TestTemporaryTableLifetime(t *testing.T) {
	testengine.RunScript(t, `
		create table t as select 1 a
		begin
		create temp table t on commit drop as select 2 a
		create temp table emptied (a int) on commit delete rows
		insert into emptied values (3)
		select * from t x, public.t y, emptied => 2|1|3
		commit
		select a, (select count(*) from emptied) from t => 1|0
		create temp table public.u (a int) => 42P16
	`)
}

func TestInvalidStoredExpressions(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int generated always as (b) stored) => 42703
		create table t (a int check (a)) => 42804
	`)
}

func TestFractionalDefaultOfInteger(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int, a smallint default 2.5, b int default -1.5, c bigint default 1e3, d bigint default 5000000000)
		insert into t (k) values (1)
		alter table t add e int default 0.5, alter a set default 3.4
		insert into t (k) values (2)
		select * from t order by k => 1|3|-2|1000|5000000000|1 2|3|-2|1000|5000000000|1
		create table u (a smallint default '2.5') => 22P02
	`)
}
