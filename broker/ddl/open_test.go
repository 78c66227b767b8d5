package ddl

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

func TestOpenAbortsCanceledStatement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer plan.AllowInterrupts(ctx)()
		cancel()
		synctest.Wait()
		err := func() (err error) {
			defer sqlerr.RecoverAbort(&err)
			_, err = Open(&schema.Table{Schema: &schema.Schema{}, Config: &schema.TableConfig{}})
			return err
		}()
		if sqlerr.Code(err) != sqlerr.QueryCanceled {
			t.Errorf("got %v, want SQLSTATE 57014", err)
		}
	})
}
