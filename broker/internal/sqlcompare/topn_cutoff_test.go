package sqlcompare

import (
	"slices"
	"testing"
)

func TestTopNMatchesFullSort(t *testing.T) {
	e := openLocal(t)
	for _, keys := range []string{"a, b, g", "a DESC, b DESC, g DESC", "a NULLS FIRST, c, g", "a DESC NULLS LAST, b, c DESC", "g DESC", "c DESC, b"} {
		sql := "SELECT g, nullif(g % 3, 1) AS a, 'k' || g * 7919 % 1009 AS b, nullif(g % 9001, 0) * 0.5 AS c " +
			"FROM generate_series(1::bigint, 40000) g ORDER BY " + keys
		got, all := e.query(sql+" LIMIT 20"), e.query(sql)
		if all.Error != "" || !slices.EqualFunc(got.Rows, all.Rows[:20], slices.Equal) {
			t.Errorf("ORDER BY %s: got %v %s", keys, got.Rows, got.Text)
		}
	}
}

func TestTopNWithHugeLimit(t *testing.T) {
	e := openLocal(t)
	const sql = "SELECT g FROM generate_series(1, 40000) g ORDER BY -g"
	for _, limit := range []string{"9223372036854775807", "5000000000000000000"} {
		e.wantSameRows(t, sql+" LIMIT "+limit, sql)
	}
}
