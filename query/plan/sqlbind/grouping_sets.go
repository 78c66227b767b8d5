package sqlbind

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
)

// codeTooManyArguments is the SQLSTATE of a call with too many arguments.
const codeTooManyArguments = "54023"

// maxGroupingArgs is the maximum number of arguments of GROUPING, whose integer result has one bit
// per argument.
const maxGroupingArgs = 31

// grouping binds GROUPING(…).
func (x *exprBinder) grouping(g *pg.GroupingFunc) (plan.Expr, error) {
	loc := int(g.Location)
	switch {
	case x.inAgg:
		return nil, sqlerr.New(sqlerr.GroupingError, "aggregate function calls cannot contain GROUPING").At(loc)
	case !x.aggs || x.sel == nil:
		return nil, sqlerr.New(sqlerr.GroupingError, "grouping operations are not allowed in %s", x.clause).At(loc)
	case len(g.Args) > maxGroupingArgs:
		return nil, sqlerr.New(codeTooManyArguments, "GROUPING must have fewer than 32 arguments").At(loc)
	}
	args, err := x.exprs(g.Args)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(args, func(a plan.Expr) bool { return x.owningSelect(a) == x.sel }) {
		return nil, sqlerr.Unsupported("calling GROUPING() on columns of an outer query").At(loc)
	}
	x.sel.hasGrouping = true
	return &logical.GroupingExpr{Args: args, Loc: loc}, nil
}

// expandGrouping expands the GROUPING calls of the SELECT, if it has any.
func (sb *selectBinder) expandGrouping() error {
	if !sb.hasGrouping {
		return nil
	}
	return logical.ExpandGrouping(sb.body)
}

// groupRefs replaces group keys with group references in all expressions above the aggregation.
// This keeps a key NULL in the grouping sets that omit it, however its expression is rewritten
// later.
func (sb *selectBinder) groupRefs() error {
	if b := sb.body; b.GroupingSets != nil {
		logical.RewriteAboveGroups(b, func(e plan.Expr) plan.Expr { return b.OverGroups(e, sb.written) })
	}
	return nil
}

// noteWritten records that the query spells out e. sb may be nil.
func (sb *selectBinder) noteWritten(e plan.Expr) {
	if sb != nil && sb.written != nil {
		sb.written[e] = true
	}
}
