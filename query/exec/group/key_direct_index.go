package group

import (
	"math"

	"github.com/alluviumdb/alluvium/query/exec/scan"
)

// These constants keep tableSlots and tableDirect arrays from being too sparse. They limit the
// number of slots per input row, summed over all workers.
const (
	largeSlotsPerRow  = 2
	largeDirectPerRow = 8
)

// planLarge replaces hashing with an array for a single high-cardinality dictionary key, unless the
// array would be too sparse.
func (p *tablePlan) planLarge(rows, workers float64, force bool) {
	if len(p.keys) != 1 || p.keys[0].kind != keyShared || p.kind != tablePacked && !force {
		return
	}
	size := p.keys[0].dict.Size()
	switch places := float64(size) * workers; {
	case places <= largeSlotsPerRow*rows:
		p.kind, p.size, p.strides = tableSlots, size, []uint64{1}
	case places <= largeDirectPerRow*rows:
		p.kind = tableDirect
	}
}

const (
	// minLargeSlots is the size from which the groups of a tableDense no longer fit in the CPU cache.
	minLargeSlots = 1 << 15
	// bytesPerSlot is a generous size for a group with up to four aggregates.
	bytesPerSlot = 256
)

// planLargeDense preallocates the groups of a large tableDense with a single key, by the rule of
// planLarge. That saves a cache miss per row. The groups also leave in the order of the dictionary, so
// that decoding and merging them reads memory sequentially.
func (op *Operator) planLargeDense() {
	p, limit := op.plan, op.inp.Mem.Limit
	if p.kind != tableDense || len(p.keys) != 1 || p.size < minLargeSlots {
		return
	}
	slots := int64(p.size * op.inp.maxWorkers())
	if float64(slots) <= largeSlotsPerRow*op.rows && (limit == 0 || slots*bytesPerSlot*int64(1+len(op.Calls)/4) <= limit) {
		p.kind = tableSlots
	}
}

// planNumberSlots preallocates a group for every number in the range of a single integer key, if each worker has at
// least a row for each. Serial IDs are dense, and millions of them have no global dictionary. Slots store neither keys nor
// hashes, so a partial aggregation need not flush them.
func (op *Operator) planNumberSlots() {
	hashed := op.plan
	if hashed.kind != tablePacked && hashed.kind != tableDirect || len(op.Keys) != 1 || op.Keys[0].kind != keyNumber || op.groupLimit > 0 {
		return
	}
	k := op.Keys[0]
	lo, hi, isColumn := op.inp.bounds(k.Expr)
	size := float64(uint64(hi)-uint64(lo)) + 2 // code 0 is NULL
	// A sorted key allows a streaming aggregation, which needs less memory still.
	if !isColumn || size < minLargeSlots && !op.inp.force || size*float64(op.inp.maxWorkers()) > op.rows ||
		!op.inp.countable() || op.inp.Leaf.HasPolicy || op.inp.sorted(k.Expr) {
		return
	}
	op.plan = &tablePlan{kind: tableSlots, keys: op.Keys, size: int(size), strides: []uint64{1}, rowsFrom: -1, width: 1}
	if op.denseExceedsQuota() {
		op.plan = hashed
	}
}

// maxDirectBits is the maximum width of a bit-packed group key that is used as an array index
// instead of being hashed. It limits the array to 1 MiB.
const maxDirectBits = 18

// planDirect replaces hashing with an array if the packed keys are short, as they are for time
// buckets and small integer ranges.
func (op *Operator) planDirect() {
	if op.plan.kind != tablePacked {
		return
	}
	width, sorted := 0, false
	for _, k := range op.Keys {
		width += k.bits()
		sorted = sorted || k.side == 0 && op.inp.sorted(k.Expr)
	}
	if width > maxDirectBits {
		return
	}
	// An array rules out streaming aggregation and radix partitioning, which keep memory bounded
	// with many groups. Do not use it if the input could be streamed or the groups might exceed the
	// quota.
	slots, quota := 1<<width, op.workerQuota()
	if sorted && slots > op.partitionThreshold || quota > 0 && quota < bytesPerSlot*int64(slots) {
		return
	}
	if slots <= maxRowsPerGroup*op.partitionThreshold && float64(slots*op.inp.maxWorkers()) <= largeSlotsPerRow*op.rows {
		op.plan.kind, op.plan.packedSlots = tableDirect, slots
	}
}

// maxGroups returns an upper bound on the number of groups, or 0 if there is none.
func (p *tablePlan) maxGroups() int { return max(p.size, p.packedSlots) }

// valueNanos is the estimated cost of evaluating an expression on one value.
const valueNanos = 100

// computeValues precomputes expensive per-dictionary expressions in parallel. Lazy evaluation would
// run on one worker and block the others.
func (inp *input) computeValues() error {
	type task struct {
		seg  *scan.Segment
		expr int
	}
	var tasks []task
	values := 0
	for i := range inp.Exprs {
		for _, flt := range inp.segs {
			if !flt.None && flt.Exprs[i].Mode == scan.ModeDict {
				tasks = append(tasks, task{flt.Segment, i})
				values += flt.Cols[flt.Exprs[i].Col].Values.N
			}
		}
	}
	workers := inp.Helpers.Workers(float64(values) * valueNanos)
	if workers == 1 || len(tasks) < 2 {
		return nil
	}
	return inp.Helpers.Parallel(len(tasks), workers, func(_, i int) error {
		tasks[i].seg.DictValues(tasks[i].expr)
		return inp.Ctx.Canceled()
	})
}

// canceled reports whether the query was cancelled.
func (inp *input) canceled() bool { return inp.Ctx.IsDone() }

// maxWorkers returns the maximum number of goroutines that may execute this scan.
func (inp *input) maxWorkers() int { return inp.Helpers.Workers(math.Inf(1)) }
