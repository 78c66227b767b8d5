package textio

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

func TestMembersOfLargeObjectAreCharged(t *testing.T) {
	doc := []byte("{")
	for i := range 100_000 {
		doc = fmt.Appendf(doc, `"%d":0,`, i)
	}
	doc[len(doc)-1] = '}'
	for limit, fits := range map[int64]bool{2 << 20: false, 10 << 20: true} {
		ctx := &fn.Context{Memory: resource.NewAccount(limit)}
		_, err := parseJSONBInput(ctx, doc)
		if fits && err != nil || !fits && sqlerr.Code(err) != sqlerr.OutOfMemory || ctx.Memory.Used() != 0 {
			t.Errorf("a limit of %d bytes: got %v, and %d bytes remain reserved", limit, err, ctx.Memory.Used())
		}
	}
}
