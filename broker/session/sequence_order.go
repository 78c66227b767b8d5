package session

import (
	"maps"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// callOrder rejects a statement whose sequence functions would observe that they are not called row
// by row. Expressions are evaluated for a whole batch at a time, so in SELECT nextval(s), currval(s)
// FROM t, all calls of nextval precede the first call of currval. Once one function has used a sequence
// for several rows or for a later row, no other function may therefore use it in the same
// statement.
//
// The zero value is ready to use, and is safe for concurrent use.
type callOrder struct {
	mu sync.Mutex
	// runs holds the latest run of each sequence by OID. The key 0 is for lastval, which is related to
	// every sequence.
	runs map[uint32]callRun
}

// callRun describes consecutive calls of one function for one sequence.
type callRun struct {
	function string
	repeated bool // there were several calls, which may belong to different rows
	row      int  // the position of the last call in its batch
}

// reset starts a new statement.
func (o *callOrder) reset() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.runs = nil
}

// add implements fn.Sequences.CheckCallOrder.
func (o *callOrder) add(function string, oid uint32, row int) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	related := []uint32{oid, 0}
	if oid == 0 {
		related = slices.Collect(maps.Keys(o.runs))
	}
	for _, id := range related {
		switch run := o.runs[id]; {
		case run.function == function:
		case run.repeated || row < run.row:
			return sqlerr.New(sqlerr.FeatureNotSupported,
				"a statement cannot combine nextval, currval, lastval and setval on the same sequence for more than one row").
				WithHint("Call nextval in a subquery and refer to its result, or use separate statements.")
		default:
			delete(o.runs, id)
		}
	}
	if o.runs == nil {
		o.runs = map[uint32]callRun{}
	}
	_, continues := o.runs[oid]
	o.runs[oid] = callRun{function, continues, row}
	return nil
}
