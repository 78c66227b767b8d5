package typecheck_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestFunctionOverloads(t *testing.T) {
	plantest.Cases{Template: "select %s from events", Property: plantest.ColumnTypes}.Run(t, `
		abs(small), round(qty), round(qty, 1), sqrt(amount) => smallint, double precision, numeric, numeric
		length(code), extract(year from day), date_part('year', day) => integer, numeric, double precision
		date_trunc('day', day) => timestamp with time zone
		array_append(tags, 'x'), unnest(tags) => text[], text
		lower(qty) => 42883
		lower() => 42883
		missing(1) => 42883
	`)
}

func TestInferredParameterTypes(t *testing.T) {
	params := func(q *compiler.Query, _ plan.Node) (types []string) {
		for _, typ := range q.ParamTypes {
			types = append(types, typ.String())
		}
		return types
	}
	plantest.Cases{Property: params}.Run(t, `
		select $1, $2::date => text, date
		select small + $1, coalesce($2, day) from events => smallint, date
		select 1 from events where $1 and uid in ($2, $3) => boolean, uuid, uuid
		select 1 from events where qty = any($1) and $2 = any(tags) => integer[], text
		select 1 from events where amount between $1 and $2 => numeric, numeric
		select 1 from events where (day, id) > ($2, $1) offset $3 => bigint, date, bigint
		select sum(qty) over (rows $1 preceding) from events => bigint
		select 1 from events where qty = $1 and uid = $1 => 42883
		select $2::int => 42P18
		select $0 => 42P02
	`)
}
