package compiler

import (
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// LeafOf plans a query in which every table name resolves to t, and returns its table scan
// (plan.Leaf). The result is nil unless text is a single statement without parameters that scans
// the table once.
func LeafOf(ctx *fn.Context, t *schema.Table, text string) (*plan.Leaf, error) {
	return leafIn(fn.Postgres, ctx, t, text)
}

// PinotLeafOf is like LeafOf, but uses Pinot's SQL dialect. Stored NULLs are read as NULL.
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

// FilteredLeafOf returns the table scan of SELECT 1 FROM t WHERE condition. condition is a SQL
// expression.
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
