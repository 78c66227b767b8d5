package state

import (
	"net/http"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// validateReads fails unless every table that a serializable transaction read is unchanged. The
// transaction's writes follow in the same log entry, so the transaction is equivalent to one that
// ran entirely at that entry. Comparing whole tables also detects phantoms.
func (t *tx) validateReads(c *pb.ValidateReads) error {
	for _, read := range c.Tables {
		tab := t.Table(read.TableId)
		switch {
		case tab == nil:
			return apierr.Conflict("a table that the transaction read has been dropped")
		case read.Name != "" && read.Name != tab.Name:
			return apierr.Conflict("table %s has been renamed since the transaction read it", read.Name)
		case t.streamOnly(tab):
			return api.Errorf(http.StatusUnprocessableEntity,
				"table %q is populated from a stream and cannot be read in a serializable transaction that writes data", tab.Name)
		case t.changedSince(read):
			return apierr.Conflict("table %q has changed since the transaction read it", tab.Name)
		}
	}
	return nil
}

// changedSince reports whether the rows of a table may differ from the version that a transaction
// read. A segment merge counts as a change, because it retires segments just as TRUNCATE does.
// Sealing a segment does not count.
func (s *State) changedSince(read *pb.TableRead) bool {
	lastCommit := s.commits.LastChange(read.TableId)
	if s.written(read.TableId) != read.Written || lastCommit > read.Commit || s.History(read.TableId).GetFromIndex() > read.Index {
		return true
	}
	for seg := range s.TableSegments(read.TableId) {
		// SQL inserts were already detected by comparing read.Written. A new segment therefore
		// counts as a change only if it comes from a load or a stream.
		loaded := seg.Load != 0 || !schema.IsWritePartition(seg.Partition)
		added := loaded && !seg.Staged && seg.VisibleIndex > read.Index
		deleted := len(seg.DeleteBitmaps) > 0 && seg.DeleteBitmaps[len(seg.DeleteBitmaps)-1].Index > read.Index
		if added || deleted || seg.RetiredIndex > read.Index {
			return true
		}
	}
	return false
}
