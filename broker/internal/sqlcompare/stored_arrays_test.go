package sqlcompare

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// TestStoredArrays compares an array column, of which scans may read only lengths or some rows, with the
// same arrays stored as text.
func TestStoredArrays(t *testing.T) {
	const rows = 7000
	e, _ := openLarge(t, 120, false)
	r, parts := rand.New(rand.NewPCG(1, 2)), make([][][]string, 2)
	for id := range rows {
		elements := make([]string, r.IntN(4)+100*(r.IntN(200)/199))
		for i := range elements {
			elements[i] = []string{"x", "yy", "NULL"}[r.IntN(3)]
		}
		array := "{" + strings.Join(elements, ",") + "}"
		if r.IntN(9) == 0 {
			array = testengine.Null
		}
		parts[id/6000] = append(parts[id/6000], []string{fmt.Sprint(id), array, array})
	}
	e.c.PutParts(t, "lists", schema.TableConfig{}, []schema.Field{
		{ID: 1, Name: "n", Type: schema.Int32}, {ID: 2, Name: "a", Type: schema.Text.AsList()}, {ID: 3, Name: "s", Type: schema.Text}}, parts...)
	for _, from := range []string{"", "WHERE n % 3 = 0", "WHERE n % 997 = 0", "WHERE cardinality(@) > 1", "JOIN t ON n % 50 = id % 40"} {
		sql := "SELECT n, array_length(@, 1), cardinality(@) + n, array_length(@, 2), (@)[cardinality(@)], @ FROM lists " + from + " ORDER BY 1"
		e.wantSameRows(t, strings.ReplaceAll(sql, "@", "a"), strings.ReplaceAll(sql, "@", "s::text[]"))
	}
}
