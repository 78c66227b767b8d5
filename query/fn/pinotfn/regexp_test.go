package pinotfn

import (
	"context"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

func TestPinotRegexpIsCanceled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	text := func(s string) *column.Vector { return column.NewConst(column.TextValue(s), 1) }
	args := []*column.Vector{text(strings.Repeat("a", 1000)), text("a" + strings.Repeat("[ab]{200}", 100) + "c"), text("")}
	for count, f := range map[int]fn.RowFunc{2: regexpExtract, 3: pinotRegexpReplace} {
		c := &fn.Call{Ctx: &fn.Context{Context: ctx}, Args: args[:count], Out: column.New(schema.Text, 1)}
		if err := f(c, 0); err == nil || sqlerr.Code(err) != sqlerr.QueryCanceled {
			t.Errorf("%d arguments: got %v, want SQLSTATE 57014", count, err)
		}
	}
}
