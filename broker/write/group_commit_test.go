package write

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// While the first group hangs, later inserts still commit and are still batched.
func TestGroupCommitBypassesStalledGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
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
			close(g.parts[0].done)
		}}
		table := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{Type: schema.Int64}}}}
		insert := func() {
			v := column.New(schema.Int64, 1)
			v.Append(column.IntValue(schema.Int64, 1))
			<-c.join(table, &column.Batch{N: 1, Cols: []*column.Vector{v}}, nil, 8).done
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
	synctest.Test(t, func(t *testing.T) {
		const commit = 20 * time.Millisecond
		c := &groupCommitter{ctx: context.Background(), wg: &sync.WaitGroup{}, run: func(g *group) {
			time.Sleep(commit)
			close(g.parts[0].done)
		}}
		table := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{Type: schema.Int64}}}}
		begin := time.Now()
		var clients sync.WaitGroup
		for range 32 {
			clients.Go(func() {
				for range 10 {
					v := column.New(schema.Int64, 1)
					v.Append(column.IntValue(schema.Int64, 1))
					<-c.join(table, &column.Batch{N: 1, Cols: []*column.Vector{v}}, nil, 8).done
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

// A table whose staging hangs delays neither the other tables of its group nor later groups.
func TestGroupLeavesSlowPartBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &groupCommitter{wg: &sync.WaitGroup{}}
		slow, g := &part{}, &group{parts: []*part{{}, {}}}
		g.parts = append(g.parts, slow)
		commits := make(chan []*part, 2)
		begin := time.Now()
		c.stageParts(g, func(p *part) error {
			if p == slow {
				time.Sleep(time.Minute)
			}
			return nil
		}, func(parts []*part) { commits <- parts })
		if first := <-commits; len(first) != 2 || slices.Contains(first, slow) || time.Since(begin) > maxStagingWait {
			t.Errorf("%d parts were committed after %v", len(first), time.Since(begin))
		}
		if second := <-commits; !slices.Equal(second, []*part{slow}) {
			t.Errorf("the second commit has %d parts", len(second))
		}
		c.wg.Wait()
	})
}

// Rows that were numbered before a restart of their sequence must not fail the other inserts of their part.
func TestStaleClaimFailsOnlyItsInsert(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const restart = 10
		committed := make(chan int64, 10)
		c := &groupCommitter{ctx: context.Background(), wg: &sync.WaitGroup{}, inFlight: targetInFlight, run: func(g *group) {
			p := g.parts[0]
			if p.claim != nil && p.claim.ReferencedIndex < restart {
				p.err = sqlerr.New(sqlerr.SerializationFailure, "the sequence was restarted")
			}
			for i := 0; i < p.rows.N && p.err == nil; i++ {
				committed <- p.rows.Cols[0].Int64s[i]
			}
			close(p.done)
		}}
		table := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{Type: schema.Int64}}}}
		var clients sync.WaitGroup
		for i, claim := range []*pb.KeyWrites{nil, {ReferencedIndex: restart + 1}, {ReferencedIndex: restart - 1}, {ReferencedIndex: restart - 2}} {
			clients.Go(func() {
				v := column.New(schema.Int64, 1)
				v.Append(column.IntValue(schema.Int64, int64(i)))
				if err := c.insert(table, &column.Batch{N: 1, Cols: []*column.Vector{v}}, claim, 8); (err != nil) != (i >= 2) {
					t.Errorf("the insert with the claim %v returned %v", claim, err)
				}
			})
		}
		clients.Wait()
		c.wg.Wait()
		if len(committed) != 2 || <-committed+<-committed != 1 {
			t.Error("other rows than those of the first two inserts were committed")
		}
	})
}
