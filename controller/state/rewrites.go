package state

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// A rewrite copies the rows of a temporal or upsert table to the partitions of a new layout. Each round
// seals the table and stages a copy of the rows since the previous round. The loads of all rounds stay
// open until one command commits them and retires the old partitions.

// bucketPartition returns the ID of the partition that holds a bucket of a table, which may be dropped.
func (s *State) bucketPartition(tableID uint32, b schema.Bucket) uint32 {
	return clusterstate.BucketPartition(s.keptTable(tableID), b)
}

// BucketEnds returns the next sequence number of each of a table's buckets.
func (s *State) BucketEnds(tab *pb.Table) (ends []uint64) {
	for b := range clusterstate.Buckets(tab) {
		ends = append(ends, s.NextSeq(tab.Id, b))
	}
	return ends
}

// checkNotSwitching rejects new rows during the last round of a rewrite.
func (t *tx) checkNotSwitching(tab *pb.Table, w *pb.TableWrites) error {
	if r := tab.Rewrite; r != nil && len(w.Blocks) > 0 && t.cmd.TimeMicros < clusterstate.WritesBlockedUntil(r, t.JobByNumber(r.Job)) {
		return api.Errorf(clusterstate.CodeLayoutSwitching, "table %q is switching to new buckets", tab.Name)
	}
	return nil
}

// rewrittenTable returns a mutable copy of the table of a running rewrite job.
func (t *tx) rewrittenTable(number uint64) (*pb.Table, error) {
	job := t.JobByNumber(number)
	if job.GetStatus() != pb.JobStatus_JOB_RUNNING || job.Kind != schema.TaskRewrite || t.Table(job.TableId) == nil {
		return nil, apierr.Conflict("job %d is not a running rewrite", number)
	}
	return clone(t.Table(job.TableId)), nil
}

func (t *tx) beginRewriteRound(c *pb.BeginRewriteRound) error {
	tab, err := t.rewrittenTable(c.Job)
	if err != nil {
		return err
	}
	if tab.Rewrite.GetJob() != c.Job {
		// Servers may still have indexes of the partitions of a failed rewrite, so its ID is not reused.
		id := max(tab.Rewrite.GetLayout().GetId(), uint32(clusterstate.LayoutID(tab))) + 1
		if n := c.Layout.GetBuckets(); id >= schema.MaxBucketLayouts || n == 0 || n > schema.MaxBuckets {
			return apierr.Invalid("table %q cannot have layout %d with %d buckets", tab.Name, id, n)
		}
		tab.Rewrite = &pb.Rewrite{Job: c.Job, Layout: &pb.BucketLayout{Id: id, Buckets: c.Layout.Buckets, Key: c.Layout.Key}}
	}
	r := tab.Rewrite
	if c.Round != r.Round+1 {
		return apierr.Conflict("the rewrite of table %q is in round %d", tab.Name, r.Round)
	}
	t.sealWrites(tab, "rewrite")
	r.Round, r.RoundMicros, r.Commit, r.Ends, r.BlockedUntilMicros = c.Round, t.cmd.TimeMicros, t.commits.Head(), t.BucketEnds(tab), 0
	if c.BlockMicros > 0 {
		r.BlockedUntilMicros = t.cmd.TimeMicros + c.BlockMicros
	}
	t.setTable(tab)
	return nil
}

// switchLayout ends a rewrite. It returns a conflict if a later attempt can succeed.
func (t *tx) switchLayout(c *pb.SwitchLayout) error {
	tab, err := t.rewrittenTable(c.Job)
	if err != nil {
		return err
	}
	if tab.Version != c.ExpectedVersion || tab.Rewrite.GetJob() != c.Job || !slices.Equal(tab.Rewrite.Ends, t.BucketEnds(tab)) {
		return apierr.Conflict("table %q was modified concurrently", tab.Name)
	}
	old, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return err
	}
	next := clone(tab.Rewrite.Layout)
	if next.Index = t.Index; tab.Temporal {
		next.Commit, next.Position = t.commits.Head()+1, t.written(tab.Id)
	}
	buckets, err := t.commitRounds(tab, next)
	if err != nil {
		return err
	}
	next.WrittenOffset = int64(t.written(tab.Id))
	for b, copied := range buckets {
		next.WrittenOffset -= int64(copied.End - schema.Bucket(b).FirstSeq())
	}
	t.retireLayout(tab)
	tab.Layouts = append(clusterstate.Layouts(tab), next)
	tab.Layouts[len(tab.Layouts)-2].Key = clusterstate.DeclaredLayout(old).Key
	tab.LastBucket, tab.ConfigJson = next.Buckets-1, c.ConfigJson
	t.openLayout(tab, buckets, c.Placements)
	job := clone(t.JobByNumber(c.Job))
	if tab.Temporal {
		for b, copied := range buckets {
			t.newCommit.Tables[b].Rewrite = &pb.Removal{End: copied.End, Rest: copied.Rest, Remainders: copied.Remainders}
		}
		t.newCommit.Author, t.newCommit.Message = job.Owner, "REWRITE"
	}
	job.Done = job.Total
	t.work.finishJob(t.entry(), job, pb.JobStatus_JOB_DONE, "")
	return nil
}

