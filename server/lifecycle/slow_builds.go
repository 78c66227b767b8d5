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
)

// A star-tree evaluates a user's expressions, which can take any time. A build that exceeds a time limit starts
// over in the lane of slow tables, so that its owner's other tables do not wait for it. There, only the much larger
// limit of build.Config.TreeBudgets applies.
const (
	// The time limit of a segment's star-trees is minTreeTime, plus treeTimePerRow for each row.
	minTreeTime, treeTimePerRow = time.Second, 5 * time.Microsecond
)

// errBuildInterrupted is not a failure. The next reconcile pass restarts the build if it is still needed.
var errBuildInterrupted = errors.New("the build was interrupted because it is slow or obsolete")

// slowTables remembers the tables whose last build exceeded the time limit. It is safe for concurrent use.
type slowTables struct {
	defs sync.Map // table ID -> the *schema.Table of the build whose star-trees were slow
}

func (s *slowTables) contains(t *clusterview.Table) bool {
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

// sweep forgets the dropped tables.
func (s *slowTables) sweep(st *clusterview.State) {
	for id := range s.defs.Range {
		if st.Tables[id.(uint32)] == nil {
			s.defs.Delete(id)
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

// laneFor returns the lane in which a file of t is built: usual, unless t is slow.
func (s *Service) laneFor(t *clusterview.Table, usual *lane) *lane {
	if s.slow.contains(t) {
		return s.slowBuilds
	}
	return usual
}

// runBuild calls write, which builds at most one file of seg, in the usual lane or in that of slow
// tables. It can fail with errBuildInterrupted.
func (s *Service) runBuild(ctx context.Context, usual *lane, t *clusterview.Table, seg *pb.Segment,
	write func(context.Context, build.StarTreeCompiler) error) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer func() {
		if err != nil && errors.Is(context.Cause(ctx), errBuildInterrupted) {
			err = errBuildInterrupted
		}
		cancel(nil)
	}()
	safego.Daemon(&s.env.WG, func() {
		s.awaitObsoleteBuild(ctx, t, seg)
		cancel(errBuildInterrupted)
	})
	l := s.laneFor(t, usual)
	if _, demoted := s.demoted.LoadAndDelete(seg.Name); demoted {
		l = s.slowBuilds
	}
	return l.run(ctx, s.env.OwnerOf(seg.TableId), func() error {
		if l == usual && s.slow.contains(t) {
			return errBuildInterrupted // another segment of the table has exceeded the limit meanwhile
		}
		if l == s.seals {
			safego.Daemon(&s.env.WG, func() { s.limitSeal(ctx, seg, cancel) })
		}
		trees := &timedCompiler{limit: minTreeTime + time.Duration(seg.Rows)*treeTimePerRow, exceeded: func() {
			if s.slow.defs.Store(t.Def.ID, t.Def); l == usual {
				s.env.Log.Warn("segment build is slow; restarting it in the queue of slow tables", "table", t.Name, "segment", seg.Name)
				cancel(errBuildInterrupted)
			}
		}}
		err := write(ctx, trees)
		if trees.stop() && err == nil {
			s.slow.defs.Delete(t.Def.ID)
		}
		return err
	})
}

// maxSealTime is how long a seal can keep another owner from the last slot.
const maxSealTime = 5 * time.Second

// limitSeal lets only one running seal exceed maxSealTime while another owner waits. A second one starts over in the lane
// of slow tables. ctx must end with the seal.
func (s *Service) limitSeal(ctx context.Context, seg *pb.Segment, interrupt context.CancelCauseFunc) {
	for wait := maxSealTime; retry.Sleep(ctx, wait); wait = time.Second {
		if s.hasLongSeal.CompareAndSwap(false, true) {
			context.AfterFunc(ctx, func() { s.hasLongSeal.Store(false) })
			return
		}
		if s.seals.waiting.Load() > 0 {
			s.env.Log.Warn("segment build delays other owners; restarting it in the queue of slow tables", "segment", seg.Name)
			s.demoted.Store(seg.Name, true)
			interrupt(errBuildInterrupted)
			return
		}
	}
}

// awaitObsoleteBuild returns once seg is deleted, the star-trees of t change, or ctx is done.
func (s *Service) awaitObsoleteBuild(ctx context.Context, t *clusterview.Table, seg *pb.Segment) {
	_, _ = s.env.View.WaitFor(ctx, func(st *clusterview.State) bool {
		return st.Segment(seg.TableId, seg.Name) == nil || !hasStarTreesOf(st.Tables[seg.TableId], t.Def)
	})
}
