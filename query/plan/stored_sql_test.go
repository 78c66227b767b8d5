package plan

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/fn"
)

func longArray(elements int) string { return "ARRAY[n" + strings.Repeat(", n + n", elements) + "]" }

func TestStatementPaysForParsingADefinition(t *testing.T) {
	for elements, want := range map[int]string{500: "", 5000: sqlerr.OutOfMemory} {
		ctx := &fn.Context{Context: t.Context(), Memory: resource.NewAccount(1 << 20)}
		err := Interruptible(ctx, func() error {
			_, _ = ParseStoredExpression(longArray(elements), false) // as callers do that ignore syntax errors
			return nil
		})
		if (err != nil) != (want != "") || err != nil && sqlerr.Code(err) != want || ctx.Memory.Used() != 0 {
			t.Errorf("%d elements: %d bytes remain charged; error: %v", elements, ctx.Memory.Used(), err)
		}
	}
}

func TestUnchargedParsesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		large := longArray(10_000)
		first, second := admitText(large), admitText(large)
		defer second()
		admitted := make(chan func(), 1)
		go func() { admitted <- admitText(large) }()
		admitText(longArray(200))() // a smaller text does not wait
		if synctest.Wait(); len(admitted) > 0 {
			t.Error("a third parse has not waited")
		}
		first()
		(<-admitted)()
	})
}

func TestCancellationEndsWaitForParse(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		for range unchargedParses.PerKey {
			defer AdmitParse(minLimitedParse)()
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		defer AllowInterrupts(ctx)()
		err := func() (err error) {
			defer sqlerr.RecoverAbort(&err)
			AdmitParse(minLimitedParse)()
			return nil
		}()
		if sqlerr.Code(err) != sqlerr.QueryCanceled {
			t.Errorf("got %v, want SQLSTATE 57014", err)
		}
	})
}
