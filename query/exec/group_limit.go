package exec

import (
	"github.com/alluviumdb/alluvium/query/exec/group"
)

// fixGroups implements GROUP BY with LIMIT and no ORDER BY. It runs morsels on the first worker
// until there are enough groups, restricts the other workers to these groups, and returns the
// remaining morsels.
func (q *query) fixGroups(op *group.Operator, morsels []morsel, workers int) ([]morsel, error) {
	first, err := q.worker(0)
	if err != nil || !op.HasGroupLimit() {
		return morsels, err
	}
	base := first.sink.(*group.Sink)
	for ; len(morsels) > 0 && !base.Frozen(); morsels = morsels[1:] {
		if err := first.runMorsel(&morsels[0]); err != nil {
			return nil, err
		}
	}
	for i := 1; i < min(workers, len(morsels)); i++ {
		w, err := q.worker(i)
		if err != nil {
			return nil, err
		}
		if err := w.sink.(*group.Sink).Follow(base); err != nil {
			return nil, err
		}
	}
	return morsels, nil
}
