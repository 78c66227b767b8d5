package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

// Slices and the output formats rely on every array being rectangular.
func TestArraysAreRectangular(t *testing.T) {
	testengine.RunScript(t, `
		select array(select array[n, n] from generate_series(1, 2) n)::text => {{1,1},{2,2}}
		select array(select array[n] from generate_series(1, 0) n)::text => {}
		select array(select array_fill(1, array[n]) from generate_series(1, 2) n) => 2202E
		select (array(select null::int[] from generate_series(1, 2)))[1:1][2:] => 2202E
		select array['{{1}}'::int[][], '{{1,2}}'::int[][]] => 2202E
		select array(select '{{{{{{1}}}}}}'::int[]) => 54000
		select array['{{{{{{1}}}}}}'::int[]] => 54000
		select array_fill('{{{{{{1}}}}}}'::int[], array[1]) => 54000
		select array['{}'::int[], '{}'] => {}
		select ('{3}'::int[] || '{{1},{2}}'::int[][])::text => {{3},{1},{2}}
		select '{{1},{2}}'::int[][] || '{{{1.5}},{{2}}}'::numeric[][][] => 2202E
		select array_prepend(null, '{{1},{2}}'::int[][]) => 2202E
	`)
}

func TestUpsertOfMultidimensionalArrays(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int primary key, c int, a int[][]) with (mode = upsert, compare_by = c)
		insert into t values (1, 1, '{}'), (2, 1, '{{7}}')
		insert into t values (1, 2, '{{1},{NULL}}'), (2, 0, '{{8}}')
		select k, a::text from t order by k => 1|{{1},{NULL}} 2|{{7}}
		create table p (k int primary key, a int[][], b int[][]) with (mode = partial_upsert)
		insert into p values (1, '{{1}}', '{{2}}')
		insert into p values (1, null, '{{3,4}}')
		select a::text, b::text from p => {{1}}|{{3,4}}
	`)
}
