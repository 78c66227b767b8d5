package typecheck_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestLiteralsAndCasts(t *testing.T) {
	plantest.Cases{Template: "select %s from events", Property: plantest.ColumnTypes}.Run(t, `
		2147483647, 2147483648, -2147483648, 9223372036854775808, 1e3 => integer, bigint, integer, numeric, numeric
		qty::float(24), qty::float(25), qty::decimal(5) => real, double precision, numeric(5,0)
		product::char, product::varchar(2), '{1}'::int8[] => character(1), character varying(2), bigint[]
		interval '1' year, interval '1:2' minute to second => interval, interval
		qty::missing => 42704
		qty::numeric(0) => 22023
		day::int => 42846
		ok::date => 42846
		date '2021-02-29' => 22008
	`)
}
