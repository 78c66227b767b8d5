package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestReplanAfterDDL(t *testing.T) {
	testengine.RunScript(t, `
		create view v as select 1 as x
		prepare p as select * from v
		create or replace view v as select 2 as x
		execute p => 2
		create or replace view v as select 2 as x, 3 as y
		execute p => 0A000
	`)
}

// The decorrelated plan divides by zero for the key 0, which only the last query needs.
func TestDecorrelationDefersErrors(t *testing.T) {
	testengine.RunScript(t, `
		explain analyze select (select sum(10 / b.n) from numbers b where b.n = a.n) from numbers a where a.n % 10000 = 5
		select (select sum(10 / b.n) from numbers b where b.n = a.n) from numbers a where a.n % 10000 = 5 => 2
		select (select sum(10 / b.n) from numbers b where b.n = a.n) from numbers a where a.n % 10000 = 0 => 22012
	`)
}
