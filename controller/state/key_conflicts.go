package state

import (
	"encoding/binary"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// Unique and foreign keys are enforced optimistically. A broker checks keys against its snapshot,
// and this file checks them against the commits since. The state has no rows, so it keeps hashes of
// recently written keys. A hash collision causes only a retry.

// maxRecentKeys limits the hashes kept per table. A transaction whose snapshot predates them must
// retry.
const maxRecentKeys = 1 << 17

// checkKeyConflicts returns a conflict if a concurrent commit may have inserted one of the new keys
// or referenced one of the deleted keys. own is the number of rows that the same log entry has
// already added.
func (s *State) checkKeyConflicts(tab *pb.Table, w *pb.KeyWrites, own uint64) error {
	if w == nil {
		return nil
	}
	p := s.Partition(tab.Id, clusterstate.WritePartition)
	switch {
	case len(w.Hashes)%8+len(w.Refers)%8+len(w.Freed)%8 != 0:
		return invalid("table %q: key hashes must be 8 bytes each", tab.Name)
	case w.Still && p.GetWritten() != w.Written+own:
		return conflict("table %q: rows were written by a concurrent transaction", tab.Name)
	case !w.Any && len(w.Hashes)+len(w.Freed) == 0:
		return nil
	}
	taken, others := w.Written < p.GetKeysFrom(), p.GetWritten()-own
	for _, k := range s.keys.from(blockKey(tab.Id, w.Written)) {
		if taken || k.TableId != tab.Id || k.FirstSeq >= others {
			break
		}
		taken = k.Any || w.Any || intersect(k.Hashes, w.Hashes) || intersect(k.Refers, w.Freed)
	}
	if taken {
		return conflict("table %q: a concurrent transaction wrote rows that may have the same key", tab.Name)
	}
	return nil
}

// recordKeys records the keys of new rows for later conflict checks.
func (t *tx) recordKeys(tab *pb.Table, p *pb.Partition, w *pb.KeyWrites) {
	if w != nil {
		t.addKeys(p, &pb.WrittenKeys{TableId: tab.Id, FirstSeq: p.Written, Hashes: w.Hashes, Any: w.Any, Refers: w.Refers})
	}
}

// addKeys stores key hashes and evicts the oldest.
func (t *tx) addKeys(p *pb.Partition, k *pb.WrittenKeys) {
	t.keys.set(blockKey(k.TableId, k.FirstSeq), k)
	p.KeysKept += weightOfKeys(k)
	var gone []*pb.WrittenKeys
	for _, old := range t.keys.from(tableKey(k.TableId)) {
		if p.KeysKept <= maxRecentKeys || old == k {
			break
		}
		p.KeysKept -= weightOfKeys(old)
		p.KeysFrom = old.FirstSeq + 1
		gone = append(gone, old)
	}
	for _, old := range gone {
		t.keys.delete(blockKey(old.TableId, old.FirstSeq))
	}
}

// weightOfKeys returns the number of hashes in k plus a fixed overhead.
func weightOfKeys(k *pb.WrittenKeys) uint64 { return uint64(len(k.Hashes)+len(k.Refers))/8 + 8 }

// dropKeys deletes the key hashes of a dropped table.
func (t *tx) dropKeys(tableID uint32) {
	var gone []string
	for key := range t.keys.all(tableKey(tableID)) {
		gone = append(gone, key)
	}
	for _, key := range gone {
		t.keys.delete(key)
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
