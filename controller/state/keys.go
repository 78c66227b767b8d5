package state

import (
	"encoding/binary"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// A table with a unique key has no two rows of one key. Brokers look for the keys of new rows
// before they commit them; what was committed in between is found here. The state knows no rows,
// so it remembers hashes of the keys that came last. Two keys of one hash cost a repetition of
// the statement, never a wrong answer.

// maxKeptKeys bounds the hashes that are remembered for a table. A transaction that looked at
// the table before them must look again.
const maxKeptKeys = 1 << 17

// keysStand refuses new rows of which another commit may have brought the keys meanwhile, and the end of
// rows that others refer to by now. own is the number of rows that the same log entry has already added.
func (s *State) keysStand(tab *pb.Table, w *pb.KeyWrites, own uint64) error {
	if w == nil {
		return nil
	}
	p := s.Partition(tab.Id, api.WritePartition)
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

// claimKeys remembers the keys of new rows for the commits to come.
func (t *tx) claimKeys(tab *pb.Table, p *pb.Partition, w *pb.KeyWrites) {
	if w != nil {
		t.keepKeys(p, &pb.WrittenKeys{TableId: tab.Id, FirstSeq: p.Written, Hashes: w.Hashes, Any: w.Any, Refers: w.Refers})
	}
}

// keepKeys remembers the keys of the rows that come next, and forgets the oldest ones.
func (t *tx) keepKeys(p *pb.Partition, k *pb.WrittenKeys) {
	t.keys.set(blockKey(k.TableId, k.FirstSeq), k)
	p.KeysKept += weightOfKeys(k)
	var gone []*pb.WrittenKeys
	for _, old := range t.keys.from(tableKey(k.TableId)) {
		if p.KeysKept <= maxKeptKeys || old == k {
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

// weightOfKeys counts the entry itself like a few keys.
func weightOfKeys(k *pb.WrittenKeys) uint64 { return uint64(len(k.Hashes)+len(k.Refers))/8 + 8 }

// forgetKeys is called when a table goes.
func (t *tx) forgetKeys(tableID uint32) {
	var gone []string
	for key := range t.keys.all(tableKey(tableID)) {
		gone = append(gone, key)
	}
	for _, key := range gone {
		t.keys.delete(key)
	}
}

// intersect tells whether two rising lists of hashes have one in common.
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
