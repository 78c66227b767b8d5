package constraint

import (
	"cmp"
	"context"
	"maps"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/sql"
)

// A unique expression index or partial index is enforced like a unique key whose values are
// computed. The broker evaluates the index expressions for new rows, and the query that searches
// for duplicates evaluates them for stored rows. A row that does not satisfy the index predicate
// gets a NULL key, so it never conflicts.

// IndexKey holds the compiled expressions of a unique index.
type IndexKey struct {
	parts []RowExpr
	where *RowExpr // the predicate of a partial index, or nil
}

// CompileIndexKey compiles and type-checks the key expressions and the predicate of a unique index.
func CompileIndexKey(ctx context.Context, env *stmt.Env, t *schema.Table, x *schema.UniqueIndex) (*IndexKey, error) {
	out := &IndexKey{}
	for _, part := range x.Parts {
		e, err := CompileRowExpr(ctx, env, t, part, "a unique index")
		if err != nil {
			return nil, err
		}
		switch typ := e.Expr.Type(); {
		case !typ.Keyable() && typ.ID != schema.TypeJSON:
			return nil, sqlerr.Unsupported("a unique index on an expression of type " + typ.String())
		case !typ.Keyable():
			return nil, sqlerr.New(sqlerr.UndefinedObject, "%s of type %s cannot be part of a unique index", part, typ)
		}
		out.parts = append(out.parts, *e)
	}
	if x.Where == "" {
		return out, nil
	}
	var err error
	if out.where, err = CompileRowExpr(ctx, env, t, x.Where, "a unique index"); err != nil {
		return nil, err
	}
	if typ := out.where.Expr.Type(); typ != schema.Bool {
		return nil, sqlerr.New(sqlerr.DatatypeMismatch, "argument of WHERE must be type boolean, not type %s", typ)
	}
	return out, nil
}

// values appends the key of each row to dst. It first calls reserve for each part, because a constant
// is copied for every row.
func (k *IndexKey) values(ctx *fn.Context, rows *column.Batch, dst []*column.Vector, reserve func(bytes int64) error) error {
	var indexed column.Bitmap // nil selects all rows
	if k.where != nil {
		within, err := k.where.eval(ctx, rows)
		if err != nil {
			return err
		}
		// Key expressions may fail for rows outside the predicate, as in (10 / x) WHERE x <> 0.
		indexed = column.NewBitmap(rows.N)
		for row := range rows.N {
			if !within.IsNull(row) && within.Value(row).I != 0 {
				indexed.Set(row)
			}
		}
	}
	for i := range k.parts {
		v, err := k.parts[i].evalSelected(ctx, rows, indexed)
		if err != nil {
			return err
		}
		v = v.Detached() // or dst would be charged a second time
		var size int64
		for row := range rows.N {
			if indexed == nil || indexed.Get(row) {
				size += int64(fn.TextBytes(v, row, row+1))
			}
		}
		if err := reserve(2 * size); err != nil { // see keyBytes
			return err
		}
		for row := range rows.N {
			if indexed == nil || indexed.Get(row) {
				dst[i].AppendFrom(v, row)
			} else {
				dst[i].AppendNull()
			}
		}
	}
	return nil
}

// addIndex adds a unique index, whose key values are computed as rows are added.
func (k *KeyChecker) addIndex(x *schema.UniqueIndex) {
	k.Keys = append(k.Keys, UniqueKey{Unique: schema.Unique{Name: x.Name, Columns: x.Parts, Index: true}, index: x, prefix: x.Name + "\x00"})
}

// compute evaluates a unique index for new rows.
func (k *KeyChecker) compute(key *UniqueKey, rows *column.Batch) error {
	rules, err := RulesOf(k.ctx, k.env, k.table)
	if err != nil {
		return err
	}
	rule := rules.keys[key.Name]
	if key.cols == nil {
		for i := range rule.parts {
			key.cols = append(key.cols, column.New(rule.parts[i].Expr.Type(), rows.N))
		}
	}
	return rule.values(k.ctx, rows, key.cols, k.Reserve)
}

// lookupByIndex returns the lookup query for a unique index.
func lookupByIndex(env *stmt.Env, ex *stmt.Execution, t *schema.Table, key *UniqueKey) (*stmt.KeyLookup, error) {
	id := "\x01" + key.Name
	if l := env.CachedLookup(t, id); l != nil {
		return l, nil
	}
	l := &stmt.KeyLookup{}
	var b sql.Builder
	parts, where, err := indexExpressions(&b, key.index)
	if err != nil {
		return nil, err
	}
	v, table, segment, row := stmt.BatchRelation(&b, &l.Keys), b.Alias("table"), b.Alias("segment"), b.Alias("row")
	indexed := sql.Select{
		Columns: []*pg.Node{sql.As(sql.Column("_segment"), segment), sql.As(sql.Column("_row"), row)},
		From:    sql.From(env.TableRef(t, "")),
		Where:   []*pg.Node{where},
	}
	var q sql.Select
	for i, part := range parts {
		name := b.Alias("key")
		indexed.Columns = append(indexed.Columns, sql.As(part, name))
		q.Where = append(q.Where, sql.Equal(sql.Column(table, name), stmt.AddColumn(&b, v, key.cols[i].Type)))
	}
	q.Columns = []*pg.Node{sql.Column(table, segment), sql.Column(table, row), stmt.AddColumn(&b, v, schema.Int64)}
	q.From = append([]*pg.Node{indexed.As(table)}, sql.From(stmt.VirtualRef(v.Name))...)
	return env.PrepareLookup(ex, t, id, l, b.Statement(q.Node()), v)
}

