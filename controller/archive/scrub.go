package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

const (
	// ScrubPeriod is how often a Writer lists the latest snapshot and its journals, which takes one
	// request. Listing the whole restore window takes about 45 requests for each day of it.
	ScrubPeriod    = 15 * time.Second
	fullListPeriod = 10 * time.Minute
	// A Writer reads an object back when it is new, when it has been modified, and once per
	// verifyPeriod. readsPerScrub limits how long these reads delay the next write.
	verifyPeriod  = time.Hour
	readsPerScrub = 16
)

// Scrub finds the latest archived state and checks that it can be restored, unless that was done
// within ScrubPeriod. If the state cannot be restored, Fault reports why, and the next Write repairs
// the archive with a snapshot. Scrub returns ErrForked if the archive has a state that the log has
// never had.
func (w *Writer) Scrub(ctx context.Context) error {
	if time.Since(w.scrubbed) >= ScrubPeriod {
		return w.scrubNow(ctx)
	}
	return w.forkError()
}

// Fault returns ErrForked or ErrDamaged if the last scrub found a fault that persists, and otherwise
// nil.
func (w *Writer) Fault() error { return cmp.Or(w.forkError(), w.damage) }

func (w *Writer) forkError() error {
	if w.foreign == nil {
		return nil
	}
	return fmt.Errorf("%w: the deep store has %s, which the controllers' log lacks (%s)", ErrForked, w.foreign.Position, w.foreign.key())
}

func (w *Writer) scrubNow(ctx context.Context) error {
	started := time.Now()
	objects, from := timeline{}, uint64(0)
	if len(w.chain) > 0 && w.foreign == nil && started.Sub(w.listed) < fullListPeriod {
		objects, from = maps.Clone(w.objects), w.chain[0].Index
	}
	if err := objects.update(ctx, w.store, w.cluster, from); err != nil {
		return err
	}
	if from == 0 {
		w.listed = started
	}
	// Remember a foreign object, because the log entry that disproves it is compacted eventually.
	if w.foreign == nil || objects[w.foreign.hash] == nil {
		w.foreign = w.findForeign(objects)
	}
	if w.scrubbed = started; w.foreign != nil {
		return w.forkError()
	}
	w.objects = objects
	switch head := objects.head(); {
	case head != nil && (w.head == nil || head.Index > w.head.Index): // written by another Writer
		w.head, w.secretChecked = head, false
		if w.chain, w.damage = objects.completeChain(head); w.damage == nil && !w.mayExtend(ctx) {
			w.chain = nil
		}
	case len(w.chain) == 0: // a snapshot is due already
	case objects[w.head.hash] == nil:
		w.damage = fmt.Errorf("%w: %s is missing", ErrDamaged, w.head.key())
	default:
		if w.chain, w.damage = objects.completeChain(objects[w.head.hash]); w.damage == nil {
			w.damage = w.verifyChain(ctx)
		}
	}
	if w.damage != nil {
		w.chain = nil
	}
	return nil
}

// findForeign returns an object whose state the log has never had, or nil. It is enough to look at
// the tips, because an object belongs to the same history as its parent.
func (w *Writer) findForeign(objects timeline) *object {
	for _, o := range objects.tips() {
		if own := w.log.Position(o.Index); own.Index == 0 || own.Disproves(o.Position) {
			return o
		}
	}
	return nil
}

// mayExtend reports whether journals may be added to an intact chain that another writer has left.
// The log must prove that the head belongs to its history. The snapshot must have the current
// cluster key, so that a restore does not need an old one.
func (w *Writer) mayExtend(ctx context.Context) bool {
	if !w.head.exact() || !w.log.Position(w.head.Index).exact() {
		return false
	}
	key := w.store.ClusterKey()
	if key == "" {
		return true
	}
	info, err := w.store.Head(ctx, w.chain[0].key())
	return err == nil && info.EncryptedBy == key
}

// verifyChain reads the objects of the chain that are due, and returns ErrDamaged if one is corrupt.
func (w *Writer) verifyChain(ctx context.Context) error {
	if time.Since(w.verifiedSince) >= verifyPeriod {
		w.verified, w.verifiedSince = map[string]string{}, time.Now()
	}
	var due []*object
	for _, o := range w.chain {
		if version, known := w.verified[o.hash]; !known {
			due = append(due, o)
		} else if version != o.stored.Version {
			due = slices.Insert(due, 0, o)
		}
	}
	for _, o := range due[:min(len(due), readsPerScrub)] {
		// Any other error says nothing about the object, so the next scrub reads it again.
		if err := o.get(ctx, w.store, nil); errors.Is(err, ErrDamaged) {
			return err
		} else if err == nil {
			w.verified[o.hash] = o.stored.Version
		}
	}
	return nil
}
