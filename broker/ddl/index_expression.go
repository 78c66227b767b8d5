package ddl

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
	"github.com/alluviumdb/alluvium/segment/indextype"
)

// Segments index only columns. A predicate on a single-column expression is evaluated once per
// distinct value, and the column's index then finds the rows. An expression index therefore becomes
// an index on its column. A partial index covers all rows.

// expressionIndex parses an expression or partial index. It returns nil for a plain index.
func (t *Table) expressionIndex(x *pg.IndexStmt, name string) (*schema.UniqueIndex, error) {
	if x.WhereClause == nil && !slices.ContainsFunc(x.IndexParams, func(n *pg.Node) bool { return n.GetIndexElem().Expr != nil }) {
		return nil, nil
	}
	const maxParts = 32 // as in PostgreSQL; checking the parts cannot be canceled
	if len(x.IndexParams) > maxParts {
		return nil, sqlerr.New("54011", "cannot use more than %d columns in an index", maxParts)
	}
	out := &schema.UniqueIndex{Name: name}
	for _, n := range x.IndexParams {
		e := n.GetIndexElem()
		if e.Expr == nil {
			i, err := t.Find(e.Name)
			if err != nil {
				return nil, err
			}
			out.Parts = append(out.Parts, sqlquote.Ident(t.Schema.Fields[i].Name))
			continue
		}
		part, err := t.indexText(e.Expr)
		if err != nil {
			return nil, err
		}
		out.Parts = append(out.Parts, part)
	}
	var err error
	if x.WhereClause != nil {
		out.Where, err = t.indexText(x.WhereClause)
	}
	return out, err
}

// describe stores the key expressions and the predicate of an expression or partial index in x,
// along with the IDs of the columns that they reference.
func (x *Index) describe(s *schema.Schema, special *schema.UniqueIndex) {
	x.Parts, x.Where, x.Names = special.Parts, special.Where, map[string]uint32{}
	for _, i := range storedexpr.ReferencedFields(s, special.Expressions()...) {
		x.Names[s.Fields[i].Name] = s.Fields[i].ID
	}
}

// ExpressionIndex returns the parts and predicate of an expression or partial index, using current
// column names. It returns nil for a plain index.
func (x *Index) ExpressionIndex(s *schema.Schema, name string) *schema.UniqueIndex {
	if len(x.Parts) == 0 {
		return nil
	}
	names := map[string]string{}
	for was, id := range x.Names {
		if at := s.IndexID(id); at >= 0 && s.Fields[at].Name != was {
			names[was] = s.Fields[at].Name
		}
	}
	rename := func(text string) string {
		if renamed, err := storedexpr.RenameColumns(text, schema.ColumnExpression, names); err == nil {
			return renamed
		}
		// Renaming fails only for the empty Where of an index that is not partial. All other
		// expressions were parsed successfully before they were stored.
		return text
	}
	out := &schema.UniqueIndex{Name: name, Where: rename(x.Where)}
	for _, part := range x.Parts {
		out.Parts = append(out.Parts, rename(part))
	}
	return out
}

// UsesDroppedColumn reports whether a column of the index was dropped, in which case PostgreSQL
// drops the index.
func (x *Index) UsesDroppedColumn(s *schema.Schema) bool {
	gone := func(id uint32) bool { return s.IndexID(id) < 0 }
	for _, id := range x.Names {
		if gone(id) {
			return true
		}
	}
	return slices.ContainsFunc(x.IDs, gone) || slices.ContainsFunc(x.Include, gone)
}

// Renumber updates the index's column IDs after a type change has replaced columns. now maps old
// IDs to new IDs. Renumber reports whether the index changed.
func (x *Index) Renumber(now map[uint32]uint32) (ok bool) {
	next := func(id uint32) uint32 {
		if n := now[id]; n != 0 {
			ok = true
			return n
		}
		return id
	}
	for i := range x.IDs {
		x.IDs[i] = next(x.IDs[i])
	}
	for i := range x.Include {
		x.Include[i] = next(x.Include[i])
	}
	for name, id := range x.Names {
		x.Names[name] = next(id)
	}
	return ok
}

// indexExpression configures a segment index for an index expression over a single column. If the
// expression extracts a JSON path, that path is indexed. Otherwise the column itself is indexed.
func (t *Table) indexExpression(x *Index, part string, expr *pg.Node) error {
	fields := storedexpr.ReferencedFields(t.Schema, part)
	if len(fields) > 1 {
		t.notice("queries will evaluate " + part + " for each row because an expression over multiple columns cannot be indexed")
	}
	if len(fields) != 1 {
		// There is no single column to index. An expression without any column is rejected later,
		// when the session binds it.
		return nil
	}
	if columnsKey(x.Method, schema.Text) == "" {
		return unknownMethodError(x.Method)
	}
	f, key := &t.Schema.Fields[fields[0]], indextype.Inverted.ColumnsKey
	if t.indexPath(x, f, expr) {
		return nil
	}
	switch {
	case f.Type.ID == schema.TypeJSON || f.Type.ID == schema.TypeJSONB:
		key = indextype.JSON.ColumnsKey
	case f.Type.IsTime() && !f.Type.List:
		key = indextype.Range.ColumnsKey
	}
	x.Columns, x.IDs, x.Lists = append(x.Columns, f.Name), append(x.IDs, f.ID), append(x.Lists, key)
	if !f.Type.AllowsDictionary() {
		t.noticeScanned(f)
		return nil
	}
	t.addToList(key, f.Name)
	return nil
}

// include records the INCLUDE columns, which have no effect on columnar segments.
func (t *Table) include(x *Index, list []*pg.Node) error {
	for _, n := range list {
		i, err := t.Find(n.GetIndexElem().Name)
		if err != nil {
			return err
		}
		x.Include = append(x.Include, t.Schema.Fields[i].ID)
	}
	return nil
}

// partOptions returns the collation, operator class and ordering of a key part, with a leading
// space. Segments choose their own order, so the text is only for display.
func partOptions(e *pg.IndexElem) string {
	var out strings.Builder
	if n := len(e.Collation); n > 0 {
		out.WriteString(" COLLATE " + sqlquote.Ident(e.Collation[n-1].GetString_().GetSval()))
	}
	if n := len(e.Opclass); n > 0 {
		out.WriteString(" " + e.Opclass[n-1].GetString_().GetSval())
	}
	down := e.Ordering == pg.SortByDir_SORTBY_DESC
	if down {
		out.WriteString(" DESC")
	}
	switch e.NullsOrdering {
	case pg.SortByNulls_SORTBY_NULLS_FIRST:
		if !down {
			out.WriteString(" NULLS FIRST")
		}
	case pg.SortByNulls_SORTBY_NULLS_LAST:
		if down {
			out.WriteString(" NULLS LAST")
		}
	}
	return out.String()
}
