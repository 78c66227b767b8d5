package state

import (
	"encoding/binary"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// recentKeys enforces unique and foreign key constraints with optimistic concurrency control. A
// broker checks a transaction's keys against the rows in its snapshot. At commit, recentKeys checks
// them against the writes committed after that snapshot. The cluster state contains no rows, so
// recentKeys stores hashes of recently written keys. A hash collision causes only a retry.
type recentKeys struct {
	keys sortedMap[*pb.WrittenKeys] // key hashes of each recent write, by table and first row
}

func commitKey(tableID uint32, firstSeq uint64) string {
	return key32(tableID) + key64(firstSeq)
}

// maxRecentKeys limits the number of key hashes retained per table. A transaction whose snapshot is
// older than the retained hashes cannot be checked for conflicts and must retry.
const maxRecentKeys = 1 << 17

// Check returns a conflict if a concurrent commit may have inserted one of the new keys or
// referenced one of the deleted keys. p is the table's first write partition (bucket 0). written
// counts the rows ever written to all buckets, and own is how many of those rows the current log
// entry has added.
func (r *recentKeys) Check(tab *pb.Table, p *pb.Partition, w *pb.KeyWrites, written, own uint64) error {
	if w == nil {
		return nil
	}
	switch {
	case len(w.Hashes)%8+len(w.Referenced)%8+len(w.Freed)%8 != 0:
		return apierr.Invalid("table %q: key hashes must be 8 bytes each", tab.Name)
	case w.RequireNoInserts && written != w.Written+own:
		return apierr.Conflict("table %q: rows were written by a concurrent transaction", tab.Name)
	case !w.Any && len(w.Hashes)+len(w.Freed) == 0:
		return nil
	}
	taken, others := w.Written < p.GetKeysFrom(), written-own
	for _, k := range entriesFrom(r.keys, commitKey(tab.Id, w.Written)) {
		if taken || k.TableId != tab.Id || k.FirstSeq >= others {
			break
		}
		taken = k.Any || w.Any || intersect(k.Hashes, w.Hashes) || intersect(k.Referenced, w.Freed)
	}
	if taken {
		return apierr.Conflict("table %q: a concurrent transaction wrote rows that may have the same key", tab.Name)
	}
	return nil
}

// Record stores the key hashes of new rows for later conflict checks. p is the table's first write
// partition (bucket 0), whose counters Record updates. written is the number of rows ever written
// to the table.
func (r *recentKeys) Record(tab *pb.Table, p *pb.Partition, w *pb.KeyWrites, written uint64) {
	if w != nil {
		r.add(p, &pb.WrittenKeys{TableId: tab.Id, FirstSeq: written, Hashes: w.Hashes, Any: w.Any, Referenced: w.Referenced})
	}
}

// add stores key hashes and evicts the oldest.
func (r *recentKeys) add(p *pb.Partition, k *pb.WrittenKeys) {
	r.keys.Set(commitKey(k.TableId, k.FirstSeq), k)
	p.KeysRetained += weightOfKeys(k)
	var gone []*pb.WrittenKeys
	for _, old := range entriesFrom(r.keys, key32(k.TableId)) {
		if p.KeysRetained <= maxRecentKeys || old == k {
			break
		}
		p.KeysRetained -= weightOfKeys(old)
		p.KeysFrom = old.FirstSeq + 1
		gone = append(gone, old)
	}
	for _, old := range gone {
		r.keys.Delete(commitKey(old.TableId, old.FirstSeq))
	}
}

// weightOfKeys returns the number of hashes in k plus a fixed overhead.
func weightOfKeys(k *pb.WrittenKeys) uint64 { return uint64(len(k.Hashes)+len(k.Referenced))/8 + 8 }

// DropTable deletes the key hashes of a dropped table.
func (r *recentKeys) DropTable(tableID uint32) {
	var gone []string
	for key := range entriesWithPrefix(r.keys, key32(tableID)) {
		gone = append(gone, key)
	}
	for _, key := range gone {
		r.keys.Delete(key)
	}
}

// intersect reports whether two sorted lists of 8-byte hashes share an element.
func intersect(a, b []byte) bool {
	for len(a) > 0 && len(b) > 0 {
		switch x, y := binary.LittleEndian.Uint64(a), binary.LittleEndian.Uint64(b); {
		case x == y:
			return true
		case x < y:
			a = a[8:]
		default:
			b = b[8:]
		}
	}
	return false
}

// Snapshot emits the snapshot records in a deterministic order.
func (r *recentKeys) Snapshot(put func(*pb.SnapshotRecord) bool) {
	for k := range valuesWithPrefix(r.keys, "") {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_WrittenKeys{WrittenKeys: k}})
	}
}

// Restore loads a record that Snapshot emitted.
func (r *recentKeys) Restore(v *pb.WrittenKeys) {
	r.keys.Set(commitKey(v.GetTableId(), v.GetFirstSeq()), v)
}
