package subcolumn

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// Paths returns the JSON paths that a leaf would read from sub-columns. It can list a path twice.
func Paths(ctx *fn.Context, l *plan.Leaf) (paths []segment.QueriedPath) {
	planHypothetical(ctx, l, func(c *plan.LeafCol, keys []string) {
		if len(keys) > 0 {
			paths = append(paths, segment.QueriedPath{Column: c.ID, Keys: keys})
		}
	})
	return paths
}

// planHypothetical rewrites a leaf for a segment in which every path has a sub-column. It calls
// lookUp for the paths that the rewrite asks about.
func planHypothetical(ctx *fn.Context, l *plan.Leaf, lookUp func(c *plan.LeafCol, keys []string)) *Plan {
	var columns []segment.ColumnMeta
	for i := range l.Cols {
		if c := &l.Cols[i]; c.ID != 0 && (c.Type == schema.JSON || c.Type == schema.JSONB) && !storesOnlyText(l.Table.Config, c.Name) {
			columns = append(columns, segment.ColumnMeta{ID: c.ID, Type: c.Type, JSON: pathRecorder{column: c, lookUp: lookUp}})
		}
	}
	if columns == nil {
		return nil
	}
	meta := &segment.Metadata{Columns: slices.Insert(columns, 0, segment.ColumnMeta{ID: segment.FirstSubColumnID, Type: schema.Int64})}
	unfiltered := *l
	unfiltered.Filter = nil
	planner := Planner{Ctx: ctx, Leaf: l, Exprs: plan.NodeExprs(&unfiltered), FirstInput: len(l.Cols)}
	p, _ := planner.rewrite(nil, meta) // pathRecorder never fails
	return p
}

// Explain returns the lines of EXPLAIN that list the JSON paths that a leaf reads instead of whole
// documents. A broker does not know the paths of segments, so Explain assumes that every path has a
// sub-column.
func Explain(ctx *fn.Context, l *plan.Leaf) []string {
	// lookedUp has an entry for each looked-up path and its ancestors. The value is false if a
	// descendant of the path was looked up.
	lookedUp := map[string]bool{}
	p := planHypothetical(ctx, l, func(c *plan.LeafCol, keys []string) {
		name := c.Name
		for _, key := range keys {
			lookedUp[name] = false
			name += "." + key
		}
		if _, seen := lookedUp[name]; !seen {
			lookedUp[name] = len(keys) > 0
		}
	})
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
	column            *plan.LeafCol
	lookUp            func(c *plan.LeafCol, keys []string)
}

// Lookup implements segment.JSONPaths.
func (r pathRecorder) Lookup(_ context.Context, keys []string) (segment.JSONPath, bool, error) {
	r.lookUp(r.column, keys)
	p := segment.JSONPath{Keys: keys}
	p.Counts[segment.JSONInt], p.Columns[segment.JSONInt] = 1, segment.FirstSubColumnID
	return p, true, nil
}

// Inputs implements segment.JSONPaths.
func (pathRecorder) Inputs([]string) []uint32 { return nil }
