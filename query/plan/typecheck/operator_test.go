package typecheck_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestOperatorTypes(t *testing.T) {
	plantest.Cases{Template: "select %s from events", Property: plantest.ColumnTypes}.Run(t, `
		small + small, small + qty, qty * id, id / amount => smallint, integer, bigint, numeric
		1::real + 1::real, 1::real + qty, 1::real * amount => real, double precision, double precision
		day + 1, day - day, ts - ts, day - ts => date, integer, interval, interval
		day + interval '1 day', at - interval '1 day' => timestamp without time zone, timestamp with time zone
		interval '1 day' * qty, ts - '2020-01-01' => interval, interval
		product || qty, code || code, tags || product, data || '{}' => text, text, text[], jsonb
		data -> 0, data ->> 'a', data ? 'a' => jsonb, text, boolean
		qty + '1', qty + null, small << 1 => integer, integer, smallint
		qty + '1.5' => 22P02
		small = '40000' => 22003
		uid = 'x' => 22P02
		'1' + '1' => 42725
		qty = product => 42883
		uid = product => 42883
		ok + 1 => 42883
		day + day => 42883
		qty || qty => 42883
		qty like '1' => 42883
		qty and ok => 42804
		qty is true => 42804
		qty in (1, 2.5, null), qty = any('{1}'), (qty, ok) < (1, true) => boolean, boolean, boolean
		qty in (1, 'x') => 22P02
		qty in (1, product) => 42883
		qty = any(tags) => 42883
		qty = any(id) => 42809
		(qty, ok) = (1, true, 2) => 42601
	`)
}

func TestCommonTypes(t *testing.T) {
	plantest.Cases{Template: "select %s from events", Property: plantest.ColumnTypes}.Run(t, `
		coalesce(small, id), coalesce(qty, 1.5), coalesce(amount, price) => bigint, numeric, double precision
		coalesce(null, null), greatest(day, at) => text, timestamp with time zone
		case when ok then '1' else qty end, nullif(qty, 1) => integer, integer
		array[small, id], array[null], array[]::date[] => bigint[], text[], date[]
		coalesce(qty, product) => 42804
		case when ok then day else 1 end => 42804
		case when qty then 1 end => 42804
		array[qty, ok] => 42804
		array[] => 42P18
		tags[1], tags[1:2] => text, text[]
		qty[1] => 42804
		tags[ok] => 42804
	`)
}
