// Package subcolumn rewrites JSON expressions so that they read sub-columns instead of whole
// documents. A sub-column holds the values of one JSON type at one path of a JSON column in one
// segment (see segment.JSONPaths). Values without a sub-column are stored in the remainder column.
// A path that no single sub-column covers is assembled: its jsonb value is rebuilt at read time.
//
// The executor rewrites a leaf (the part of a plan that runs on segments) once per segment, because
// the same path can be a bigint column in one segment, have mixed types in the next and be absent
// from a third. A rewritten expression has the same values and raises the same errors as the
// original. Expressions that no rule matches stay unchanged.
//
// The same rewrite makes expressions read the computed dimensions of a segment's star-trees.
package subcolumn

import (
	"slices"
	"strings"
	"sync"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// maxAssembled limits how many JSON paths are reassembled individually in one segment. Each such
// path scans the remainder column, which holds the values that have no sub-column. Beyond this
// number it is cheaper to reassemble whole documents once.
const maxAssembled = 32

// maxLookups limits the path lookups per segment. Any further path is treated as having no
// sub-column, so its value is reassembled at read time.
const maxLookups = 1024

// Input is an extra column that supplies the values at one JSON path to the rewritten expressions.
// It is a stored sub-column or, if ID is 0, a virtual column that segment.JSONPaths.Open
// reassembles from stored columns at read time.
//
// A reassembled column has no NULL bitmap. Expressions therefore use it only as a function
// argument, which makes the executor read its values.
type Input struct {
	plan.LeafCol
	// Parent is the index in Leaf.Cols of the jsonb column, or of a computed dimension's column.
	Parent int
	Keys   []string
	// Reads lists the IDs of the stored columns that are needed to reassemble the path's JSON
	// value. It is set only if ID is 0.
	Reads []uint32
}

// Plan holds the expressions of a table scan (plan.Leaf), rewritten to read the JSON sub-columns of
// one segment instead of whole documents. It is read-only.
type Plan struct {
	// Leaf is a partial copy of the scan for segment pruning. Only Table, Cols and the rewritten
	// Filter are set. Cols has the original columns, followed by one for each of Inputs.
	Leaf *plan.Leaf
	// Meta is the segment's metadata, extended if necessary to list every sub-column in Inputs.
	Meta   *segment.Metadata
	Exprs  []plan.Expr
	Inputs []Input
	// Unread lists the jsonb columns that no rewritten expression references.
	Unread []int
	// whole names the JSON columns that have sub-columns but must still be read as whole documents.
	whole []string
	// withPaths lists the original expressions for which ReadsPaths is true.
	withPaths []plan.Expr
}

// ReadsPaths reports whether e, the leaf's filter or one of Planner.Exprs, reads a JSON path other than through a
// computed dimension. That includes a path that the segment lacks, for which the rewritten form reads nothing. p may be nil.
func (p *Plan) ReadsPaths(e plan.Expr) bool { return p != nil && slices.Contains(p.withPaths, e) }

// Planner rewrites the expressions of one table scan (plan.Leaf) to read JSON sub-columns,
// producing one Plan per segment. It is safe for concurrent use.
type Planner struct {
	Ctx  *fn.Context
	Leaf *plan.Leaf
	// Exprs lists every expression of the leaf that is evaluated, except for the filter.
	Exprs []plan.Expr
	// FirstInput is the column index by which rewritten expressions refer to Plan.Inputs[0]. It
	// must be at least len(Leaf.Cols), so that it does not collide with the scan's own columns.
	FirstInput int
	// UTC is true if the session's time zone is UTC.
	UTC bool
	// Computed maps expressions on one column to the names of the hidden columns in which a segment may
	// store their values; see segment.ComputedColumnID.
	Computed map[plan.Expr]string

	parsed sync.Map // parsed constant arguments, by *plan.Call
}

// Plan returns the plan for a segment, or nil if the segment is read without sub-columns.
func (p *Planner) Plan(seg segment.Segment) (*Plan, error) {
	return p.rewrite(seg, seg.Metadata())
}

// rewrite builds the Plan for the segment that meta describes, or returns nil if the scan should
// not use sub-columns. seg is needed only to open sub-columns that meta does not list.
func (p *Planner) rewrite(seg segment.Segment, meta *segment.Metadata) (*Plan, error) {
	r := rewriter{Planner: p, seg: seg, meta: meta}
	if len(p.Computed) == 0 && !slices.ContainsFunc(p.Leaf.Cols, func(c plan.LeafCol) bool { return r.pathsOf(&c) != nil }) {
		return nil, nil
	}
	var withPaths []plan.Expr
	rewrite := func(e plan.Expr, paths func(plan.Expr) plan.Expr) plan.Expr {
		computed := r.computed(e)
		out := paths(computed)
		if out != computed {
			withPaths = append(withPaths, e)
		}
		return out
	}
	value := func(e plan.Expr) plan.Expr { return r.userExpr(e, r.expr) }
	filter := rewrite(p.Leaf.Filter, r.condition)
	exprs, changed := plan.RewriteList(p.Exprs, func(e plan.Expr) plan.Expr { return rewrite(e, value) })
	if r.err != nil || !changed && filter == p.Leaf.Filter || r.abandoned() {
		return nil, r.err
	}
	out := &Plan{Leaf: &plan.Leaf{Table: p.Leaf.Table, Cols: make([]plan.LeafCol, p.FirstInput), Filter: filter}, Meta: r.meta, Exprs: exprs, Inputs: r.inputs}
	out.withPaths = withPaths
	copy(out.Leaf.Cols, p.Leaf.Cols)
	for _, in := range r.inputs {
		out.Leaf.Cols = append(out.Leaf.Cols, in.LeafCol)
	}
	for i := range p.Leaf.Cols {
		switch c := &p.Leaf.Cols[i]; {
		case r.pathsOf(c) == nil:
		case out.references(i):
			out.whole = append(out.whole, c.Name)
		default:
			out.Unread, out.Leaf.Cols[i].ID = append(out.Unread, i), 0
		}
	}
	return out, nil
}

func (p *Plan) references(col int) bool {
	reads := func(e plan.Expr) bool {
		return plan.Contains(e, func(x plan.Expr) bool {
			ref, ok := x.(*plan.ColRef)
			return ok && ref.Index == col
		})
	}
	return reads(p.Leaf.Filter) || slices.ContainsFunc(p.Exprs, reads)
}

// WithInputs returns cols followed by the column indexes of all Inputs that belong to a JSON column
// in cols.
func (p *Plan) WithInputs(cols []int) []int {
	out := slices.Clone(cols)
	for i, in := range p.Inputs {
		if slices.Contains(cols, in.Parent) {
			out = append(out, len(p.Leaf.Cols)-len(p.Inputs)+i)
		}
	}
	return out
}

// String lists the inputs for EXPLAIN ANALYZE.
func (p *Plan) String() string {
	var parts []string
	for _, in := range p.Inputs {
		if in.ID == 0 {
			parts = append(parts, in.Name+" assembled")
		} else {
			parts = append(parts, in.Name+" "+in.Type.String())
		}
	}
	for _, name := range p.whole {
		parts = append(parts, "all of "+name)
	}
	if len(parts) == 0 {
		return "no sub-columns needed"
	}
	return "sub-columns (" + strings.Join(parts, ", ") + ")"
}

// parseOnce caches the result of parse by call, so that a constant argument such as a jsonpath is
// parsed once per scan instead of once per segment.
func parseOnce[T any](p *Planner, call *plan.Call, parse func() T) T {
	v, ok := p.parsed.Load(call)
	if !ok {
		v, _ = p.parsed.LoadOrStore(call, parse())
	}
	return v.(T)
}

// rewriter rewrites expressions for one segment. Its rules return nil if they do not apply.
type rewriter struct {
	*Planner
	seg       segment.Segment
	meta      *segment.Metadata
	inputs    []Input
	assembled int
	lookups   int
	err       error // first error from reading the segment
	// ignoreContents makes the rewriter ignore which JSON paths and types the segment contains. userExpr sets it under
	// a row policy, where a rewrite that depends on them could reveal the contents of hidden rows.
	ignoreContents bool
}

// abandoned reports whether the segment will be read without sub-columns, whatever the remaining rules return.
func (r *rewriter) abandoned() bool { return r.assembled > maxAssembled }

// pathsOf returns the paths of a leaf column, or nil if the column has no sub-columns.
func (r *rewriter) pathsOf(c *plan.LeafCol) segment.JSONPaths {
	if c.ID == 0 || c.Type != schema.JSON && c.Type != schema.JSONB {
		return nil
	}
	if m := r.meta.Column(c.ID); m != nil && m.Type == c.Type {
		return m.JSON
	}
	return nil
}

// input adds sub-column m of p to the plan's inputs, unless it is already there, and returns a
// reference to it. If m is nil, the input is the jsonb value at p, reassembled at read time.
func (r *rewriter) input(p *path, m *segment.ColumnMeta) *plan.ColRef {
	if m == nil && r.abandoned() {
		return &plan.ColRef{Index: r.FirstInput, Typ: schema.JSONB} // never evaluated
	}
	in := Input{Parent: p.doc.Index, Keys: p.keys}
	in.Name = r.Leaf.Cols[in.Parent].Name + "." + strings.Join(p.keys, ".")
	in.Protected = r.Leaf.Cols[in.Parent].Protected
	if m == nil {
		in.Type, in.Reads = schema.JSONB, p.column.JSON.Inputs(p.keys)
	} else {
		in.ID, in.Type = m.ID, m.Type
	}
	i := slices.IndexFunc(r.inputs, func(x Input) bool { return x.ID == in.ID && x.Parent == in.Parent && slices.Equal(x.Keys, in.Keys) })
	if i < 0 {
		i, r.inputs = len(r.inputs), append(r.inputs, in)
		if m == nil {
			r.assembled++
		}
	}
	return &plan.ColRef{Index: r.FirstInput + i, Name: in.Name, Typ: in.Type}
}

// computed replaces the parts of e whose values the segment stores as computed dimensions.
func (r *rewriter) computed(e plan.Expr) plan.Expr {
	if len(r.Computed) == 0 {
		return e
	}
	return plan.Rewrite(e, func(x plan.Expr) plan.Expr {
		m := r.computedColumn(r.Computed[x])
		if m == nil {
			return x
		}
		i := slices.IndexFunc(r.inputs, func(in Input) bool { return in.ID == m.ID })
		if i < 0 {
			in := Input{LeafCol: plan.LeafCol{ID: m.ID, Name: m.Name, Type: x.Type()}}
			plan.Walk(x, func(operand plan.Expr) bool {
				if ref, ok := operand.(*plan.ColRef); ok {
					in.Parent, in.Protected = ref.Index, r.Leaf.Cols[ref.Index].Protected
				}
				return true
			})
			i, r.inputs = len(r.inputs), append(r.inputs, in)
		}
		return &plan.ColRef{Index: r.FirstInput + i, Name: m.Name, Typ: x.Type()}
	})
}

// computedColumn returns the segment's computed dimension with a name, or nil.
func (r *rewriter) computedColumn(name string) *segment.ColumnMeta {
	for n := 0; name != ""; n++ {
		if m := r.meta.Column(segment.ComputedColumnID(n)); m == nil || m.Name == name {
			return m
		}
	}
	return nil
}

// expr rewrites an expression.
func (r *rewriter) expr(e plan.Expr) plan.Expr {
	var out plan.Expr
	switch e := e.(type) {
	case *plan.Call:
		out = r.call(e)
	case *plan.Cast:
		out = r.cast(e)
	case *plan.IsNull:
		out = r.nullTest(e)
	}
	if out != nil {
		return out
	}
	return r.simplifyComparison(plan.RewriteChildren(e, r.expr))
}

func (r *rewriter) call(e *plan.Call) plan.Expr {
	switch p, rest := r.extractedPrefix(e); {
	case p == nil, p.isVerbatim() && len(rest) > 0:
	case p.isVerbatim():
		return r.verbatimValue(p, e.Typ)
	case e.Typ == schema.JSONB:
		return r.valueAt(p, rest)
	case len(rest) == 0:
		return r.text(p)
	default:
		return apply(asText, r.valueAt(p, rest))
	}
	if p, result := r.documentCall(e); result != nil {
		if p.always {
			return result
		}
		return &plan.Case{Whens: []plan.When{{Cond: r.exists(p), Then: result}}, Typ: e.Typ}
	}
	if out := r.numberComparison(e); out != nil {
		return out
	}
	if out := r.timeComparison(e); out != nil {
		return out
	}
	return r.pinotExtraction(e)
}

// condition rewrites an expression for which NULL and FALSE are equivalent. e may be nil.
func (r *rewriter) condition(e plan.Expr) plan.Expr {
	if e == nil || r.prefersJSONIndex(e) {
		return e
	}
	switch x := e.(type) {
	case *plan.And, *plan.Or, *plan.Case:
		// Rewrite only the children, which keeps the order of evaluation.
		return plan.RewriteChildren(e, r.condition)
	case *plan.Call:
		if plan.IsGuard(x) {
			return plan.RewriteChildren(e, func(c plan.Expr) plan.Expr { return r.userExpr(c, r.condition) })
		}
		if p, result := r.documentCall(x); result != nil {
			if p.always || falseIfMissing[x.Fn.Name] {
				return r.withPrefilter(result)
			}
			return &plan.Case{Whens: []plan.When{{Cond: r.exists(p), Then: result}}, Else: plan.BoolConst(false), Typ: schema.Bool}
		}
		if result := r.mixedEquals(x); result != nil {
			return result
		}
	}
	return r.withPrefilter(r.expr(e))
}
