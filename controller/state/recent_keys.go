package state

import (
	"bytes"
	"encoding/binary"
	"iter"
	"math"
	"sort"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// recentKeys enforces unique and foreign key constraints with optimistic concurrency control. A
// broker checks a transaction's keys against the rows in its snapshot. At commit, recentKeys checks
// them against the writes committed after that snapshot. The cluster state contains no rows, so
// recentKeys stores hashes of recently written keys. A hash collision causes only a retry.
//
// A table has two histories: the keys and references of the rows that were added to it, and the
// parent keys that were freed, which its rows must no longer reference.
type recentKeys struct {
	records sortedMap[*pb.WrittenKeys] // by history and position
	// weights holds the total weight of each history's records, and oversized repeats the entries
	// that exceed guaranteedKeys. Both are derived from records.
	weights, oversized sortedMap[uint64]
	// smallWeight is the total weight of the histories that are not oversized.
	smallWeight uint64
}

// Limits of the histories, as weights (see weightOfKeys). A transaction whose snapshot is older than
// a history cannot be checked for conflicts and must retry.
const (
	// guaranteedKeys is how much each history retains regardless of its age, as long as the histories
	// within that size fit in half of the limit together. A user can create thousands of tables.
	guaranteedKeys = 1 << 17
	// Larger histories retain their records for keyRetention, so that large commits and long
	// transactions can overlap. They share the other half.
	keyRetention = 15 * time.Minute
	// maxRecentKeys is the largest limit of all histories together. A command can lower it (pb.BufferLimits).
	maxRecentKeys = 1 << 24
)

// historyKey returns the key prefix of one of a table's histories.
func historyKey(tableID uint32, freed bool) string {
	if freed {
		return key32(tableID) + "f"
	}
	return key32(tableID) + "a"
}

func recordKey(k *pb.WrittenKeys) string { return historyKey(k.TableId, k.Freed) + key64(k.Position) }

// between iterates over the records of a history whose position is in [from, to).
func (r *recentKeys) between(history string, from, to uint64) iter.Seq[*pb.WrittenKeys] {
	return func(yield func(*pb.WrittenKeys) bool) {
		end := history + key64(to)
		for key, k := range entriesFrom(r.records, history+key64(from)) {
			if key >= end || !yield(k) {
				return
			}
		}
	}
}

// Check returns a conflict if a concurrent commit may have inserted one of the new keys, referenced
// one of the freed keys or freed one of the referenced keys. written counts the rows that other
// transactions have ever written to the table, and index is the log index of the commit.
func (r *recentKeys) Check(tab *pb.Table, w *pb.KeyWrites, written, index uint64) error {
	switch {
	case w == nil:
		return nil
	case len(w.Hashes)%8+len(w.Referenced)%8+len(w.Freed)%8 != 0:
		return apierr.Invalid("table %q: key hashes must be 8 bytes each", tab.Name)
	case w.RequireNoInserts && written != w.Written:
		return apierr.Conflict("table %q: rows were written by a concurrent transaction", tab.Name)
	}
	if w.Any || w.AnyFreed || len(w.Hashes)+len(w.Freed) > 0 {
		for k := range r.between(historyKey(tab.Id, false), w.Written, written) {
			if k.Evicted || k.Any || w.Any || intersect(k.Hashes, w.Hashes) {
				return apierr.Conflict("table %q: a concurrent transaction wrote rows that may have the same key", tab.Name)
			}
			if w.AnyFreed && len(k.Referenced) > 0 || intersect(k.Referenced, w.Freed) {
				return apierr.Conflict("table %q: a concurrent transaction wrote rows that may reference a deleted key", tab.Name)
			}
		}
	}
	if w.ReferencedIndex > 0 {
		for k := range r.between(historyKey(tab.Id, true), w.ReferencedIndex+1, index) {
			if w.Any || len(w.Referenced) > 0 && (k.Evicted || k.Any) || intersect(k.Hashes, w.Referenced) {
				return apierr.Conflict("table %q: a concurrent transaction may have deleted a key that the new rows reference", tab.Name)
			}
			if k.Evicted || k.Any && bytes.Equal(k.Hashes, restartMarker) {
				return apierr.Conflict("table %q: a concurrent transaction may have truncated the table and restarted the sequence that numbered the new rows", tab.Name)
			}
		}
	}
	return nil
}

// Record stores the key hashes of a commit to a table for later conflict checks. written is the
// number of rows that were written to the table before.
func (r *recentKeys) Record(e logEntry, w *pb.TableWrites, written uint64) {
	now, keys := e.Command.TimeMicros, w.Keys
	if len(w.Blocks) > 0 && (keys.GetAny() || len(keys.GetHashes())+len(keys.GetReferenced()) > 0) {
		r.Restore(&pb.WrittenKeys{TableId: w.TableId, Position: written, TimeMicros: now, Hashes: keys.Hashes, Any: keys.Any, Referenced: keys.Referenced})
	}
	// A referenced table can be truncated only together with the tables that reference it, so a
	// truncation may have freed any of the parent keys.
	if all := w.Truncate || keys.GetAnyFreed(); all || len(keys.GetFreed()) > 0 {
		k := &pb.WrittenKeys{TableId: w.TableId, Freed: true, Position: e.Index, TimeMicros: now, Hashes: keys.GetFreed(), Any: all}
		if _, ok := r.records.Get(recordKey(k)); ok { // an earlier command of the same transaction has freed keys too
			k.Hashes, k.Any = nil, true
		}
		r.Restore(k)
	}
	limit := bufferLimit(e.Limits.GetRecentKeyBytes(), 8*maxRecentKeys) / 8
	r.trim(now, limit/2)
	r.trimSmall(limit / 2)
}

// restartMarker takes the place of the hashes, which are otherwise unused, in the record of a truncation that has
// restarted a sequence. It fails even the rows that have a ReferencedIndex but reference no key.
var restartMarker = make([]byte, 8)

// MarkRestart records that the log entry with the given index has changed a sequence of a table. It does
// nothing unless that entry has also truncated the table.
func (r *recentKeys) MarkRestart(tableID uint32, index uint64) {
	if k, ok := r.records.Get(historyKey(tableID, true) + key64(index)); ok && k.Any {
		k = clone(k)
		k.Hashes = restartMarker
		r.Restore(k)
	}
}

// trim evicts the oldest records of the oversized histories until the limits hold.
func (r *recentKeys) trim(now int64, limit uint64) {
	for {
		var oldest *pb.WrittenKeys
		var total uint64
		for history, weight := range entriesWithPrefix(r.oversized, "") {
			total += weight
			oldest = r.olderOf(oldest, history)
		}
		if oldest == nil || total <= limit && now-oldest.TimeMicros < keyRetention.Microseconds() {
			return
		}
		r.evict(oldest)
	}
}

// trimSmall evicts the oldest records of the histories that are not oversized until their weight is at most limit.
func (r *recentKeys) trimSmall(limit uint64) {
	const batchWeight = guaranteedKeys / 32 // each search visits every history, so it evicts at least this much
	for r.smallWeight > limit {
		var oldest *pb.WrittenKeys
		for history, weight := range entriesWithPrefix(r.weights, "") {
			if weight <= guaranteedKeys {
				oldest = r.olderOf(oldest, history)
			}
		}
		if oldest == nil {
			return
		}
		last, weight := oldest, int64(0)
		for k := range r.between(historyKey(oldest.TableId, oldest.Freed), oldest.Position, math.MaxUint64) {
			if last, weight = k, weight+weightOfKeys(k); weight >= batchWeight {
				break
			}
		}
		r.evict(last)
	}
}

// olderOf returns the older of a history's first record and other, which may be nil. It ignores eviction markers.
func (r *recentKeys) olderOf(other *pb.WrittenKeys, history string) *pb.WrittenKeys {
	for k := range valuesWithPrefix(r.records, history) {
		if k.Evicted {
			continue
		}
		if other == nil || k.TimeMicros < other.TimeMicros {
			return k
		}
		break
	}
	return other
}

// evict replaces a record and all earlier ones of its history with a marker.
func (r *recentKeys) evict(last *pb.WrittenKeys) {
	for k := range r.between(historyKey(last.TableId, last.Freed), 0, last.Position+1) {
		r.remove(k)
	}
	r.Restore(&pb.WrittenKeys{TableId: last.TableId, Freed: last.Freed, Position: last.Position, Evicted: true})
}

// Restore adds a record, such as one that Snapshot emitted.
func (r *recentKeys) Restore(k *pb.WrittenKeys) {
	if old, ok := r.records.Get(recordKey(k)); ok {
		r.remove(old)
	}
	r.records.Set(recordKey(k), k)
	r.addWeight(k, weightOfKeys(k))
}

func (r *recentKeys) remove(k *pb.WrittenKeys) {
	r.records.Delete(recordKey(k))
	r.addWeight(k, -weightOfKeys(k))
}

// addWeight changes the weight of the history that k belongs to.
func (r *recentKeys) addWeight(k *pb.WrittenKeys, delta int64) {
	history := historyKey(k.TableId, k.Freed)
	weight, _ := r.weights.Get(history)
	if weight <= guaranteedKeys {
		r.smallWeight -= weight
	}
	if weight += uint64(delta); weight == 0 {
		r.weights.Delete(history)
	} else {
		r.weights.Set(history, weight)
	}
	if weight > guaranteedKeys {
		r.oversized.Set(history, weight)
	} else {
		r.oversized.Delete(history)
		r.smallWeight += weight
	}
}

// weightOfKeys returns the number of hashes in k plus a fixed overhead.
func weightOfKeys(k *pb.WrittenKeys) int64 { return int64(len(k.Hashes)+len(k.Referenced))/8 + 32 }

// DropTable deletes the key hashes of a dropped table.
func (r *recentKeys) DropTable(tableID uint32) {
	for k := range valuesWithPrefix(r.records, key32(tableID)) {
		r.remove(k)
	}
}

// MarkEvicted makes Check fail for all writers whose snapshot lacks one of a table's first written
// rows or is older than a log index. It takes the place of the hashes that DropTable has deleted.
func (r *recentKeys) MarkEvicted(tableID uint32, written, index uint64) {
	if written > 0 {
		r.Restore(&pb.WrittenKeys{TableId: tableID, Position: written - 1, Evicted: true})
	}
	r.Restore(&pb.WrittenKeys{TableId: tableID, Freed: true, Position: index, Evicted: true})
}

// intersect reports whether two sorted lists of 8-byte hashes share an element. Its cost depends
// mainly on the shorter list, because a large commit is compared with many small ones.
func intersect(short, long []byte) bool {
	if len(short) > len(long) {
		short, long = long, short
	}
	for ; len(short) > 0 && len(long) > 0; short = short[8:] {
		hash := binary.LittleEndian.Uint64(short)
		reached := func(i int) bool { return binary.LittleEndian.Uint64(long[8*i:]) >= hash }
		end := 1 // galloping search
		for end < len(long)/8 && !reached(end-1) {
			end *= 2
		}
		long = long[8*sort.Search(min(end, len(long)/8), reached):]
		if len(long) > 0 && binary.LittleEndian.Uint64(long) == hash {
			return true
		}
	}
	return false
}

// Snapshot emits the snapshot records in a deterministic order.
func (r *recentKeys) Snapshot(put func(*pb.SnapshotRecord) bool) {
	for k := range valuesWithPrefix(r.records, "") {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_WrittenKeys{WrittenKeys: k}})
	}
}