// indexExpressions parses the key of a unique index and its predicate, which is nil if it has none.
func indexExpressions(b *sql.Builder, x *schema.UniqueIndex) (parts []*pg.Node, where *pg.Node, err error) {
	parts = make([]*pg.Node, len(x.Parts))
	for i, text := range x.Parts {
		if parts[i], err = b.Expression(text); err != nil {
			return nil, nil, err
		}
	}
	if x.Where != "" {
		where, err = b.Expression(x.Where)
	}
	return parts, where, err
}

// ArbiterIndex returns the unique index that matches the conflict target of ON CONFLICT (…) WHERE
// …, or nil if there is none.
func ArbiterIndex(ctx context.Context, env *stmt.Env, t *schema.Table, c *pg.InferClause) (*schema.UniqueIndex, error) {
	if err := ddl.ReserveForText(env.Planning.Memory, &pg.Node{Node: &pg.Node_InferClause{InferClause: c}}); err != nil {
		return nil, err
	}
	asStored := func(text string) string {
		// An expression that does not bind on its own, such as one with the statement's alias, is compared as written.
		if rewritten, err := RewriteLiterals(ctx, env, t, text); err == nil {
			text = rewritten
		}
		return canonicalExpression(text)
	}
	parts := map[string]bool{}
	for _, n := range c.IndexElems {
		part, err := ddl.KeyPart(n.GetIndexElem())
		if err := cmp.Or(err, context.Cause(ctx)); err != nil {
			return nil, err
		}
		parts[asStored(part)] = true
	}
	where := ""
	if c.WhereClause != nil {
		var err error
		if where, err = ddl.ExpressionText(c.WhereClause); err != nil {
			return nil, err
		}
		where = asStored(where)
	}
	var unproven error
	for i := range t.Schema.UniqueIndexes {
		x, stored := &t.Schema.UniqueIndexes[i], map[string]bool{}
		for _, part := range x.Parts {
			if err := context.Cause(ctx); err != nil {
				return nil, err
			}
			stored[canonicalExpression(part)] = true
		}
		switch {
		case !maps.Equal(stored, parts):
		case x.Where == "" || canonicalExpression(x.Where) == where:
			return x, nil
		case where != "":
			// PostgreSQL would try to prove that this predicate implies the index's predicate.
			// Alluvium requires them to be identical.
			unproven = sqlerr.New(sqlerr.FeatureNotSupported, "the ON CONFLICT predicate must match the predicate of the unique index").
				WithHint("Use WHERE %s.", x.Where)
		}
	}
	return nil, unproven
}

// IndexJoinConditions returns the join conditions under which rows of target and other have the same index
// key.
func IndexJoinConditions(t *schema.Table, x *schema.UniqueIndex, target, other string) ([]*pg.Node, error) {
	var out []*pg.Node
	for _, part := range x.Parts {
		e, err := readColumnExpression(t, part)
		if err != nil {
			return nil, err
		}
		out = append(out, sql.Equal(sqltree.Qualify(e, target, anyColumn), sqltree.Qualify(e, other, anyColumn)))
	}
	if x.Where == "" {
		return out, nil
	}
	e, err := readColumnExpression(t, x.Where)
	if err != nil {
		return nil, err
	}
	return append(out, sqltree.Qualify(e, target, anyColumn)), nil
}

func anyColumn(string) bool { return true }

// readExpression parses a stored expression and removes the source positions, so that the tree can
// be embedded in a statement that has different SQL text.
func readExpression(text string) (*pg.Node, error) {
	e, err := plan.ParseStoredExpression(text, false)
	if err != nil {
		return nil, err
	}
	return sqltree.WithoutPositions(e.Root().GetSelectStmt().TargetList[0].GetResTarget().Val), nil
}

// readColumnExpression is like readExpression, for an expression over the columns of t. It replaces
// each column reference with the column's exact name, because names in a syntax tree without source
// text are matched case-sensitively.
func readColumnExpression(t *schema.Table, text string) (*pg.Node, error) {
	e, err := readExpression(text)
	if err != nil {
		return nil, err
	}
	find := t.Schema.Finder()
	sql.Walk(e, func(n *pg.Node) {
		if fields := n.GetColumnRef().GetFields(); len(fields) == 1 {
			if i := find(fields[0].GetString_().GetSval(), false); i >= 0 {
				fields[0].GetString_().Sval = t.Schema.Fields[i].Name
			}
		}
	})
	return e, nil
}

// canonicalExpression returns the same text for SQL expressions that parse to the same syntax tree.
func canonicalExpression(text string) string {
	if n, err := readExpression(text); err == nil {
		if printed, err := ddl.ExpressionText(n); err == nil {
			return printed
		}
	}
	return text
}
