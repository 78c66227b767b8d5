package state

import (
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// CheckUncommitted returns a conflict if the deleted rows or the keys of an open transaction
// conflict with a committed transaction, which means that the open transaction can no longer
// commit. It ignores row locks, because they may be released before the commit.
func (s *State) CheckUncommitted(w *pb.TableWrites) error {
	tab := s.Table(w.TableId)
	if tab == nil {
		return apierr.NotFound("table with id %d does not exist", w.TableId)
	}
	for _, d := range w.Deletes {
		seg, err := s.chosenSegment(tab, d)
		if err == nil {
			_, err = checkLive(seg, d)
		}
		if err != nil {
			return err
		}
	}
	return s.keys.Check(tab, w.Keys, s.written(tab.Id), s.Index+1)
}
