package build

import "cmp"

// A text or JSON index may take most of the pool, and Footprint only extrapolates its size from a sample. Seals, reindexes
// and merges run side by side, so only one of their indexes at a time may exceed 1/largeIndexShare of plan.maxBytes.
const largeIndexShare = 8

// limitIndex returns the Stop function for an index builder whose memory is size(). That function waits for the
// pool's turn once the index is large. The caller must call done when it no longer needs the builder.
func (p *plan) limitIndex(size func() int64) (stop func() error, done func()) {
	if p.maxBytes == 0 {
		return p.stop, func() {}
	}
	var release func()
	var err error
	stop = func() error {
		if release == nil && err == nil && size() > p.maxBytes/largeIndexShare {
			release, err = p.awaitTurn()
		}
		return cmp.Or(p.stop(), err)
	}
	return stop, func() {
		if release != nil {
			release()
		}
	}
}
