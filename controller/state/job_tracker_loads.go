package state

import (
	"iter"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
)

// loadKey returns the key under which jobTracker.loadKeys indexes a load's idempotency key.
func loadKey(tableID uint32, key string) string { return key32(tableID) + key }

// Load returns the load with that id, nil if there is none.
func (tr *jobTracker) Load(id uint64) *pb.Load {
	l, _ := tr.loads.Get(key64(id))
	return l
}

// Loads iterates over the loads, oldest first.
func (tr *jobTracker) Loads() iter.Seq[*pb.Load] { return valuesWithPrefix(tr.loads, "") }

// JobLoads iterates, oldest first, over the loads of a background job. Each load records one
// attempt to run one of the job's subtasks.
func (tr *jobTracker) JobLoads(job uint64) iter.Seq[*pb.Load] {
	return func(yield func(*pb.Load) bool) {
		for _, l := range entriesFrom(tr.loads, key64(job)) {
			if l.Job == job && !yield(l) {
				return
			}
		}
	}
}

// TableLoads iterates over the loads of a table, oldest first.
func (tr *jobTracker) TableLoads(tableID uint32) iter.Seq[*pb.Load] {
	return valuesWithPrefix(tr.tableLoads, key32(tableID))
}

// LoadOfKey returns the latest load with the given idempotency key, or nil if there is none.
func (tr *jobTracker) LoadOfKey(tableID uint32, key string) *pb.Load {
	id, ok := tr.loadKeys.Get(loadKey(tableID, key))
	if !ok {
		return nil
	}
	return tr.Load(id)
}

// SetLoad stores a load and indexes its key.
func (tr *jobTracker) SetLoad(l *pb.Load) {
	tr.loads.Set(key64(l.Id), l)
	tr.tableLoads.Set(key32(l.TableId)+key64(l.Id), l)
	if known, _ := tr.loadKeys.Get(loadKey(l.TableId, l.Key)); known <= l.Id {
		tr.loadKeys.Set(loadKey(l.TableId, l.Key), l.Id)
	}
}

// DropLoad deletes a load.
func (tr *jobTracker) DropLoad(l *pb.Load) {
	tr.loads.Delete(key64(l.Id))
	tr.tableLoads.Delete(key32(l.TableId) + key64(l.Id))
	if id, _ := tr.loadKeys.Get(loadKey(l.TableId, l.Key)); id == l.Id {
		tr.loadKeys.Delete(loadKey(l.TableId, l.Key))
	}
}

// DropLoadsOf deletes the loads of a dropped table.
func (tr *jobTracker) DropLoadsOf(tableID uint32) {
	for _, l := range slices.Collect(tr.TableLoads(tableID)) {
		tr.DropLoad(l)
	}
}

// dropSwaps deletes the records of a finished job's subtask attempts, provided that their leftover
// files have been cleaned up.
func (tr *jobTracker) dropSwaps(j *pb.Job) {
	for _, l := range slices.Collect(tr.JobLoads(j.Number)) {
		if l.Cleaned {
			tr.DropLoad(l)
		}
	}
}
