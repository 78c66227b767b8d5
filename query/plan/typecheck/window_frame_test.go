package typecheck_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestWindowFrames(t *testing.T) {
	plantest.Cases{Template: "select %s from events", Property: plantest.ColumnTypes}.Run(t, `
		count(*) over (order by ts range '1 day' preceding) => bigint
		count(*) over (order by id, qty range 1 preceding) => 42P20
		count(*) over (groups 1 preceding) => 42P20
		count(*) over (order by product range 1 preceding) => 0A000
		count(*) over (rows qty preceding) => 42P10
	`)
}
