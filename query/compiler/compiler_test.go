package compiler_test

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestBindIsConcurrent(t *testing.T) {
	const text = `with c as (select country, max(ts) m from events where ts > now() - $1::interval group by country)
		select a.country, (select count(*) from users u where u.country = a.country and u.id > $2)
		from c a join c b on a.country = b.country where a.m < $3 or exists (select 1 from users where id = $2) limit $4`
	q, err := plantest.PrepareSQL(t, text, plan.Options{})
	if err != nil {
		t.Fatal(err)
	}
	before := plantest.ExplainText(q.Root)
	var wg sync.WaitGroup
	for g := range 4 {
		wg.Go(func() {
			for i := range 50 {
				params := []column.Value{
					{Type: schema.Interval, Iv: column.Interval{Days: int32(i)}}, column.IntValue(schema.Int64, int64(g)),
					column.IntValue(schema.Timestamp, int64(i)), column.IntValue(schema.Int64, int64(g+1)),
				}
				if _, err := q.Bind(plantest.NewContext(), params); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	if plantest.ExplainText(q.Root) != before {
		t.Error("Bind changed the query")
	}
}

func TestBindIsInterruptible(t *testing.T) {
	q, err := plantest.PrepareSQL(t, "select count(*) from events where id > $1", plan.Options{})
	if err != nil {
		t.Fatal(err)
	}
	ctx := plantest.NewContext()
	ctx.Context = canceledInPlanner{ctx.Context}
	if _, err := q.Bind(ctx, []column.Value{column.IntValue(schema.Int64, 1)}); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want a cancellation", err)
	}
}

// canceledInPlanner is canceled only where plan.Poll can find it.
type canceledInPlanner struct{ context.Context }

func (canceledInPlanner) Err() error {
	if plan.Current() != nil {
		return context.Canceled
	}
	return nil
}

func BenchmarkPrepare(b *testing.B) {
	opt := plan.Options{Catalog: plantest.NewCatalog()}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := plantest.PrepareSQL(b,
			"select country, count(*), sum(price) from events where ts >= '2024-01-01' and ok group by country order by 2 desc limit 10", opt); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkBind(b *testing.B) {
	q, err := plantest.PrepareSQL(b, "select id, product from events where id = $1 and ts >= $2 limit 10", plan.Options{})
	if err != nil {
		b.Fatal(err)
	}
	ctx := plantest.NewContext()
	params := []column.Value{column.IntValue(schema.Int64, 5), column.IntValue(schema.Timestamp, 7)}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := q.Bind(ctx, params); err != nil {
			b.Fatal(err)
		}
	}
}

func TestStale(t *testing.T) {
	c, s := plantest.TPCH()
	q, err := plantest.PrepareSQL(t, "select count(*) from orders join lineitem on l_orderkey = o_orderkey", plan.Options{Catalog: c, Statistics: s})
	if err != nil {
		t.Fatal(err)
	}
	times := func(x float64) plan.StatisticsOf {
		return func(table uint32) plan.Statistics { return &plantest.TableStats{RowCount: s(table).Rows() * x} }
	}
	for _, c := range []struct {
		times float64
		want  bool
	}{{1, false}, {1.9, false}, {0.6, false}, {2.1, true}, {0.4, true}} {
		if got := q.Stale(times(c.times)); got != c.want {
			t.Errorf("tables of %v times the rows: %v, want %v", c.times, got, c.want)
		}
	}
	if q, err = plantest.PrepareSQL(t, "select count(*) from orders", plan.Options{Catalog: c, Statistics: s}); err != nil || q.Stale(times(100)) {
		t.Errorf("a plan that does not depend on statistics can become stale: %v", err)
	}
}

func TestGoldenPlans(t *testing.T) { plantest.RunGoldenPlans(t) }
