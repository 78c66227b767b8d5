package plan

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// MaxKeyListRows is the largest estimated result of a subquery that is sent to the servers as a list of keys.
const MaxKeyListRows = 50_000

// MaxKeyListTableRows limits the table that such a subquery reads, because the list must fit into one message even if the
// estimate is wrong. It is 0 if keys of type t cannot be listed.
func MaxKeyListTableRows(t schema.Type) float64 {
	switch {
	case t.IsInteger(), t == schema.UUID:
		return 500_000
	case t == schema.Text: // its width is unknown
		return 10_000
	}
	return 0
}

// InKeyList returns key = ANY (list), or nil if the types do not match.
func InKeyList(key, list Expr, d fn.Dialect) Expr {
	args := []Expr{key, list}
	anyOf := Intrinsic(AnyPrefix+"=", ExprTypes(args), d)
	if anyOf == nil {
		return nil
	}
	return &Call{Fn: anyOf, Args: args, Typ: schema.Bool}
}
