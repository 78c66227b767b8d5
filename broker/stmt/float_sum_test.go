package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestFloatSumSetting(t *testing.T) {
	testengine.RunScript(t, `
		create table f (x float8)
		insert into f values (1e30), (1), (-1e30)
		prepare total as select sum(x) from (values (1e30::float8), (1), (-1e30)) v(x)
		execute total => 0
		select sum(x) from (values (1e30::float8), (1), (-1e30)) v(x) => 0
		set float_sum = exact
		execute total => 1
		select sum(x) from (values (1e30::float8), (1), (-1e30)) v(x) => 1
		select sum(x), avg(x) * 3 from f => 1|1
		select distinct sum(x) over () from f => 1
		select stddev(x) from f => 0A000
	`)
}
