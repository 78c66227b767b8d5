package state

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Tasks rewrite segments. A task is a job whose parameters list its subtasks, and each attempt at a
// subtask is a LOAD_SWAP load. The worker stages its output, which servers load but queries do not
// see, and committing the load swaps it in atomically.
//
// A subtask is reassigned only after its attempt is aborted, which fences the old worker.

// MaxSubtaskAttempts is the number of attempts after which a subtask has failed.
const MaxSubtaskAttempts = 4

// JobLoads iterates, oldest first, over the loads of a background job. Each load records one
// attempt to run one of the job's subtasks.
func (s *State) JobLoads(job uint64) iter.Seq[*pb.Load] { return s.work.JobLoads(job) }

// beginSwap starts a worker's attempt at a subtask, by opening a load that will swap in the
// subtask's output segments. A retry by the same worker returns the existing load.
func (t *tx) beginSwap(c *pb.BeginSwap) (proto.Message, error) {
	job := t.JobByNumber(c.Job)
	switch {
	case job.GetStatus() != pb.JobStatus_JOB_RUNNING:
		return nil, apierr.Conflict("job %d is not running", c.Job)
	case c.Worker == "":
		return nil, apierr.Invalid("cannot start the subtask: the request does not specify a worker")
	case c.TableId != 0 && t.Table(c.TableId) == nil:
		return nil, apierr.NotFound("table with id %d does not exist", c.TableId)
	}
	for l := range t.JobLoads(c.Job) {
		switch {
		case l.Subtask != c.Subtask || l.Status == pb.LoadStatus_LOAD_ABORTED:
		case l.Status == pb.LoadStatus_LOAD_OPEN && l.Worker == c.Worker:
			return l, nil
		default:
			return nil, apierr.Conflict("subtask %d of job %s is already complete or assigned to worker %s", c.Subtask, job.Id, l.Worker)
		}
	}
	l := &pb.Load{
		Id: t.Index, TableId: c.TableId, Key: fmt.Sprintf("%s.%d.%d", job.Id, c.Subtask, t.Index), Mode: pb.LoadMode_LOAD_SWAP,
		Status: pb.LoadStatus_LOAD_OPEN, CreatedMicros: t.cmd.TimeMicros, TouchedMicros: t.cmd.TimeMicros,
		TableVersion: t.Table(c.TableId).GetVersion(),
		Job:          c.Job, Subtask: c.Subtask, Worker: c.Worker, Replaces: c.Replaces, Reads: c.Reads, Watermarks: c.Watermarks,
	}
	if _, err := t.swapInputs(l); err != nil {
		return nil, err
	}
	t.work.SetLoad(l)
	return l, nil
}

// swapInputs returns the segments that a load replaces. It returns a conflict if one of the load's
// input segments has changed since the load began.
func (s *State) swapInputs(l *pb.Load) ([]*pb.Segment, error) {
	for _, name := range l.Reads {
		if !clusterstate.Visible(s.Segment(name)) || s.Segment(name) == nil {
			return nil, apierr.Conflict("segment %s was deleted or replaced concurrently", name)
		}
	}
	var out []*pb.Segment
	for _, name := range l.Replaces {
		seg := s.Segment(name)
		switch {
		case seg == nil || !clusterstate.Visible(seg):
			return nil, apierr.Conflict("segment %s was deleted or replaced concurrently", name)
		case seg.TableId != l.TableId:
			return nil, apierr.Invalid("input segment %s belongs to another table", name)
		case seg.Status != pb.SegmentStatus_SEGMENT_DURABLE:
			return nil, apierr.Conflict("segment %s is not in the deep store yet", name)
		case clusterstate.DeleteIndex(seg) > l.Id:
			return nil, apierr.Conflict("rows of segment %s were deleted concurrently", name)
		}
		if other := s.rereading(seg.TableId, seg.Partition); other != 0 {
			return nil, apierr.Conflict("partition %d is being re-ingested by load %d", seg.Partition, other)
		}
		out = append(out, seg)
	}
	return out, nil
}

// reservedSegments returns the inputs of a table's purge subtasks that are in their last attempt. A delete in
// an input aborts the attempt, so steady deletes would fail every purge. In the last attempt, the delete fails instead.
func (s *State) reservedSegments(tableID uint32) map[string]bool {
	if s.window.Table(tableID).GetUnwipedIndex() == 0 {
		return nil // the table has no purge, so its deletes need not scan its loads
	}
	reserved, attempts := map[string]bool{}, map[[2]uint64]int{}
	for l := range s.TableLoads(tableID) {
		if job := s.JobByNumber(l.Job); job.GetKind() != schema.TaskPurge || job.Status != pb.JobStatus_JOB_RUNNING {
			continue
		}
		subtask := [2]uint64{l.Job, uint64(l.Subtask)}
		if attempts[subtask]++; attempts[subtask] >= MaxSubtaskAttempts && l.Status == pb.LoadStatus_LOAD_OPEN {
			for _, name := range l.Replaces {
				reserved[name] = true
			}
		}
	}
	return reserved
}

