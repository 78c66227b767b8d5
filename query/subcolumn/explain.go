package subcolumn

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// Explain returns the lines of EXPLAIN that list the JSON paths that a leaf reads instead of whole
// documents. A broker does not know the paths of segments, so Explain rewrites the leaf for a
// hypothetical segment in which every path has a sub-column.
func Explain(ctx context.Context, l *plan.Leaf) []string {
	meta := &segment.Metadata{Columns: []segment.ColumnMeta{{ID: segment.FirstSubColumnID, Type: schema.Int64}}}
	lookedUp := map[string]bool{}
	for _, c := range l.Cols {
		if c.ID != 0 && (c.Type == schema.JSON || c.Type == schema.JSONB) && !storesOnlyText(l.Table.Config, c.Name) {
			meta.Columns = append(meta.Columns, segment.ColumnMeta{ID: c.ID, Type: c.Type, JSON: pathRecorder{column: c.Name, isLeaf: lookedUp}})
		}
	}
	unfiltered := *l
	unfiltered.Filter = nil
	planner := Planner{Ctx: ctx, Leaf: l, Exprs: plan.NodeExprs(&unfiltered), FirstInput: len(l.Cols)}
	p, _ := planner.rewrite(nil, meta) // pathRecorder never fails
	if p == nil {
		return nil
	}
	// List the paths that the rewrite looked up, because p.Inputs is incomplete: pathRecorder
	// reports every path as a bigint, so a path that is compared with another type is not an input.
	// The lookups also include ancestors, such as a for a.b. Drop an ancestor unless it is an input
	// itself.
	for _, in := range p.Inputs {
		lookedUp[in.Name] = true
	}
	maps.DeleteFunc(lookedUp, func(_ string, isLeaf bool) bool { return !isLeaf })
	if len(lookedUp) == 0 {
		return nil
	}
	lines := []string{"JSON Sub-columns: " + strings.Join(slices.Sorted(maps.Keys(lookedUp)), ", ")}
	if len(p.whole) > 0 {
		lines = append(lines, "Whole Documents: "+strings.Join(p.whole, ", "))
	}
	return lines
}

// storesOnlyText reports whether a config disables the sub-columns of a column in sealed segments.
func storesOnlyText(cfg *schema.TableConfig, name string) bool {
	if cfg == nil {
		return false
	}
	codec := strings.ToUpper(cfg.Indexing.Compression[name])
	return codec == "PASS_THROUGH" || codec == "NONE" || slices.Contains(cfg.Indexing.Dictionary, name)
}

// pathRecorder reports a bigint sub-column for every path, and records the lookups.
type pathRecorder struct {
	segment.JSONPaths // nil; supplies the methods that read values, which planning never calls
	column            string
	// isLeaf has an entry for each looked-up path and its ancestors. The value is false if a
	// descendant of the path was looked up.
	isLeaf map[string]bool
}

// Lookup implements segment.JSONPaths.
func (r pathRecorder) Lookup(_ context.Context, keys []string) (segment.JSONPath, bool, error) {
	name := r.column
	for _, key := range keys {
		r.isLeaf[name] = false
		name += "." + key
	}
	if _, seen := r.isLeaf[name]; !seen {
		r.isLeaf[name] = len(keys) > 0
	}
	p := segment.JSONPath{Keys: keys}
	p.Counts[segment.JSONInt], p.Columns[segment.JSONInt] = 1, segment.FirstSubColumnID
	return p, true, nil
}

// Inputs implements segment.JSONPaths.
func (pathRecorder) Inputs([]string) []uint32 { return nil }
