package rel

import (
	"errors"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/plan"
)

// ErrTooManyGroups is wrapped by the error of a server that ran out of memory although it could have
// returned partial aggregates instead of finalizing its groups. The rest of the query then asks only for
// partial aggregates.
var ErrTooManyGroups = errors.New("the groups do not fit in the memory of a server")

// restartable runs a subplan, and can start over with an equivalent one until it has returned its first
// batch (Markl et al., "Robust Query Processing through Progressive Optimization", 2004). No other code
// changes the plan of a running query.
type restartable struct {
	operator
	builder *builder
	// next chooses the subplan to start over with, like Env.Replan.
	next    func(cause error) (plan.Node, error)
	isRoot  bool
	started bool // the first call of Next has returned
}

func (r *restartable) Open() error {
	r.started = false
	err := resource.Abortable(r.operator.Open)
	if err != nil {
		_, err = r.restart(err)
	}
	return err
}

func (r *restartable) Next() (*column.Batch, error) {
	for !r.started {
		var b *column.Batch // a vector that cannot grow aborts, which is a cause like any other error
		err := resource.Abortable(func() (err error) { b, err = r.operator.Next(); return err })
		if restarted, err := r.restart(err); !restarted || err != nil {
			r.started = true
			return b, err
		}
	}
	return r.operator.Next()
}

// restart opens the next subplan. If there is none, it returns false and cause, which may be nil.
func (r *restartable) restart(cause error) (bool, error) {
	n, err := r.next(cause)
	if n == nil || err != nil {
		return false, err
	}
	q := r.builder.q
	if errors.Is(cause, ErrTooManyGroups) {
		q.statesOnly.Store(true)
	}
	if r.operator.Close(); r.isRoot {
		q.reset()
	}
	// Reserve returns the freed memory to the pool, which servers in this process share.
	if err := q.Mem.Reserve(0); err != nil {
		return false, err
	}
	op, err := r.builder.Build(n)
	if err != nil {
		return false, err
	}
	r.operator = op
	return true, r.Open()
}