// stageSwap validates and stages the output segments of a subtask attempt, which servers then
// download.
func (t *tx) stageSwap(c *pb.StageSwap) (proto.Message, error) {
	l, err := t.openLoad(c.Load)
	switch {
	case err != nil:
		return nil, err
	case l.Mode != pb.LoadMode_LOAD_SWAP:
		return nil, apierr.Conflict("cannot stage task output: load %d does not belong to a task", l.Id)
	case l.Built:
		return l, nil
	}
	l = clone(l)
	l.Replaces = slices.DeleteFunc(l.Replaces, func(name string) bool { return slices.Contains(c.Unchanged, name) })
	old, err := t.swapInputs(l)
	if err != nil {
		return nil, err
	}
	expires, _ := t.removesHistory(l)
	if err := checkRowsPreserved(t.Table(l.TableId), expires, old, c.Segments); err != nil {
		return nil, err
	}
	for _, in := range c.Segments {
		switch {
		case in.GetName() == "" || in.GetUri() == "":
			return nil, apierr.Invalid("cannot stage a replacement segment: both a name and a deep store location are required")
		case l.TableId == 0:
			return nil, apierr.Invalid("cannot stage segment %s: the task is not associated with a table", in.Name)
		case t.Segment(in.Name) != nil:
			return nil, apierr.Conflict("segment %s already exists", in.Name)
		}
		t.setSegment(t.swapOutput(l, in, old))
		l.Segments, l.Rows, l.Bytes = l.Segments+1, l.Rows+in.Rows, l.Bytes+in.Bytes
	}
	l.Built, l.Result, l.TouchedMicros = true, c.Result, t.cmd.TimeMicros
	t.work.SetLoad(l)
	return l, nil
}

// swapOutput fills in the metadata of a segment that a background task produced from the segments
// in old.
func (t *tx) swapOutput(l *pb.Load, in *pb.Segment, old []*pb.Segment) *pb.Segment {
	seg := clone(in)
	seg.TableId, seg.Load, seg.Staged, seg.Status = l.TableId, l.Id, true, pb.SegmentStatus_SEGMENT_DURABLE
	seg.CommittedMicros = t.cmd.TimeMicros
	seg.CreatedMicros, seg.EndedMicros = cmp.Or(seg.CreatedMicros, t.cmd.TimeMicros), cmp.Or(seg.EndedMicros, t.cmd.TimeMicros)
	seg.EndReason, seg.FirstRowNumber = "task", t.nextRowNumber(l.TableId)
	if !clusterstate.CoversOffsetRange(t.Table(l.TableId).Type, seg) {
		seg.Sequence = t.Index
	}
	seg.Origins, seg.FormerNames = nil, nil
	for _, o := range old {
		seg.FormerNames = append(seg.FormerNames, o.FormerNames...)
		if !clusterstate.CoversOffsetRange(t.Table(l.TableId).Type, o) { // the files of other segments cannot be pushed
			seg.FormerNames = append(seg.FormerNames, xxhash.Sum64String(o.Name))
		}
		for _, id := range originsOf(o) {
			if !slices.Contains(seg.Origins, id) {
				seg.Origins = append(seg.Origins, id)
			}
		}
	}
	slices.Sort(seg.FormerNames)
	seg.FormerNames = slices.Compact(seg.FormerNames)
	return seg
}

// MergedInto returns a visible segment into which tasks have moved rows of the loaded segment with that name, or nil.
// It scans the table.
func (s *State) MergedInto(tableID uint32, name string) *pb.Segment {
	hash := xxhash.Sum64String(name)
	for seg := range s.TableSegments(tableID) {
		if _, found := slices.BinarySearch(seg.FormerNames, hash); found && clusterstate.Visible(seg) {
			return seg
		}
	}
	return nil
}

// originsOf returns the IDs of the batch loads that contributed rows to seg.
func originsOf(seg *pb.Segment) []uint64 {
	switch {
	case len(seg.Origins) > 0:
		return seg.Origins
	case seg.Load == 0 || seg.EndReason == "task":
		return nil
	}
	return []uint64{seg.Load}
}

