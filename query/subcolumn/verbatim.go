package subcolumn

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// isVerbatim reports whether p belongs to a json column, which unlike jsonb keeps each document's
// original text. Its sub-columns store neither objects nor the original escapes of strings. An
// expression that needs either is left unchanged and reads the text, so json values are never
// reassembled from sub-columns.
func (p *path) isVerbatim() bool { return p.column.Type == schema.JSON }

// verbatimValue returns the value at a non-empty path of a json column as type t, json or text.
func (r *rewriter) verbatimValue(p *path, t schema.Type) plan.Expr {
	types := r.types(p)
	if t == schema.Text {
		types &^= nullType
	}
	if types&objectType != 0 || t == schema.JSON && types&stringType != 0 {
		return nil
	}
	var out plan.Expr
	for typ := range segment.JSONObject {
		m := r.stored(p, types&(1<<typ))
		if m == nil {
			continue
		}
		var value plan.Expr = r.input(p, m)
		switch {
		case t == schema.JSON:
			value = apply(asJSON, value)
		case m.Type == schema.JSONB:
			value = apply(asText, value)
		case m.Type != schema.Text:
			value = &plan.Cast{Arg: value, Typ: t}
		}
		if out != nil {
			value = plan.OrElse(value, out)
		}
		out = value
	}
	if out == nil {
		return null(t)
	}
	return out
}

// isIndexedVerbatim reports whether e is a json column with sub-columns and a JSON index.
func (r *rewriter) isIndexedVerbatim(e plan.Expr) bool {
	if _, ok := e.(*plan.ColRef); !ok {
		return false
	}
	p := r.pathOf(e)
	return p != nil && p.isVerbatim() && slices.Contains(p.column.Indexes, "json")
}
