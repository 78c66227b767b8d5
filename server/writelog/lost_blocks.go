package writelog

import (
	"context"
	"errors"
	"strings"

	"github.com/alluviumdb/alluvium/api/blockarchive"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/server/instance"
)

// Losing committed rows stops the table's write partition: the rows were acknowledged, so only an
// operator may decide to continue without them. An unreachable server may still have them. Rows
// therefore count as lost only if every server that had them denies having them or was removed, and
// the deep store has no copy.

// ErrBlockLost is returned when no server has a block.
var ErrBlockLost = errors.New("the rows are no longer on any server")

// lostRange returns an out-of-range error for the consecutive lost blocks that start at first.
func (r *writeReader) lostRange(ctx context.Context, first *pb.WriteBlock) error {
	to := first.FirstSeq + first.Rows
	t := r.w.store.env.View.State().Tables[r.w.table]
	if t == nil {
		return instance.ErrNoTable
	}
	for b := range t.Bucket(r.bucket).Blocks(to) {
		if b.FirstSeq != to || len(b.Data) > 0 {
			break
		}
		if _, err := r.w.store.Block(ctx, b.Id, blockSources(t, b), b.Crc); !errors.Is(err, ErrBlockLost) {
			break
		}
		// r.archive.packs is current, because the failed read of the first block just listed the
		// archive.
		if _, err := r.archive.packs.Read(ctx, b); !errors.Is(err, blockarchive.ErrNotArchived) {
			break
		}
		to += b.Rows
	}
	return r.outOfRange(to)
}

// LostWrites returns why a table's write partition is stopped, or "".
func (s *Store) LostWrites(table, partition uint32) string {
	t := s.env.View.State().Tables[table]
	if t == nil {
		return ""
	}
	why := t.Partitions[partition].GetStop().GetReason()
	if why == "" {
		return ""
	}
	return "table " + t.Name + " is missing rows: " + strings.TrimSpace(why)
}
