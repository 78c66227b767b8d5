package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestAssignmentCasts(t *testing.T) {
	testengine.RunScript(t, `
		create table t (i smallint, n numeric(4,2), c char(3), v varchar(2), d date, s timestamp(0), a varchar(1)[], j jsonb)
		insert into t (i) values (2.5), (-2.5) returning i => 3 -3
		insert into t (i) values (2.5::float8) returning i => 2
		insert into t (i) values (32768) => 22003
		insert into t (i) select n from numbers where n = 7 returning i => 7
		insert into t (n) values (1.005), (1) returning n => 1.01 1.00
		insert into t (n) values (99.995) => 22003
		insert into t (c) values ('a') returning octet_length(c) => 3
		insert into t (c) values ('abcd') => 22001
		insert into t (v) values ('äö'), (12) returning v => äö 12
		insert into t (v) values (123) => 22001
		insert into t (v) values ('abc'::varchar(2)) returning v => ab
		update t set v = v || 'x' => 22001
		insert into t (d) values (timestamp '2020-01-01 23:59') returning d => 2020-01-01
		insert into t (d) values (1) => 42804
		insert into t (s) values ('2020-01-01 00:00:00.6') returning s => 2020-01-01 00:00:01
		insert into t (a) values (array['a', null]) returning a => {a,NULL}
		insert into t (a) values (array['ab']) => 22001
		insert into t (j) values ('{') => 22P02
		insert into t (j) values ('{}'::text) => 42804
	`)
}

func TestLongFractionsAreRounded(t *testing.T) {
	testengine.RunScript(t, `
		create table rates as select (1.0 * 300 / 7000) * (1.0 * 11 / 300) * 100 as percent
		select round(percent, 10), length(percent::text) from rates => 0.1571428571|40
		create table t (n numeric unique, a numeric[])
		insert into t values (1 - 1e-50, array[-1 - 6e-38 - 1e-60, null]) returning n = 1, a[1] + 1 = -1e-37, a[2] is null => t|t|t
		insert into t values (1 + 1e-50) => 23505
		update t set n = n * 2 + 1e-60 returning n = 2 => t
		insert into t values (1e38 + 0.5) => 0A000
		insert into t values (1e-300) => 0A000
	`)
}
