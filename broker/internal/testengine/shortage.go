package testengine

import (
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
)

// shortages simulates a lack of memory at chosen steps of a statement.
type shortages struct {
	mu    sync.Mutex
	steps uint64 // the lowest bit is set if the next step fails
}

// RunOutOfMemory makes step i of the following requests to servers fail with SQLSTATE 53200 if bit i of steps is set.
// Each batch of a request is a step, and so is its end. It returns the bits of the previous call that no step has reached.
func (c *Cluster) RunOutOfMemory(steps uint64) (unreached uint64) {
	s := &c.shortages
	s.mu.Lock()
	defer s.mu.Unlock()
	unreached, s.steps = s.steps, steps
	return unreached
}

// step returns err, unless it is nil and this step has been chosen to fail.
func (s *shortages) step(err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	fails := s.steps&1 == 1
	if s.steps >>= 1; fails && err == nil {
		return sqlerr.New(sqlerr.OutOfMemory, "simulated lack of memory")
	}
	return err
}

// batchStep is like step, but aborts, as a vector in the consumer of a batch would.
func (s *shortages) batchStep(err error) error {
	if shortage := s.step(nil); shortage != nil {
		sqlerr.Abort(shortage)
	}
	return err
}

// failingRunner adds the failures of Cluster.RunOutOfMemory to a runner.
type failingRunner struct {
	*runner
	*shortages
}

// RunLeaf implements rel.Leaves.
func (r failingRunner) RunLeaf(ctx *fn.Context, leaf *plan.Leaf, emit func(*column.Batch) error) error {
	return r.step(r.runner.RunLeaf(ctx, leaf, func(b *column.Batch) error { return r.batchStep(emit(b)) }))
}

// RunGroups implements rel.Leaves.
func (r failingRunner) RunGroups(ctx *fn.Context, leaf *plan.Leaf, pushdown *plan.GroupPushdown, emit func(*column.Batch, bool) error) error {
	return r.step(r.runner.RunGroups(ctx, leaf, pushdown, func(b *column.Batch, finished bool) error { return r.batchStep(emit(b, finished)) }))
}

// RunGather implements rel.Leaves.
func (r failingRunner) RunGather(ctx *fn.Context, g *rel.Gathering, emit func(*column.Batch) error) error {
	return r.step(r.runner.RunGather(ctx, g, func(b *column.Batch) error { return r.batchStep(emit(b)) }))
}
