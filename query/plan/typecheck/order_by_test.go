package typecheck_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestOrderAndLimit(t *testing.T) {
	plantest.Cases{Property: plantest.ColumnTypes}.Run(t, `
		select id a, name a from users order by a => 42702
		select id a, id a from users order by a => bigint, bigint
		select id a from users order by a + 1 => 42703
		select distinct id from users order by name => 42P10
		select distinct on (id) name from users order by name => 42P10
		select id from users order by born fetch first 2 rows with ties => bigint
	`)
}
