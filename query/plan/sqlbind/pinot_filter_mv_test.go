package sqlbind

import (
	"context"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

func TestFilterMVFuncIsInterruptible(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for _, want := range []bool{true, false} {
		var f *fn.Func
		err := plan.Interruptible(&fn.Context{Context: ctx}, func() (err error) {
			f, err = FilterMVFunc(plan.FilterMVPrefix+"v > 1", schema.Int32.AsList())
			return err
		})
		if compiled := f != nil; compiled != want {
			t.Errorf("compiled: %t, want %t: %v", compiled, want, err)
		}
		cancel()
	}
}
