package stmt_test

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestIndexNamesBeyondNine(t *testing.T) {
	testengine.RunScript(t, "create table t (a int)\n"+strings.Repeat("create index on t (a)\n", 12)+
		"select indexname from pg_indexes where indexname like 't_a_idx__' order by 1 => t_a_idx10 t_a_idx11")
}

// Indexes share the namespace of a schema with tables, views and sequences.
func TestIndexAndRelationNamesConflict(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int primary key, b int, constraint positive check (b > 0))
		create view v as select 1
		create sequence s
		create index i on t (b)
		create index t on t (b) => 42P07
		create unique index v on t (b) => 42P07
		create index s on t (b) => 42P07
		create index t_pkey on t (b) => 42P07
		create index if not exists v on t (b)
		create table i (a int) => 42P07
		create table t_pkey as select 1 => 42P07
		create view i as select 1 => 42P07
		create sequence i => 42P07
		create table u (a int constraint u primary key) => 42P07
		create table u (a int, constraint v primary key (a)) with system versioning => 42P07
		alter table t add constraint v unique (b) => 42P07
		alter table t rename to i => 42P07
		alter index i rename to v => 42P07
		alter index t_pkey rename to v => 42P07
		alter table t rename constraint t_pkey to v => 42P07
		alter table t rename constraint positive to v
		create temporary table scratch (a int)
		create index scratch on t (b)

		-- Generated names avoid the conflict.
		create table w_pkey (a int)
		create table w_b_idx (a int)
		create index w_a_seq on t (a)
		create table w (a serial primary key, b int)
		create index on w (b)
		select indexname from pg_indexes where tablename = 'w' order by 1 => w_b_idx1 w_pkey1
		select pg_get_serial_sequence('w', 'a') => public.w_a_seq1

		-- The indexes of a table move to another schema with it.
		create schema other
		create table other.i (a int)
		alter table t set schema other => 42P07
		alter table other.i rename to t_pkey
		alter table t set schema other => 42P07
		drop table other.t_pkey
		alter table t set schema other
		create table other.i (a int) => 42P07
		create table i (a int)
		drop index other.i
	`)
}

func TestTypeChangeKeepsIndexExpressionsValid(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int, b int, c int)
		create index on t ((a + 1))
		create index on t (c) where b > 1
		alter table t rename a to x
		alter table t alter x type text => 42883
		alter table t alter b type text => 42883
		alter table t alter x type bigint, alter c type text
		alter table t alter b type text, drop c
	`)
}

func TestIndexOfKey(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int primary key)
		comment on index t_pkey is 'the key' => COMMENT
		drop index t_pkey => 2BP01
		drop index if exists t_pkey => 2BP01
	`)
}

func TestDropColumnDropsUniqueExpressionIndex(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int, e text)
		create unique index u on t (lower(e))
		alter table t drop e
		alter table t add e text
		create unique index if not exists u on t (lower(e))
		insert into t values (1, 'a'), (2, 'A') => 23505
	`)
}
