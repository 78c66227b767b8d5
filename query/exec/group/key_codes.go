package group

import (
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/order"
	"github.com/alluviumdb/alluvium/query/plan"
)

// minCodedGroups is the number of groups from which keys are returned as codes. A smaller result gains little,
// and identical queries can share it only if it has strings.
const minCodedGroups = 1 << 16

// outputCodes records which string keys the partial groups have as dictionary codes. The first batch decides,
// because only then is the number of groups known.
type outputCodes struct {
	requests []*plan.CodeRequest
	once     sync.Once
	// ranks maps the codes of a key to positions in the dictionary of its request, by output column.
	ranks map[int][]int32
	err   error
}

// RequestCodes allows the operator to return the keys of partial groups as dictionary codes. It must be
// called before the scan.
func (op *Operator) RequestCodes(requests []*plan.CodeRequest) { op.coded.requests = requests }

// chooseCodes answers the requests if no earlier call has.
func (s *Sink) chooseCodes() error {
	op, c := s.op, &s.op.coded
	if len(c.requests) == 0 {
		return nil
	}
	c.once.Do(func() {
		groups := s.expectedGroups()
		// The dictionaries take memory, and receivers buffer coded groups until all senders have begun.
		if groups < minCodedGroups && !op.inp.force || op.inp.Mem.UnderPressure() {
			return
		}
		c.ranks = map[int][]int32{}
		for _, req := range c.requests {
			if key := op.Outs[req.Column].Key; key >= 0 && c.err == nil {
				c.ranks[req.Column], c.err = op.answer(req, op.Keys[key], groups)
			}
		}
	})
	return c.err
}

// answer sets the dictionary of req to the sorted values of k, and returns the position of each code in it.
// It returns nil if the request's limits rule that out.
func (op *Operator) answer(req *plan.CodeRequest, k *Key, groups float64) ([]int32, error) {
	if k.kind != keyShared || k.side > 0 {
		return nil, nil
	}
	n := k.dict.Size() - 1
	if n == 0 || float64(n)*req.MinRepeats > groups || k.dict.CopyBytes(n) > req.MaxBytes {
		return nil, nil
	}
	values := column.New(k.Type, n)
	values.SetAccount(op.inp.Ctx.Account())
	if k.dict.Decode(groupRange(1, n+1), values); !req.Accepts(values) {
		return nil, nil
	}
	sorted, err := order.SortChecked(n, []order.Key{{Vec: values}}, op.inp.Ctx.Canceled)
	if err != nil {
		return nil, err
	}
	rows, ranks := sorted.Rows, make([]int32, n+1)
	if rows == nil {
		rows = groupRange(0, n)
	}
	for rank, row := range rows {
		ranks[row+1] = int32(rank)
	}
	dictionary := &column.Vector{}
	kernel.Gather(values, rows, dictionary)
	req.Dictionary = dictionary
	return ranks, nil
}

// partialKey is keyVector for a batch of partial groups, whose keys may be codes.
func (s *Sink) partialKey(col int, groups []uint32) (*column.Vector, error) {
	ranks := s.op.coded.ranks[col]
	if ranks == nil {
		return s.keyVector(col, groups)
	}
	v := column.New(schema.Int32, len(groups))
	v.Resize(len(groups))
	for i, code := range s.table.dictionaryCodes(s.op.Outs[col].Key, groups) {
		if v.Int32s[i] = ranks[code]; code == 0 {
			v.SetNull(i)
		}
	}
	return v, nil
}

// expectedGroups estimates how many groups the operator returns in all, when s is about to emit its own.
func (s *Sink) expectedGroups() float64 {
	switch {
	case s.parent != nil || s.op.partitioned:
		return float64(s.table.n) * numPartitions
	case s.passing.sample != nil:
		return s.op.rows
	}
	if live := s.table.live(); live != nil {
		return float64(len(live))
	}
	return float64(s.table.n)
}
