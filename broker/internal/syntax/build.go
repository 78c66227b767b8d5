package syntax

import (
	"cmp"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Unguarded exempts an internal query from privileges, row policies and masks. The client must have
// written no part of the query except names.
func Unguarded(parsed *sql.Statement) *sql.Statement {
	parsed.Unguarded = true
	return parsed
}

// PermanentTableRef is like stmt.Env.TableRef, but takes the stored name of a permanent table.
func PermanentTableRef(raw, alias string) *pg.RangeVar {
	space, name := schema.SplitSchema(raw)
	return sql.Table(cmp.Or(space, schema.PublicSchema), name, alias)
}

// CastNode returns a syntax node that casts an expression to a type.
func CastNode(x *pg.Node, to schema.Type) *pg.Node { return sql.Cast(x, typeNameOf(to)) }

// typeNameOf returns the name of a type in pg_catalog, without modifiers.
func typeNameOf(t schema.Type) *pg.TypeName {
	return sql.TypeName(pgtype.InternalName(t.Base()), t.List)
}

// CopySelect makes a shallow copy of a statement.
func CopySelect(dst, src *pg.SelectStmt) {
	dst.DistinctClause, dst.IntoClause, dst.TargetList, dst.FromClause = src.DistinctClause, src.IntoClause, src.TargetList, src.FromClause
	dst.WhereClause, dst.GroupClause, dst.GroupDistinct, dst.HavingClause = src.WhereClause, src.GroupClause, src.GroupDistinct, src.HavingClause
	dst.WindowClause, dst.ValuesLists, dst.SortClause = src.WindowClause, src.ValuesLists, src.SortClause
	dst.LimitOffset, dst.LimitCount, dst.LimitOption, dst.LockingClause = src.LimitOffset, src.LimitCount, src.LimitOption, src.LockingClause
	dst.WithClause, dst.Op, dst.All, dst.Larg, dst.Rarg = src.WithClause, src.Op, src.All, src.Larg, src.Rarg
}

// InternalColumn returns a column reference that is marked as written by the system. Its value must
// not reach the client.
func InternalColumn(parts ...string) *pg.Node {
	c := sql.Column(parts...)
	c.GetColumnRef().Location = plan.OwnLocation
	return c
}

// ResTarget returns an output column without a name.
func ResTarget(v *pg.Node) *pg.Node { return sql.As(v, "") }

// SelectAll returns the syntax tree of SELECT * FROM a relation.
func SelectAll(name string) *pg.Node {
	return sql.Select{Columns: []*pg.Node{sql.Star()}, From: sql.From(sql.Table("", name, ""))}.Node()
}
