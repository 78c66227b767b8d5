package scatter

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Brokers share the quota of a table; a query that reads it twice counts once.
func TestQuota(t *testing.T) {
	f := func(limit float64, brokers, seconds int, want int) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			g := newRig(t, "a")
			g.place("s1", "a")
			g.sc.ShareQuotas(func() int { return brokers })
			node := &plan.Leaf{Limit: -1, Table: &schema.Table{ID: 1, Name: "t", Config: &schema.TableConfig{Quota: schema.Quota{QueriesPerSecond: limit}}}}
			passed := 0
			for range 100 * seconds {
				r := g.sc.NewRunner(leaf.Options{})
				for range 2 {
					err := r.RunLeaf(&fn.Context{Context: t.Context()}, node, func(*column.Batch) error { return nil })
					if err == nil {
						passed++
						continue
					}
					if sqlerr.Code(err) != sqlerr.ConfigLimitExceeded || !errors.Is(err, sqlerr.ErrQuota) || !strings.Contains(err.Error(), `"t"`) {
						t.Fatalf("error %v", err)
					}
					break
				}
				time.Sleep(10 * time.Millisecond)
			}
			if passed /= 2; passed < want || passed > want+1+int(limit)/brokers {
				t.Errorf("%g a second, %d brokers: %d queries in %d s, want %d", limit, brokers, passed, seconds, want)
			}
		})
	}
	f(20, 1, 5, 100)
	f(20, 2, 5, 50)
	f(0.5, 1, 10, 5)
	f(1000, 1, 2, 200)
}
