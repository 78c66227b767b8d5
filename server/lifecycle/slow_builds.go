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

// runBuild calls write, which builds at most one file of seg, in the usual lane or in one for slow
// builds. It can fail with errBuildInterrupted.
func (s *Service) runBuild(ctx context.Context, usual *lane, t *clusterview.Table, seg *pb.Segment,
	write func(context.Context, build.StarTreeCompiler) error) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer func() {
		if err == nil {
			s.demoted.Delete(seg.Name)
		} else if errors.Is(context.Cause(ctx), errBuildInterrupted) {
			err = errBuildInterrupted
		}
		cancel(nil)
	}()
	safego.Daemon(&s.env.WG, func() {
		s.awaitObsoleteBuild(ctx, t, seg)
		cancel(errBuildInterrupted)
	})
	l, owner, isSeal := s.laneFor(t, usual), s.env.OwnerOf(seg.TableId), usual == s.seals
	if _, demoted := s.demoted.Load(seg.Name); demoted && isSeal {
		l = s.slowBuilds
	} else if demoted {
		l = s.longReindexes
	}
	return l.run(ctx, owner, func() error {
		if l == usual && s.slow.contains(t) {
			return errBuildInterrupted // another segment of the table has exceeded the limit meanwhile
		}
		safego.Daemon(&s.env.WG, func() {
			if isSeal && s.defersIndexes(seg) || !s.limitBuild(ctx, l, owner) {
				return
			}
			s.env.Log.Warn("segment build delays other owners and starts over", "table", t.Name, "segment", seg.Name, "lane", l.name)
			s.demoted.Store(seg.Name, isSeal && l == s.slowBuilds)
			cancel(errBuildInterrupted)
		})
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

const (
	// maxSealTime limits a seal while another table owner waits for a slot.
	maxSealTime = 5 * time.Second
	// maxBackgroundTime limits a slow build or a reindex while another owner waits for a slot. It also limits a build
	// whose owner holds so many unsealed rows that the ingestion of other owners is paused.
	maxBackgroundTime = time.Minute
	// maxBuildTime applies instead to the one build per pool that holds slotPool.longTurn, unless it pauses others.
	// An ordinary vector index takes minutes.
	maxBuildTime = 30 * time.Minute
)

// limitBuild returns true once a build that runs in l must make way for another owner, and false once ctx is done. One
// build in each slot pool gets maxBuildTime, so that long builds finish although short ones keep arriving.
// ctx must end with the build.
func (s *Service) limitBuild(ctx context.Context, l *lane, owner string) bool {
	start, limit := time.Now(), maxBackgroundTime
	if l == s.seals {
		limit = maxSealTime
	} else if l.long {
		limit = maxBuildTime
	}
	for wait := min(limit, maxBackgroundTime); retry.Sleep(ctx, wait); wait = time.Second {
		select {
		case l.slots.longTurn <- struct{}{}:
			context.AfterFunc(ctx, func() { <-l.slots.longTurn })
			limit = maxBuildTime
		default:
		}
		// A reindex can pause others too, because its owner's slow seals wait for it.
		if took := time.Since(start); took >= limit && l.slots.waiting.Load() > 0 ||
			took >= maxBackgroundTime && s.segments.Memory.PausesOthers(owner) {
			return true
		}
	}
	return false
}

// defersIndexes reports whether the seal of seg has run out of time, and must leave its costly indexes to a later
// reindex. Such a seal is not stopped again.
func (s *Service) defersIndexes(seg *pb.Segment) bool {
	defers, demoted := s.demoted.Load(seg.Name)
	return demoted && defers.(bool)
}

// withoutCostlyIndexes returns a copy of def without the indexes that can take far longer than encoding the rows. A file
// that lacks them has an outdated layout, so each replica adds them by reindexing. If def has none, the result is def itself.
func withoutCostlyIndexes(def *schema.Table) *schema.Table {
	if ix := &def.Config.Indexing; len(ix.Text)+len(ix.JSON)+len(ix.Vector)+len(ix.StarTrees) == 0 && !ix.DefaultStarTree {
		return def
	}
	out := *def
	out.Config = new(*def.Config)
	ix := &out.Config.Indexing
	ix.Text, ix.JSON, ix.Vector, ix.StarTrees, ix.DefaultStarTree = nil, nil, nil, nil, false
	return &out
}

// awaitObsoleteBuild returns once seg is deleted, the star-trees of t change, or ctx is done.
func (s *Service) awaitObsoleteBuild(ctx context.Context, t *clusterview.Table, seg *pb.Segment) {
	_, _ = s.env.View.WaitFor(ctx, func(st *clusterview.State) bool {
		return st.Segment(seg.TableId, seg.Name) == nil || !hasStarTreesOf(st.Tables[seg.TableId], t.Def)
	})
}
