package sqlcompare

import (
	"strings"
	"testing"
)

func TestNumericBucketKeys(t *testing.T) {
	e, _ := openLarge(t, 6000, true)
	for _, key := range []string{
		"floor(v / 8.0@)", "ceil(v / -0.3@)", "round(id / 2.0@)", "trunc(v / 1e9@)", "floor(v / 1e-14@)", "floor(v / 'NaN'::numeric@)",
		"floor(extract(epoch FROM ts) / 900@)",
	} {
		sql := "SELECT " + key + ", l, count(*) FROM t GROUP BY 1, 2 ORDER BY 1, 2"
		e.wantSameRows(t, strings.ReplaceAll(sql, "@", ""), strings.ReplaceAll(sql, "@", " + 0 * id"))
	}
}
