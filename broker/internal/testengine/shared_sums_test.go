package testengine

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// TestSumsOfAColumnPlusConstants checks the optimization that derives sum(x + constant) from one
// shared sum(x). Each query also runs with a FILTER clause, which disables the optimization.
func TestSumsOfAColumnPlusConstants(t *testing.T) {
	fields := []schema.Field{{ID: 1, Name: "id", Type: schema.Int64}, {ID: 2, Name: "small", Type: schema.Int16}}
	v := newVariants(t, fields, schema.IndexingConfig{}, []string{"1", "32767"}, []string{"1", "-32768"},
		[]string{"1", Null}, []string{"2", Null}, []string{"3", "7"})
	f := func(tail string, want ...string) {
		t.Helper()
		for _, filter := range []string{"", " FILTER (WHERE id > 0)"} {
			sql := "SELECT sum(small)" + filter + ", sum(small + 1)" + filter + ", sum(1000000 + small)" + filter +
				", sum(small - 5)" + filter + " FROM indexed " + tail
			got, err := run(v.sessions["postgres"], sql)
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("%s\ngot %q (%v), want %q", sql, got, err, want)
			}
		}
	}
	f("", "6,9,3000006,-9")
	f("WHERE id = 2", ",,,")
	f("WHERE id = 9", ",,,")
	f("GROUP BY id ORDER BY id", "-1,1,1999999,-11", ",,,", "7,8,1000007,2")
	f("GROUP BY id HAVING sum(small + 3) > 5 ORDER BY sum(small + 2) DESC LIMIT 1", "7,8,1000007,2")
}
