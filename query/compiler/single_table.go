package compiler

import (
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// LeafOf plans a query in which every table name means t, and returns its leaf. The leaf is nil
// unless text is one statement without parameters that scans the table once.
func LeafOf(ctx *fn.Context, t *schema.Table, text string) (*plan.Leaf, error) {
	return leafIn(fn.Postgres, ctx, t, text)
}

// PinotLeafOf is LeafOf in Pinot's dialect, with NULLs as they are stored.
func PinotLeafOf(ctx *fn.Context, t *schema.Table, text string) (*plan.Leaf, error) {
	return leafIn(fn.Pinot, ctx, t, text)
}

func leafIn(dialect fn.Dialect, ctx *fn.Context, t *schema.Table, text string) (*plan.Leaf, error) {
	stmts, err := sql.Parse(text, dialect == fn.Pinot)
	if err != nil || len(stmts) != 1 {
		return nil, err
	}
	return planLeaf(dialect, ctx, t, &stmts[0])
}

// FilteredLeafOf is LeafOf for the rows that satisfy a stored condition.
func FilteredLeafOf(ctx *fn.Context, t *schema.Table, condition string) (*plan.Leaf, error) {
	var b sql.Builder
	where, err := b.Expression(condition)
	if err != nil {
		return nil, err
	}
	q := sql.Select{Columns: []*pg.Node{sql.Int(1)}, From: sql.From(sql.Table("", "t", "")), Where: []*pg.Node{where}}
	return planLeaf(fn.Postgres, ctx, t, b.Statement(q.Node()))
}

func planLeaf(dialect fn.Dialect, ctx *fn.Context, t *schema.Table, stmt *sql.Statement) (*plan.Leaf, error) {
	q, err := Prepare(ctx, stmt, plan.Options{Catalog: plan.OneTable{Table: t}, Dialect: dialect})
	if err != nil || len(q.ParamTypes) > 0 {
		return nil, err
	}
	node, err := q.Bind(ctx, nil)
	if err != nil {
		return nil, err
	}
	return plan.OnlyLeaf(node), nil
}
