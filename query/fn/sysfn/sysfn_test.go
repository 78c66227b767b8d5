package sysfn

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil/hostile"
	"github.com/alluviumdb/alluvium/query/fn"
)

func TestExplodeACLLimits(t *testing.T) {
	ctx := &fn.Context{Context: t.Context(), Memory: resource.NewAccount(1 << 20)}
	for item, code := range map[string]string{"a=?/b": sqlerr.InvalidText, "a=" + strings.Repeat("r", 100_000): sqlerr.OutOfMemory} {
		if _, err := explodeACL(ctx, []column.Value{hostile.List(schema.Text.AsList(), column.TextValue(item))}); err == nil || sqlerr.Code(err) != code {
			t.Errorf("%.10s: got %v, want SQLSTATE %s", item, err, code)
		}
	}
}
