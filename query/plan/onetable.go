package plan

import (
	"context"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sql"
)

// OneTable is a catalog that resolves every name to the same table.
type OneTable struct{ Table *schema.Table }

// Relation implements Catalog.
func (c OneTable) Relation(context.Context, string, string, bool) (*Relation, error) {
	return &Relation{Table: c.Table}, nil
}

// RelationNames implements Catalog.
func (OneTable) RelationNames() []string { return nil }

// Functions implements Catalog. Servers plan with OneTable, and they have no user-defined functions.
func (OneTable) Functions(string, string) []*Function { return nil }

// LeafOf plans a query in which every table name means t, and returns its leaf. The leaf is nil
// unless text is one statement without parameters that scans the table once.
func LeafOf(ctx *fn.Context, t *schema.Table, text string) (*Leaf, error) {
	return leafIn(fn.Postgres, ctx, t, text)
}

// PinotLeafOf is LeafOf in Pinot's dialect, with NULLs as they are stored.
func PinotLeafOf(ctx *fn.Context, t *schema.Table, text string) (*Leaf, error) {
	return leafIn(fn.Pinot, ctx, t, text)
}

func leafIn(dialect fn.Dialect, ctx *fn.Context, t *schema.Table, text string) (*Leaf, error) {
	stmts, err := sql.Parse(text, dialect == fn.Pinot)
	if err != nil || len(stmts) != 1 {
		return nil, err
	}
	return planLeaf(dialect, ctx, t, &stmts[0])
}

// FilteredLeafOf is LeafOf for the rows that satisfy a stored condition.
func FilteredLeafOf(ctx *fn.Context, t *schema.Table, condition string) (*Leaf, error) {
	var b sql.Builder
	where, err := b.Expression(condition)
	if err != nil {
		return nil, err
	}
	q := sql.Select{Columns: []*pg.Node{sql.Int(1)}, From: sql.From(sql.Table("", "t", "")), Where: []*pg.Node{where}}
	return planLeaf(fn.Postgres, ctx, t, b.Statement(q.Node()))
}

func planLeaf(dialect fn.Dialect, ctx *fn.Context, t *schema.Table, stmt *sql.Statement) (*Leaf, error) {
	q, err := Prepare(ctx, stmt, Options{Catalog: OneTable{Table: t}, Dialect: dialect})
	if err != nil || len(q.ParamTypes) > 0 {
		return nil, err
	}
	node, err := q.Bind(ctx, nil)
	if err != nil {
		return nil, err
	}
	return OnlyLeaf(node), nil
}

// OnlyLeaf returns the leaf at the end of a chain of unary operators, or nil.
func OnlyLeaf(n Node) *Leaf {
	for {
		if l, ok := n.(*Leaf); ok {
			return l
		}
		in := n.Inputs()
		if len(in) != 1 {
			return nil
		}
		n = in[0]
	}
}
