package testengine

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// The order of char(n) ignores the padding, so it differs from the order of the stored bytes, and of dictionaries,
// if a value has a character below the space.
func TestCharSortsAsItCompares(t *testing.T) {
	fields := []schema.Field{
		{ID: 1, Name: "id", Type: schema.Int64}, {ID: 2, Name: "place", Type: schema.Int32},
		{ID: 3, Name: "c", Type: schema.Type{ID: schema.TypeChar, Length: 3}},
	}
	ascending := []string{"a  ", "a\t ", "a \n", "b  ", "b\t "}
	var rows [][]string
	for i := range 20_000 {
		place := (i + 1) % 5
		if i < 10_000 && place%4 == 0 { // a top-N has a threshold when it reaches the extremes
			place = 1 + place/2
		}
		rows = append(rows, []string{fmt.Sprint(i), fmt.Sprint(place), ascending[place]})
	}
	v := newVariants(t, fields, schema.IndexingConfig{}, rows...)
	for _, table := range variantNames {
		f := func(query, want string) {
			t.Helper()
			v.expect(t, "postgres", fmt.Sprintf(query, table), want)
		}
		f("SELECT DISTINCT place FROM %s WHERE c < E'a\\t'", "[0]")
		f("SELECT place FROM %s ORDER BY c LIMIT 2", "[0,0]")
		f("SELECT place FROM %s ORDER BY c DESC LIMIT 2", "[4,4]")
		f("SELECT place FROM %s ORDER BY c OFFSET 19999", "[4]")
		f("SELECT min(place) FROM %s GROUP BY c ORDER BY c", "[0,1,2,3,4]")
		f("SELECT min(place) FROM %s GROUP BY c ORDER BY c LIMIT 1", "[0]")
		f("SELECT min(place) FROM %s GROUP BY c ORDER BY ARRAY[c]", "[0,1,2,3,4]")
		f("SELECT min(c), max(c) FROM %s", "[a  ,b\t ]")
		f("SELECT min(c), max(c) FROM %s WHERE id > 0", "[a  ,b\t ]")
		f("SELECT min(c), max(c) FROM %s GROUP BY mod(id, 2)", "[a  ,b\t ,a  ,b\t ]")
		f("SELECT percentile_disc(0) WITHIN GROUP (ORDER BY c) FROM %s", "[a  ]")
		f("SELECT (array_agg(place ORDER BY c))[1] FROM %s", "[0]")
		f("SELECT count(*) FROM (SELECT place, dense_rank() OVER (ORDER BY c) r FROM %s) s WHERE r <> place + 1", "[0]")
		f("SELECT DISTINCT place FROM %s WHERE least(c, 'a'::char(3)) = c", "[0]")
	}
}
