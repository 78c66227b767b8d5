package builtins

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
)

// ValidCall is an overload with arguments for which it succeeds.
type ValidCall struct {
	Name    string
	Func    *fn.Func
	Dialect fn.Dialect
	Args    []column.Value
}

// ValidCalls returns a call of each overload that needs no session.
func ValidCalls(t *testing.T) (calls []ValidCall) {
	for _, h := range seededTargets(t, newValueGenerator()) {
		calls = append(calls, ValidCall{h.name, h.fn, h.dialect, h.seed})
	}
	return calls
}
