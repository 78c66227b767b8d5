package rewrite

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// elementFunctions return no rows for NULL.
var elementFunctions = []string{"json_array_elements", "json_array_elements_text", "jsonb_array_elements", "jsonb_array_elements_text"}

// skipNullArrays adds t.a IS NOT NULL to FROM t, jsonb_array_elements(t.a). Servers then skip the
// documents that lack the array with a NULL bitmap, instead of sending them to the broker.
func skipNullArrays(q *logical.Query, rules optrule.Config) {
	b, ok := q.Body.(*logical.SelectBody)
	if !ok || b.From == nil || logical.IsVolatile(q) {
		return
	}
	items, _ := logical.Flatten(b.From.Items, b.From.Where, rules)
	tables := logical.RelSet{}
	for _, item := range items {
		switch r, ok := item.(*logical.RelItem); {
		case !ok:
		case isPlainTable(r.Rel):
			tables[r.Rel] = true
		case r.Rel.Call != nil && slices.Contains(elementFunctions, r.Rel.Call.Fn.Name):
			if array, ok := r.Rel.Call.Args[0].(*logical.ColumnVar); ok && tables[array.Rel] {
				b.From.Where = append(slices.Clip(b.From.Where), &plan.IsNull{Arg: array, Negated: true})
			}
		}
	}
}
