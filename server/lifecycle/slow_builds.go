package lifecycle

import (
	"context"
	"errors"
	"reflect"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/startree"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
)

// A star-tree evaluates a user's expressions, which can take any time, and so can enough costly indexes. A build
// that exceeds a time limit starts over in a separate slot, so that other tables do not wait for it. There, only
// the much larger limit of build.Config.TreeBudgets applies.
const (
	// The time limit of a whole seal is minBuildTime, plus buildTimePerRow for each row. Ordinary seals can exceed
	// this limit, so the server enforces it only while ingestion is paused for lack of memory.
	minBuildTime, buildTimePerRow = 30 * time.Second, 20 * time.Microsecond
	// The time limit of a segment's star-trees is minTreeTime, plus treeTimePerRow for each row.
	minTreeTime, treeTimePerRow = time.Second, 5 * time.Microsecond
	// stepSlowBuild names the task queue of slow tables, which must not take the workers of other queues.
	stepSlowBuild = "slow build"
)

// errBuildInterrupted is not a failure. The next reconcile pass restarts the build if it is still needed.
var errBuildInterrupted = errors.New("the build was interrupted because it is slow or obsolete")

// slowTables remembers the tables whose last build exceeded the time limit. It is safe for concurrent use.
type slowTables struct {
	defs  sync.Map // table ID -> the *schema.Table of the build whose star-trees were slow
	seals sync.Map // table ID -> the rows (uint64) of the seal that was slow as a whole
}

func (s *slowTables) contains(t *clusterview.Table, isSeal bool) bool {
	if _, ok := s.seals.Load(t.Def.ID); ok && isSeal { // the table's reindexes must not queue ahead of its seals
		return true
	}
	def, ok := s.defs.Load(t.Def.ID)
	return ok && hasStarTreesOf(t, def.(*schema.Table)) || hasSlowVectorIndex(t.Def)
}

// hasSlowVectorIndex reports whether an index takes many times longer to build than with the default options.
func hasSlowVectorIndex(def *schema.Table) bool {
	const slowWork = 16 * schema.DefaultVectorLinks * schema.DefaultVectorBreadth
	for _, c := range def.Config.Indexing.Vector {
		if max(c.Links, schema.DefaultVectorLinks)*max(c.Breadth, schema.DefaultVectorBreadth) > slowWork {
			return true
		}
	}
	return false
}

// queue returns the task queue for a step that builds a file of t.
func (s *slowTables) queue(t *clusterview.Table, step string) string {
	if s.contains(t, step == metrics.StepBuild) {
		return stepSlowBuild
	}
	return step
}

// sweep forgets the dropped tables.
func (s *slowTables) sweep(st *clusterview.State) {
	for _, tables := range []*sync.Map{&s.defs, &s.seals} {
		for id := range tables.Range {
			if st.Tables[id.(uint32)] == nil {
				tables.Delete(id)
			}
		}
	}
}

// hasStarTreesOf reports whether t exists and has the same star-trees as def.
func hasStarTreesOf(t *clusterview.Table, def *schema.Table) bool {
	return t != nil && t.Def != nil && (t.Def == def || reflect.DeepEqual(t.Def.Config.Indexing.StarTrees, def.Config.Indexing.StarTrees))
}

// timedCompiler calls exceeded if a build is still running when its star-trees have had their time.
type timedCompiler struct {
	limit    time.Duration
	exceeded func()
	timer    *time.Timer
}

// ForBuild implements build.StarTreeCompiler.
func (c *timedCompiler) ForBuild(ctx context.Context) (_ segment.StarTreeCompiler, release func()) {
	c.timer = time.AfterFunc(c.limit, c.exceeded)
	return startree.Compiler{}.ForBuild(ctx)
}

// stop reports whether the build has computed its star-trees within the limit.
func (c *timedCompiler) stop() bool { return c.timer != nil && c.timer.Stop() }

// runBuild calls write, which builds at most one file of seg, in one of slots or in the slot of slow
// tables. It can fail with errBuildInterrupted.
func (s *Service) runBuild(ctx context.Context, slots chan struct{}, t *clusterview.Table, seg *pb.Segment,
	write func(context.Context, build.StarTreeCompiler) error) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer func() {
		if err != nil && errors.Is(context.Cause(ctx), errBuildInterrupted) {
			err = errBuildInterrupted
		}
		cancel(nil)
	}()
	isSeal := slots == s.buildSlots
	slow := s.slow.contains(t, isSeal)
	if slow {
		slots = s.slowSlots
	}
	safego.Daemon(&s.env.WG, func() {
		s.awaitObsoleteBuild(ctx, t, seg)
		cancel(errBuildInterrupted)
	})
	release, err := instance.AcquireSlot(ctx, slots)
	if err != nil {
		return err
	}
	defer release()
	if !slow && s.slow.contains(t, isSeal) {
		return errBuildInterrupted // another segment of the table has exceeded the limit meanwhile
	}
	restart := func() {
		s.env.Log.Warn("segment build is slow; restarting it in the queue of slow tables", "table", t.Name, "segment", seg.Name)
		cancel(errBuildInterrupted)
	}
	trees := &timedCompiler{limit: minTreeTime + time.Duration(seg.Rows)*treeTimePerRow, exceeded: func() {
		if s.slow.defs.Store(t.Def.ID, t.Def); !slow {
			restart()
		}
	}}
	start, limit := time.Now(), minBuildTime+time.Duration(seg.Rows)*buildTimePerRow
	if isSeal && !slow {
		safego.Daemon(&s.env.WG, func() {
			if s.awaitPausedIngestion(ctx, limit) {
				s.slow.seals.Store(t.Def.ID, seg.Rows)
				restart()
			}
		})
	}
	err = write(ctx, trees)
	if trees.stop() && err == nil {
		s.slow.defs.Delete(t.Def.ID)
	}
	// A small segment is fast with any indexes.
	if rows, ok := s.slow.seals.Load(t.Def.ID); ok && isSeal && err == nil && time.Since(start) < limit && seg.Rows >= rows.(uint64)/2 {
		s.slow.seals.Delete(t.Def.ID)
	}
	return err
}

// awaitPausedIngestion waits for delay, and then until consumers pause for memory. It returns false if ctx is done first.
func (s *Service) awaitPausedIngestion(ctx context.Context, delay time.Duration) bool {
	for ; retry.Sleep(ctx, delay); delay = time.Second {
		if s.segments.Memory.OverHardLimit() {
			return true
		}
	}
	return false
}

// awaitObsoleteBuild returns once seg is deleted, the star-trees of t change, or ctx is done.
func (s *Service) awaitObsoleteBuild(ctx context.Context, t *clusterview.Table, seg *pb.Segment) {
	_, _ = s.env.View.WaitFor(ctx, func(st *clusterview.State) bool {
		return st.Segment(seg.TableId, seg.Name) == nil || !hasStarTreesOf(st.Tables[seg.TableId], t.Def)
	})
}
