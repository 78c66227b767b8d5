package jobstate

import (
	"iter"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state/sortedmap"
)

// loadKey returns the key under which Tracker.loadKeys indexes a load's idempotency key.
func loadKey(tableID uint32, key string) string { return sortedmap.Key32(tableID) + key }

// Load returns the load with that id, nil if there is none.
func (w *Tracker) Load(id uint64) *pb.Load {
	l, _ := w.loads.Get(sortedmap.Key64(id))
	return l
}

// Loads iterates over the loads, oldest first.
func (w *Tracker) Loads() iter.Seq[*pb.Load] { return sortedmap.Values(w.loads, "") }

// JobLoads iterates, oldest first, over the loads of a background job. Each load records one
// attempt to run one of the job's subtasks.
func (w *Tracker) JobLoads(job uint64) iter.Seq[*pb.Load] {
	return func(yield func(*pb.Load) bool) {
		for _, l := range sortedmap.From(w.loads, sortedmap.Key64(job)) {
			if l.Job == job && !yield(l) {
				return
			}
		}
	}
}

// TableLoads iterates over the loads of a table, oldest first.
func (w *Tracker) TableLoads(tableID uint32) iter.Seq[*pb.Load] {
	return func(yield func(*pb.Load) bool) {
		for l := range w.Loads() {
			if l.TableId == tableID && !yield(l) {
				return
			}
		}
	}
}

// LoadOfKey returns the latest load with the given idempotency key, or nil if there is none.
func (w *Tracker) LoadOfKey(tableID uint32, key string) *pb.Load {
	id, ok := w.loadKeys.Get(loadKey(tableID, key))
	if !ok {
		return nil
	}
	return w.Load(id)
}

// SetLoad stores a load and indexes its key.
func (w *Tracker) SetLoad(l *pb.Load) {
	w.loads.Set(sortedmap.Key64(l.Id), l)
	if known, _ := w.loadKeys.Get(loadKey(l.TableId, l.Key)); known <= l.Id {
		w.loadKeys.Set(loadKey(l.TableId, l.Key), l.Id)
	}
}

// DropLoad deletes a load.
func (w *Tracker) DropLoad(l *pb.Load) {
	w.loads.Delete(sortedmap.Key64(l.Id))
	if id, _ := w.loadKeys.Get(loadKey(l.TableId, l.Key)); id == l.Id {
		w.loadKeys.Delete(loadKey(l.TableId, l.Key))
	}
}

// DropLoadsOf deletes the loads of a dropped table.
func (w *Tracker) DropLoadsOf(tableID uint32) {
	for _, l := range slices.Collect(w.TableLoads(tableID)) {
		w.DropLoad(l)
	}
}

// dropSwaps deletes the records of a finished job's subtask attempts, provided that their leftover
// files have been cleaned up.
func (w *Tracker) dropSwaps(j *pb.Job) {
	for _, l := range slices.Collect(w.JobLoads(j.Number)) {
		if l.Tidied {
			w.DropLoad(l)
		}
	}
}
