package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestRowConstraints(t *testing.T) {
	testengine.RunScript(t, `
		create temp table t (a int not null check (a > 0), b varchar(2), c int default 1 + 1, d int generated always as (a * 2) stored)
		insert into t values (3, 'ab  ') returning * => 3|ab|2|6
		update t set a = 4 returning d => 8
		insert into t values (null) => 23502
		insert into t values (0) => 23514
		insert into t values (1, 'abc') => 22001
		insert into t values (true) => 42804
		update t set d = 1 => 428C9
	`)
}

func TestUniqueKeys(t *testing.T) {
	testengine.RunScript(t, `
		create temp table t (k int primary key, a int, b int, unique (a, b))
		insert into t values (1, 1, null), (2, 1, null), (3, 1, 1) => INSERT 0 3
		insert into t values (1, 9, 9) => 23505
		insert into t values (4, 2, 2), (5, 2, 2) => 23505
		update t set b = 1 where k = 1 => 23505
		update t set k = k + 1 => UPDATE 3
	`)
}
