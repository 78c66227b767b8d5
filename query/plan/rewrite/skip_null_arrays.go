package rewrite

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// elementFunctions are the functions that expand a JSON array into rows. They return no rows for a
// NULL argument.
var elementFunctions = []string{"json_array_elements", "json_array_elements_text", "jsonb_array_elements", "jsonb_array_elements_text"}

// skipNullArrays adds the predicate t.a IS NOT NULL to a query of the form FROM t,
// jsonb_array_elements(t.a). Servers can then use the NULL bitmap to skip documents that lack the
// array, instead of sending them to the broker.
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
