package sqlbind

import (
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
)

// nullableSide is the input of the innermost outer join that can NULL-extend a scope item. The join sets only
// columns to NULL. A whole-row reference or a constant system column therefore tests a hidden column that is NULL without a match.
type nullableSide struct {
	input *logical.FromItem
	// marker has one row, and is cross-joined with the input if the item has no such column. It is nil until an expression needs it.
	marker *logical.Relation
}

// nullExtend marks the items whose rows the join can make NULL.
func nullExtend(join *logical.JoinItem, left, right []*scopeItem) {
	if join.Kind == plan.JoinLeft || join.Kind == plan.JoinFull {
		markNullable(&join.Right, right)
	}
	if join.Kind == plan.JoinRight || join.Kind == plan.JoinFull {
		markNullable(&join.Left, left)
	}
}

func markNullable(input *logical.FromItem, items []*scopeItem) {
	for _, it := range items {
		if it.nullableSide == nil {
			it.nullableSide = &nullableSide{input: input}
		}
		if it.Rel != nil {
			it.Rel.NullExtended = true
		}
		for _, c := range it.Cols {
			if row, ok := c.Expr.(*logical.RecordExpr); ok {
				row.Nullable = true
			}
		}
	}
}

// presence returns a column that is NULL where the item is NULL-extended, and TRUE elsewhere. The item must have a nullableSide.
func (it *scopeItem) presence(loc int) plan.Expr {
	if it.Rel != nil {
		if col, ok := it.Rel.PresenceColumn(); ok {
			return it.Rel.Ref(col, loc)
		}
	}
	side := it.nullableSide
	if side.marker == nil {
		side.marker = logical.NewQueryRelation(it.Name, &logical.Query{Body: &logical.SelectBody{From: &logical.FromGroup{}}})
		*side.input = &logical.FromGroup{Items: []logical.FromItem{*side.input, &logical.RelItem{Rel: side.marker}}}
	}
	col, _ := side.marker.PresenceColumn()
	return side.marker.Ref(col, loc)
}
