package scatter

import (
	"errors"
	"slices"

	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// maxFruitlessResumes limits how often in a row a result is resumed without delivering a new row.
const maxFruitlessResumes = 3

// resumer lets a leaf or an exchange continue after a server has failed in the middle of its result.
//
// Replicas return rows in different orders, and may divide them into different segments, so no position
// in the result carries over. The resumer instead logs a fingerprint of each row that it delivers. After
// a failure, the runner repeats the whole execution on the same table versions, and the resumer drops
// one row for each logged fingerprint.
//
// INVARIANT: the delivered rows are a part of one execution's result. The resumer holds new rows back
// until the repeated execution has produced every delivered row again. If it never does, for example
// because of random(), the statement fails without having returned a duplicate.
//
// Partial aggregates differ between executions. The resumer holds them back until an execution has
// succeeded, which delays no client because they must all be merged first.
//
// Its methods must not be called concurrently.
type resumer struct {
	ctx  *fn.Context
	emit func(b *column.Batch, finished bool) error
	// aggregates is true if the batches are groups: finished ones, or partial aggregates.
	aggregates bool
	// anySubset is true if each execution may pick other rows, and the broker applies the limit again.
	// The result then need not contain the delivered rows, which are still rows of the table.
	anySubset bool
	// active is true while the result can be resumed. Without a second replica, it never is.
	active bool

	delivered fingerprintLog
	partials  heldBatches
	// During a repeated execution, unmatched has the delivered rows that it has not produced yet, and
	// fresh has its new rows. Otherwise unmatched is nil.
	unmatched *fingerprintSet
	fresh     heldBatches
	cause     error // the failure that interrupted the last execution
	fruitless int   // executions that were interrupted since the last delivery
}

// newResumer returns a resumer for the result of a leaf, or of an exchange stage if leaf is nil. The
// caller must close it.
func (r *runner) newResumer(ctx *fn.Context, leaf *plan.Leaf, emit func(*column.Batch, bool) error) *resumer {
	rs := &resumer{ctx: ctx, emit: emit}
	rs.delivered.log.spill, rs.partials.log.spill, rs.fresh.log.spill = r.opt.Spill, r.opt.Spill, r.opt.Spill
	rs.partials.memory.account, rs.fresh.memory.account = ctx.Memory, ctx.Memory
	if leaf != nil {
		volatile := func(e plan.Expr) bool { return plan.Contains(e, plan.IsVolatileCall) }
		rs.aggregates = leaf.Aggregate
		rs.anySubset = !leaf.Aggregate && leaf.Limit >= 0 && leaf.Sample == nil &&
			!exchangesBuildSides(leaf) && !slices.ContainsFunc(leaf.Output, volatile)
	}
	return rs
}

// routed activates the resumer if another replica could take over one of the parts. Call it before
// an execution starts. rs may be nil.
func (rs *resumer) routed(parts []routing.Assignment) {
	if rs != nil && !rs.active {
		rs.active = slices.ContainsFunc(parts, func(asg routing.Assignment) bool { return asg.Replicated })
	}
}

// put receives a batch from the current execution.
func (rs *resumer) put(b *column.Batch, finished bool) error {
	switch {
	case !rs.active:
		return rs.emit(b, finished)
	case rs.aggregates && !finished:
		return rs.holdPartial(b)
	case rs.unmatched == nil:
		return rs.deliver(b)
	}
	if b = rs.unmatched.remove(b); b.N > 0 {
		if err := rs.fresh.add(b); err != nil {
			return rs.cannotResume(err)
		}
	}
	if rs.unmatched.left > 0 {
		return nil
	}
	return rs.endMatching()
}

// holdPartial keeps partial aggregates. If there is no room, it gives up the ability to resume instead.
func (rs *resumer) holdPartial(b *column.Batch) error {
	err := rs.partials.add(b)
	switch {
	case err == nil:
		return nil
	case rs.unmatched != nil:
		return rs.cannotResume(err)
	}
	rs.active = false
	return rs.partials.drain(rs.emitPartial)
}

func (rs *resumer) emitPartial(b *column.Batch) error { return rs.emit(b, false) }

// deliver logs and emits rows or finished groups. If the log is full, the result merely cannot be resumed.
func (rs *resumer) deliver(b *column.Batch) error {
	rs.fruitless = 0
	if rs.active && rs.delivered.add(b) != nil {
		rs.active = false
		rs.delivered.log.reset() // leave the space to the statement's operators
	}
	err := rs.emit(b, rs.aggregates)
	rs.active = rs.active && err == nil // a failure of the consumer is final
	return err
}

// endMatching delivers the rows that a repeated execution has held back.
func (rs *resumer) endMatching() error {
	rs.unmatched.close()
	rs.unmatched = nil
	return rs.fresh.drain(rs.deliver)
}

// finish delivers what is held back, after an execution has succeeded.
func (rs *resumer) finish() error {
	if rs.unmatched != nil {
		if !rs.anySubset {
			return rs.cannotResume(errors.New("the repeated query did not produce the same rows"))
		}
		if err := rs.endMatching(); err != nil {
			return err
		}
	}
	return rs.partials.drain(rs.emitPartial)
}

// restart prepares for another execution after the failure cause. If it returns an error, the
// statement must fail with that error.
func (rs *resumer) restart(cause error) (err error) {
	if rs.fruitless++; !rs.active || rs.fruitless > maxFruitlessResumes {
		return cause
	}
	rs.cause = cause
	rs.discardHeld()
	if rs.unmatched, err = rs.delivered.load(rs.ctx.Memory); err != nil {
		return rs.cannotResume(err)
	}
	return nil
}

// cannotResume gives up, and returns the failure that interrupted the result.
func (rs *resumer) cannotResume(why error) error {
	err := sqlerr.New(sqlerr.Code(rs.cause), "%w", rs.cause).WithDetail("The result could not be continued on another replica: %v.", why)
	// Other servers may still send rows, which must not reach the client unchecked.
	rs.emit, rs.active = func(*column.Batch, bool) error { return err }, false
	return err
}

func (rs *resumer) discardHeld() {
	rs.partials.reset()
	rs.fresh.reset()
	rs.unmatched.close()
	rs.unmatched = nil
}

func (rs *resumer) close() {
	rs.discardHeld()
	rs.delivered.log.reset()
}

// pinInterrupted makes later scans of a table read the version that the interrupted scan l was reading.
// of is the original leaf, as for recordSnapshot.
func (r *runner) pinInterrupted(ctx *fn.Context, of *plan.Leaf, l *leafRun) error {
	if l.src.at != nil || l.leaf.Temporal != nil {
		return nil // a snapshot or a commit number already determines the rows
	}
	if hasStreamPartitions(l.src.st.Tables[l.leaf.Table.ID]) {
		// A partition without a position has not contributed any unsealed row, so any position will do.
		now, err := r.positions(ctx, l.leaf.Table)
		if err != nil {
			return err
		}
		for _, end := range now.Ends {
			if !schema.IsWritePartition(end.Partition) && !l.hasReadPosition(end.Partition) {
				l.recordReadPosition(end.Partition, end.Seq)
			}
		}
	}
	r.recordSnapshot(of, l)
	return nil
}
