package writelog

import (
	"context"
	"errors"
	"strings"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
)

// Committed rows can be lost only if something outside the cluster deletes or damages their object in
// the deep store. That stops the write partition on the replicas that lack the rows: the rows were
// acknowledged, so only an operator may decide to continue without them.

// lostRange returns an out-of-range error for the consecutive unreadable blocks that start at first.
// cause is the error of reading first.
func (r *writeReader) lostRange(ctx context.Context, t *clusterview.Table, first *pb.WriteBlock, cause error) error {
	env := r.w.store.env
	// The object may be missing only from this server's point of view.
	if err := blockstore.CheckMarked(ctx, env.DeepStore, env.View.State().ClusterID); err != nil {
		return err
	}
	to := first.FirstSeq + first.Rows
	for b := range t.BucketOf(r.partition).Blocks(to) {
		if b.FirstSeq != to || !errors.Is(r.w.store.Check(ctx, b), blockstore.ErrDamaged) {
			break
		}
		to += b.Rows
	}
	lost := r.outOfRange(to)
	lost.Reason = cause.Error()
	return lost
}

// CheckBlocks reads the blocks of an ended segment. It returns blockstore.ErrDamaged if the segment
// cannot be rebuilt from them. After any other error, a retry may succeed.
func (s *Store) CheckBlocks(ctx context.Context, t *clusterview.Table, seg *pb.Segment) error {
	bucket := t.BucketOf(seg.Partition)
	for b := range bucket.Blocks(seg.FirstSeq) {
		if b.FirstSeq >= seg.FirstSeq+seg.Rows {
			break
		}
		s.Prefetch(bucket.Blocks(b.FirstSeq))
		if err := s.Check(ctx, b); err != nil {
			return err
		}
	}
	return nil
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
