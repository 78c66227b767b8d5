package sqlcompare

import (
	"strings"
	"testing"
)

func TestNumericsOfBuildSide(t *testing.T) {
	e, _ := openLarge(t, 6000, true)
	for _, cond := range []string{"v > @ * 1.5", "v > coalesce(@, 7) * 2", "CASE WHEN l <> '' THEN v > 1e6 / @ END"} {
		for _, join := range []string{"JOIN", "LEFT JOIN"} {
			sql := "SELECT count(*), sum(v) FROM t " + join + " (SELECT l, avg(v * length(l)) AS mean FROM t GROUP BY 1) m USING (l) WHERE " + cond
			e.wantSameRows(t, strings.ReplaceAll(sql, "@", "mean"), strings.ReplaceAll(sql, "@", "(mean + 0 * id)"))
		}
	}
}
