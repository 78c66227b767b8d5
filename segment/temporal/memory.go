package temporal

import "github.com/alluviumdb/alluvium/segment/temporal/offheap"

// workspace tracks the resources that one call of a Table method holds until it returns. Results
// must not reference them.
type workspace struct {
	pinned   []*indexed
	spilled  []offheap.Allocation
	reserved int64
	endTurn  func() // from Query.AwaitSpillTurn
}

// temporary returns n zeroed, pointer-free items that are valid until r is closed. They are charged
// to the query or, if the query is short of memory, to the table's Memory.
func temporary[T any](r *resolver, n int) ([]T, error) {
	bytes := offheap.BytesOf[T](n)
	if r.t.alloc.Maps(bytes) && r.q.UnderPressure != nil && r.q.UnderPressure(bytes) {
		if err := r.awaitSpillTurn(); err != nil {
			return nil, err
		}
		arr, err := offheap.NewArray[T](r.t.alloc, n)
		r.work.spilled = append(r.work.spilled, arr.Mem)
		return arr.Items, err
	}
	if err := r.reserveTemporary(bytes); err != nil {
		return nil, err
	}
	return make([]T, n), nil
}

// awaitSpillTurn waits until r may spill. The turn lasts until r is closed.
func (r *resolver) awaitSpillTurn() (err error) {
	if r.work.endTurn == nil && r.q.AwaitSpillTurn != nil {
		r.work.endTurn, err = r.q.AwaitSpillTurn()
	}
	return err
}

// reserveTemporary reserves memory until r is closed.
func (r *resolver) reserveTemporary(bytes int64) error {
	err := r.reserve(bytes)
	if err == nil {
		r.work.reserved += bytes
	}
	return err
}

// releaseTo shrinks the temporary reservation to the given size.
func (r *resolver) releaseTo(bytes int64) {
	if r.q.Reserve != nil && bytes < r.work.reserved {
		_ = r.q.Reserve(bytes - r.work.reserved) // releasing never fails
	}
	r.work.reserved = bytes
}

// close releases the workspace. It must be deferred, because segment reads can panic.
func (r *resolver) close() {
	for _, s := range r.sources {
		// Output columns still reference the source, so clear its pointers into the index, which
		// may be freed once it is unpinned.
		s.keys, s.times, s.ix = nil, nil, nil
		unload(s.seg)
	}
	r.t.unpin(r.work.pinned)
	offheap.FreeAll(r.work.spilled)
	if r.work.endTurn != nil {
		r.work.endTurn()
	}
	r.releaseTo(0)
}
