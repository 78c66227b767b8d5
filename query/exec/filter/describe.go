package filter

import (
	"strings"

	"github.com/alluviumdb/alluvium/query/plan"
)

// maxDescriptionBytes limits the text of a condition, which the trace keeps for each segment.
const maxDescriptionBytes = 1 << 10

// describe formats a condition for the query trace.
func describe(e plan.Expr, neg bool) string {
	if e == nil {
		return "joined"
	}
	text := plan.ExprString(negated(e, neg))
	if len(text) > maxDescriptionBytes {
		return strings.ToValidUTF8(text[:maxDescriptionBytes], "") + "…"
	}
	return text
}
