package state

import (
	"cmp"
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// Rejected input records normally reach a segment in a block of rows. A block cannot be empty, because
// row sequence numbers identify it, so the state holds the records of requests and stream commits without rows.

// maxRejectedBytes limits these records for each table, because a client can send nothing but invalid ones.
// maxAllRejectedBytes limits the rejectedBytes of all tables, because a user can create thousands of tables.
const maxRejectedBytes, maxAllRejectedBytes = 64 << 10, 8 << 20

// rejectedBytes estimates the memory of r, which may be nil.
func rejectedBytes(r *pb.RejectedRecords) int64 {
	const messageBytes = 128
	if r == nil {
		return 0
	}
	return int64(proto.Size(r) + messageBytes*(1+len(r.Records)))
}

// putRejected adds or replaces r, and maintains State.rejectedBytes.
func (s *State) putRejected(r *pb.RejectedRecords) {
	old, _ := s.rejected.Get(rejectedKey(r))
	s.rejectedBytes += rejectedBytes(r) - rejectedBytes(old)
	s.rejected.Set(rejectedKey(r), r)
}

func (t *tx) deleteRejected(r *pb.RejectedRecords) {
	t.rejectedBytes -= rejectedBytes(r)
	t.rejected.Delete(rejectedKey(r))
	t.changed(&pb.Change{Deleted: true, Entity: &pb.Change_Rejected{Rejected: r}})
}

func rejectedKey(r *pb.RejectedRecords) string { return key32(r.GetTableId()) + key64(r.GetIndex()) }

func rejectedChange(r *pb.RejectedRecords) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Rejected{Rejected: r}}
}

// tableRejected iterates over a table's rejected records, oldest first.
func (s *State) tableRejected(tableID uint32) iter.Seq[*pb.RejectedRecords] {
	return valuesWithPrefix(s.rejected, key32(tableID))
}

// logRejected adds rejected records, and evicts the table's oldest ones beyond maxRejectedBytes.
func (t *tx) logRejected(in *pb.RejectedRecords) error {
	if t.Table(in.TableId) == nil {
		return apierr.NotFound("table with id %d does not exist", in.TableId)
	}
	added := clone(in)
	added.Index, added.TimeMicros = t.Index, t.cmd.TimeMicros
	t.putRejected(added)
	t.changed(rejectedChange(added))
	size := 0
	for r := range t.tableRejected(in.TableId) {
		size += proto.Size(r)
	}
	t.dropRejectedWhile(in.TableId, func(r *pb.RejectedRecords) bool {
		over := size > maxRejectedBytes
		size -= proto.Size(r)
		return over
	})
	if t.rejectedBytes > maxAllRejectedBytes {
		t.dropOldestRejected(maxAllRejectedBytes / 8 * 7) // leaves room, because the search visits all records
	}
	return nil
}

// dropOldestRejected deletes the oldest rejected records of any table, until at most limit bytes are left.
func (t *tx) dropOldestRejected(limit int64) {
	byAge := func(a, b *pb.RejectedRecords) int { return cmp.Compare(a.Index, b.Index) }
	for _, r := range slices.SortedStableFunc(valuesWithPrefix(t.rejected, ""), byAge) {
		if t.rejectedBytes <= limit {
			return
		}
		t.deleteRejected(r)
	}
}

// dropRejectedWhile deletes a table's oldest rejected records for as long as drop returns true.
func (t *tx) dropRejectedWhile(tableID uint32, drop func(*pb.RejectedRecords) bool) {
	for r := range t.tableRejected(tableID) { // the map is copy-on-write, so the loop may modify it
		if !drop(r) {
			return
		}
		t.deleteRejected(r)
	}
}

// dropRejected deletes all of a table's rejected records.
func (t *tx) dropRejected(tableID uint32) {
	t.dropRejectedWhile(tableID, func(*pb.RejectedRecords) bool { return true })
}