// commitRounds commits the loads of a rewrite, after checking that they account for all rows of the table.
func (t *tx) commitRounds(tab *pb.Table, next *pb.BucketLayout) ([]clusterstate.RewrittenBucket, error) {
	uncopied := map[string]*pb.Segment{}
	for seg := range t.TableSegments(tab.Id) {
		if clusterstate.Visible(seg) && seg.Rows > 0 {
			uncopied[seg.Name] = seg
		}
	}
	var last clusterstate.RewriteProgress
	for _, l := range slices.Collect(t.JobLoads(tab.Rewrite.Job)) {
		if l.Status != pb.LoadStatus_LOAD_OPEN {
			continue
		}
		rows := uint64(0)
		for _, name := range l.Reads {
			seg := uncopied[name]
			if seg == nil || clusterstate.DeleteIndex(seg) > l.Id {
				return nil, apierr.Invalid("rows of segment %s were deleted during the rewrite", name)
			}
			rows += seg.Rows
			delete(uncopied, name)
		}
		if json.Unmarshal([]byte(l.Result), &last) != nil || l.Rows > rows || tab.Temporal && l.Rows < rows {
			return nil, apierr.Invalid("round %d of the rewrite has copied %d of %d rows", l.Subtask+1, l.Rows, rows)
		}
		if _, err := t.commitLoad(&pb.CommitLoad{Load: l.Id, Segments: l.Segments}); err != nil {
			return nil, err
		}
	}
	if len(uncopied) > 0 || len(last.Buckets) != int(next.Buckets) {
		return nil, apierr.Invalid("the rewrite of table %q has not copied all segments", tab.Name)
	}
	for b, copied := range last.Buckets {
		if tab.Temporal && copied.End != schema.Bucket(b).FirstSeq()+next.Position {
			return nil, apierr.Invalid("the commits of table %q do not account for its rows", tab.Name)
		}
	}
	return last.Buckets, nil
}

// retireLayout closes the partitions of a table's current layout. Their records stay, because snapshots
// need their ends, and the first one holds the stream offsets.
func (t *tx) retireLayout(tab *pb.Table) {
	for _, seg := range t.writeSegments(tab) {
		t.endAtLastRow(tab, seg, "rewrite")
	}
	for _, p := range clusterstate.WritePartitions(clusterstate.LayoutID(tab), clusterstate.Buckets(tab)) {
		for _, seg := range slices.Collect(t.PartitionSegments(tab.Id, p.Id)) {
			if clusterstate.Visible(seg) {
				t.retire(seg)
			}
		}
		p = clone(cmp.Or(t.Partition(tab.Id, p.Id), p))
		p.TableId, p.Opened, p.Done = tab.Id, true, true
		t.setPartition(p)
	}
}

// openLayout stores tab, which has its new layout, and lets the new buckets accept rows.
func (t *tx) openLayout(tab *pb.Table, buckets []clusterstate.RewrittenBucket, placements []*pb.Placement) {
	partitions := clusterstate.WritePartitions(clusterstate.LayoutID(tab), clusterstate.Buckets(tab))
	var ends []uint64
	for b, p := range partitions {
		p.TableId, p.Opened, p.Written = tab.Id, true, buckets[b].End
		t.setPartition(p)
		ends = append(ends, p.Written)
	}
	if h := tab.Horizon; h != nil { // any new bucket may have received rows that are yet to be expired
		h.Written, h.OtherWritten = ends[0], ends[1:]
		maps.DeleteFunc(tab.TaskWatermarks, func(key, _ string) bool { return strings.HasPrefix(key, schema.TaskExpireHistory) })
	}
	// A new schema version rejects the blocks that writers have divided among the old buckets.
	t.applySchema(tab, &pb.ChangeTable{Schema: tab.Schema})
	t.define(tab, "buckets")
	for b, p := range partitions {
		replicas, leaving := placementOf(placements, p.Id, nil), []string(nil)
		for seg := range t.PartitionSegments(tab.Id, p.Id) {
			replicas, leaving = seg.Replicas, seg.Leaving
		}
		t.openSegment(tab, &pb.Segment{
			Partition: p.Id, Sequence: buckets[b].Segments, FirstSeq: p.Written, Replicas: replicas, Serving: replicas, Leaving: leaving,
			StartOffset: clusterstate.WriteOffset(p.Written), StartOffsetText: clusterstate.WriteOffsetText(p.Written),
		})
	}
}
