package catalog

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

type longStatementSession struct{ fakeSession }

func (longStatementSession) Statements() []fn.PreparedStatement {
	return []fn.PreparedStatement{{Name: "p", Text: strings.Repeat("x", 2<<20)}}
}

func TestGeneratedRowsAreCharged(t *testing.T) {
	c := New(newFakeSource())
	ctx := &fn.Context{Context: t.Context(), User: "admin", Session: longStatementSession{fakeSession{c: c}}}
	ctx.Memory = resource.NewPool(1<<30).Open(context.Background(), 1<<20, func(error) {})
	if _, err := c.builtin(defsBySchema()["pg_catalog"]["pg_prepared_statements"]).Scan(ctx, nil); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("got %v, want an out-of-memory error", err)
	}
}

func TestFewStatementsGenerateRowsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running atomic.Int64
		pool := resource.NewPool(1 << 30)
		for range 2 * resource.Cores() {
			ctx := &fn.Context{Context: t.Context(), Memory: pool.Open(context.Background(), 0, func(error) {})}
			go generate(ctx, &relationDef{}, func() (*column.Batch, error) {
				running.Add(1)
				<-ctx.Done()
				return nil, nil
			})
		}
		if synctest.Wait(); int(running.Load()) != resource.Cores() {
			t.Errorf("%d statements generate rows, want %d", running.Load(), resource.Cores())
		}
	})
}
