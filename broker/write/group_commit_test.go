package write

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// While the first group hangs, later inserts still commit and are still batched.
func TestGroupCommitBypassesStalledGroup(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		var mu sync.Mutex
		var sizes []int
		stuck := make(chan struct{})
		c := &groupCommitter{ctx: context.Background(), wg: &sync.WaitGroup{}, run: func(g *group) {
			mu.Lock()
			sizes = append(sizes, g.parts[0].rows.N)
			first := len(sizes) == 1
			mu.Unlock()
			if first {
				<-stuck
			}
			time.Sleep(time.Millisecond)
			close(g.done)
		}}
		table := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{Type: schema.Int64}}}}
		insert := func() {
			v := column.New(schema.Int64, 1)
			v.Append(column.IntValue(schema.Int64, 1))
			g, _ := c.join(table, &column.Batch{N: 1, Cols: []*column.Vector{v}}, 8)
			<-g.done
		}
		c.wg.Go(insert)
		synctest.Wait()
		var clients sync.WaitGroup
		for range 8 {
			clients.Go(func() {
				for range 100 {
					insert()
				}
			})
		}
		clients.Wait()
		close(stuck)
		c.wg.Wait()
		rows := 0
		for _, n := range sizes {
			rows += n
		}
		if rows != 801 || len(sizes) > 300 {
			t.Errorf("%d rows in %d groups", rows, len(sizes))
		}
	})
}

// Even if commits are slow, a client must not spend long queuing behind other clients' commits,
// because several groups may be in flight at once.
func TestGroupCommitWithSlowCommits(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const commit = 20 * time.Millisecond
		c := &groupCommitter{ctx: context.Background(), wg: &sync.WaitGroup{}, run: func(g *group) {
			time.Sleep(commit)
			close(g.done)
		}}
		table := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{Type: schema.Int64}}}}
		begin := time.Now()
		var clients sync.WaitGroup
		for range 32 {
			clients.Go(func() {
				for range 10 {
					v := column.New(schema.Int64, 1)
					v.Append(column.IntValue(schema.Int64, 1))
					g, _ := c.join(table, &column.Batch{N: 1, Cols: []*column.Vector{v}}, 8)
					<-g.done
				}
			})
		}
		clients.Wait()
		c.wg.Wait()
		if took := time.Since(begin); took > 13*commit {
			t.Errorf("ten inserts of each client took %v, a commit %v", took, commit)
		}
	})
}
