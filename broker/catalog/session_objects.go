package catalog

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
)

func cursorRows(_ *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "name", "statement", "is_holdable", "is_binary", "is_scrollable", "creation_time")
	if s := ctx.Session; runsOwnSQL(ctx) {
		list := s.Cursors()
		slices.SortFunc(list, func(a, b fn.Cursor) int { return cmp.Compare(a.Name, b.Name) })
		for _, c := range list {
			r.Add(c.Name, c.Text, c.Hold, c.Binary, c.Scroll, c.Opened)
		}
	}
	return r.Done(nil), nil
}

func preparedRows(_ *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "name", "statement", "prepare_time", "parameter_types", "from_sql")
	if s := ctx.Session; runsOwnSQL(ctx) {
		list := s.Statements()
		slices.SortFunc(list, func(a, b fn.PreparedStatement) int { return cmp.Compare(a.Name, b.Name) })
		for _, p := range list {
			r.Add(p.Name, p.Text, p.Stored, p.Params, p.FromSQL)
		}
	}
	return r.Done(map[string]any{"generic_plans": 0, "custom_plans": 0}), nil
}