// checkRowsPreserved checks that a task's output segments (made) account for exactly the rows of
// its inputs (old), so that a faulty worker cannot lose or duplicate rows. If forgets is true, the
// task may remove rows from a temporal table.
func checkRowsPreserved(tab *pb.Table, expires bool, old, made []*pb.Segment) error {
	if len(old) == 0 {
		return nil // nothing is replaced
	}
	var was, is, dropped, wasSum, isSum uint64
	known, versions := true, map[uint32]bool{}
	for _, s := range old {
		was, wasSum, dropped = was+clusterstate.SeqCount(s), wasSum+s.RowSum, dropped-s.Purged-s.RolledUp
		known, versions[s.SchemaVersion] = known && (s.RowSum != 0 || s.Rows == 0), true
	}
	for _, s := range made {
		is, isSum, dropped = is+clusterstate.SeqCount(s), isSum+s.RowSum, dropped+s.Purged+s.RolledUp
		versions[s.SchemaVersion] = true
	}
	switch {
	case dropped != 0 && tab.GetTemporal() && !expires:
		return apierr.Invalid("cannot replace segments of temporal table %q: the replacement would drop rows", tab.Name)
	case was != is:
		return apierr.Invalid("cannot replace segments: the new segments cover %d rows, but the old ones cover %d", is, was)
	case dropped == 0 && known && len(versions) == 1 && wasSum != isSum:
		return apierr.Invalid("the rows of the new segments differ from the old ones: checksum is %x, expected %x", isSum, wasSum)
	case !slices.ContainsFunc(old, func(s *pb.Segment) bool { return clusterstate.CoversOffsetRange(tab.GetType(), s) }):
		return nil
	}
	return checkRangesPreserved(old, made)
}

// checkRangesPreserved checks that each output segment of a task covers the same stream range as a
// sequence of consecutive input segments.
func checkRangesPreserved(old, made []*pb.Segment) error {
	old, made = slices.SortedFunc(slices.Values(old), compareSegments), slices.SortedFunc(slices.Values(made), compareSegments)
	for _, s := range made {
		n := slices.IndexFunc(old, func(o *pb.Segment) bool {
			return clusterstate.LastSequence(o) == clusterstate.LastSequence(s) && o.Partition == s.Partition
		})
		if n < 0 {
			return apierr.Invalid("cannot replace segments: the end of new segment %s is not aligned with the end of an old segment", s.Name)
		}
		first, last := old[0], old[n]
		if s.Partition != first.Partition || s.Sequence != first.Sequence || s.FirstSeq != first.FirstSeq || s.Generation != first.Generation ||
			!bytes.Equal(s.StartOffset, first.StartOffset) || !bytes.Equal(s.EndOffset, last.EndOffset) {
			return apierr.Invalid("segment %s cannot replace segments %s to %s: it does not cover the same offsets and rows", s.Name, first.Name, last.Name)
		}
		for i, o := range old[:n] {
			if next := old[i+1]; !Contiguous(o, next) {
				return apierr.Invalid("segment %s cannot replace segments %s and %s because they are not consecutive", s.Name, o.Name, next.Name)
			}
		}
		old = old[n+1:]
	}
	if len(old) > 0 {
		return apierr.Invalid("cannot replace segments: no new segment covers the rows of segment %s", old[0].Name)
	}
	return nil
}

// Contiguous reports whether b directly continues a in the same partition, so that they can be merged.
func Contiguous(a, b *pb.Segment) bool {
	return a.Partition == b.Partition && a.Generation == b.Generation && a.Stream == b.Stream && clusterstate.LastSequence(a)+1 == b.Sequence &&
		bytes.Equal(a.EndOffset, b.StartOffset) && a.FirstSeq+clusterstate.SeqCount(a) == b.FirstSeq
}

// setWatermarks updates the per-table progress markers (watermarks) of background tasks. An empty
// value deletes a marker.
func (t *tx) setWatermarks(watermarks []*pb.TaskWatermark) error {
	for _, w := range watermarks {
		tab := t.Table(w.TableId)
		if tab == nil {
			return apierr.NotFound("table with id %d does not exist", w.TableId)
		}
		if w.Type == "" {
			return apierr.Invalid("cannot set a task watermark without a task type")
		}
		tab = clone(tab)
		if w.Value == "" {
			delete(tab.TaskWatermarks, w.Type)
		} else {
			if tab.TaskWatermarks == nil {
				tab.TaskWatermarks = map[string]string{}
			}
			tab.TaskWatermarks[w.Type] = w.Value
		}
		t.setTable(tab)
	}
	return nil
}

// checkSwapReady checks that a background task's load can be committed: its job must be running and
// its output must be staged. Other loads always pass.
func (t *tx) checkSwapReady(l *pb.Load) error {
	if l.Mode != pb.LoadMode_LOAD_SWAP {
		return nil
	}
	if job := t.JobByNumber(l.Job); job.GetStatus() != pb.JobStatus_JOB_RUNNING {
		return apierr.Conflict("load %d belongs to a job that is not running (status %s)", l.Id, JobStatusName(job.GetStatus()))
	}
	if t.JobByNumber(l.Job).Kind == schema.TaskRewrite && t.cmd.GetSwitchLayout() == nil {
		return apierr.Conflict("load %d belongs to a rewrite, which commits all of its loads together", l.Id)
	}
	if !l.Built {
		return apierr.Conflict("cannot commit load %d: its subtask is still in progress", l.Id)
	}
	return nil
}
