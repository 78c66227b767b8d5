package filter

import (
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textfn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

const (
	costTextTerm = 150.0  // nanoseconds to scan one term of the text index
	costTextRow  = 1000.0 // nanoseconds to tokenize one value
)

// findTextMatch uses the text index for TEXT_MATCH(column, query), unless tokenizing the remaining
// rows is cheaper.
func findTextMatch(flt *Filter, ctx *fn.Context, col int, e plan.Expr) (*indexResult, error) {
	text, ok := columnCall(e, "text_match", col)
	if !ok {
		return nil, nil
	}
	c, ok := flt.Cols[col].Source.(segment.TextIndexed)
	if !ok {
		return nil, nil
	}
	x := c.Text()
	if x == nil {
		return nil, nil
	}
	call := fn.Call{Ctx: ctx}
	defer call.Release()
	q, err := textfn.ParseTextMatch(&call, text.B)
	if err != nil {
		return nil, err
	}
	bytes := x.MatchBytes(q)
	if float64(x.Terms(q))*costTextTerm > flt.rowsHint*costTextRow || !ctx.Account().TryReserve(bytes) {
		return nil, nil
	}
	defer ctx.Account().Release(bytes)
	docs, exact, err := x.Match(q, ctx.Canceled)
	if err != nil {
		return nil, err
	}
	return &indexResult{docs: docs, exact: exact, method: "text index"}, nil
}
