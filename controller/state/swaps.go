package state

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// Tasks rewrite segments. A task is a job whose parameters list its subtasks, and each attempt at a
// subtask is a LOAD_SWAP load. The worker stages its output, which servers load but queries do not
// see, and committing the load swaps it in atomically.
//
// A subtask is reassigned only after its attempt is aborted, which fences the old worker.

// JobLoads iterates over a job's subtask attempts, oldest first.
func (s *State) JobLoads(job uint64) iter.Seq[*pb.Load] {
	return func(yield func(*pb.Load) bool) {
		for _, l := range s.loads.from(indexKey(job)) {
			if l.Job == job && !yield(l) {
				return
			}
		}
	}
}

// JobByNumber returns the job with that number, nil if there is none.
func (s *State) JobByNumber(number uint64) *pb.Job {
	j, _ := s.jobs.get(indexKey(number))
	return j
}

// beginSwap opens an attempt at a subtask. It is idempotent per worker.
func (t *tx) beginSwap(c *pb.BeginSwap) (proto.Message, error) {
	job := t.JobByNumber(c.Job)
	switch {
	case job.GetStatus() != pb.JobStatus_JOB_RUNNING:
		return nil, conflict("job %d is not running", c.Job)
	case c.Worker == "":
		return nil, invalid("the subtask attempt does not name a worker")
	case c.TableId != 0 && t.Table(c.TableId) == nil:
		return nil, notFound("table with id %d does not exist", c.TableId)
	}
	for l := range t.JobLoads(c.Job) {
		switch {
		case l.Unit != c.Unit || l.Status == pb.LoadStatus_LOAD_ABORTED:
		case l.Status == pb.LoadStatus_LOAD_OPEN && l.Worker == c.Worker:
			return l, nil
		default:
			return nil, conflict("subtask %d of job %s is complete or assigned to %s", c.Unit, job.Id, l.Worker)
		}
	}
	l := &pb.Load{
		Id: t.Index, TableId: c.TableId, Key: fmt.Sprintf("%s.%d.%d", job.Id, c.Unit, t.Index), Mode: pb.LoadMode_LOAD_SWAP,
		Status: pb.LoadStatus_LOAD_OPEN, CreatedMicros: t.cmd.TimeMicros, TouchedMicros: t.cmd.TimeMicros,
		TableVersion: t.Table(c.TableId).GetVersion(),
		Job:          c.Job, Unit: c.Unit, Worker: c.Worker, Replaces: c.Replaces, Reads: c.Reads, Marks: c.Marks,
	}
	if _, err := t.swapInputs(l); err != nil {
		return nil, err
	}
	t.setLoad(l)
	return l, nil
}

// swapInputs returns the segments that an attempt replaces, or a conflict if an input has changed.
func (s *State) swapInputs(l *pb.Load) ([]*pb.Segment, error) {
	for _, name := range l.Reads {
		if !clusterstate.Visible(s.Segment(name)) || s.Segment(name) == nil {
			return nil, conflict("segment %s was deleted or replaced concurrently", name)
		}
	}
	var out []*pb.Segment
	for _, name := range l.Replaces {
		seg := s.Segment(name)
		switch {
		case seg == nil || !clusterstate.Visible(seg):
			return nil, conflict("segment %s was deleted or replaced concurrently", name)
		case seg.TableId != l.TableId:
			return nil, invalid("segment %s belongs to another table", name)
		case seg.Status != pb.SegmentStatus_SEGMENT_DURABLE:
			return nil, conflict("segment %s is not in the deep store yet", name)
		case clusterstate.DeadIndex(seg) > l.Id:
			return nil, conflict("rows of segment %s were deleted concurrently", name)
		}
		if other := s.rereading(seg.TableId, seg.Partition); other != 0 {
			return nil, conflict("partition %d is being re-ingested by load %d", seg.Partition, other)
		}
		out = append(out, seg)
	}
	return out, nil
}

// stageSwap validates and stages an attempt's output, which servers then download.
func (t *tx) stageSwap(c *pb.StageSwap) (proto.Message, error) {
	l, err := t.openLoad(c.Load)
	switch {
	case err != nil:
		return nil, err
	case l.Mode != pb.LoadMode_LOAD_SWAP:
		return nil, conflict("load %d does not belong to a task", l.Id)
	case l.Built:
		return l, nil
	}
	l = clone(l)
	l.Replaces = slices.DeleteFunc(l.Replaces, func(name string) bool { return slices.Contains(c.Unchanged, name) })
	old, err := t.swapInputs(l)
	if err != nil {
		return nil, err
	}
	forgets, _ := t.removesHistory(l)
	if err := checkRowsPreserved(t.Table(l.TableId), forgets && t.cmd.Version >= withHorizons, old, c.Segments); err != nil {
		return nil, err
	}
	for _, in := range c.Segments {
		switch {
		case in.GetName() == "" || in.GetUri() == "":
			return nil, invalid("a new segment has no name or no deep store location")
		case l.TableId == 0:
			return nil, invalid("segment %s: the task has no table", in.Name)
		case t.Segment(in.Name) != nil:
			return nil, conflict("segment %s already exists", in.Name)
		}
		t.setSegment(t.swapOutput(l, in, old))
		l.Segments, l.Rows, l.Bytes = l.Segments+1, l.Rows+in.Rows, l.Bytes+in.Bytes
	}
	l.Built, l.Result, l.TouchedMicros = true, c.Result, t.cmd.TimeMicros
	t.setLoad(l)
	return l, nil
}

// swapOutput fills in the metadata of an output segment.
func (t *tx) swapOutput(l *pb.Load, in *pb.Segment, old []*pb.Segment) *pb.Segment {
	seg := clone(in)
	seg.TableId, seg.Load, seg.Staged, seg.Status = l.TableId, l.Id, true, pb.SegmentStatus_SEGMENT_DURABLE
	seg.CommittedMicros = t.cmd.TimeMicros
	seg.CreatedMicros, seg.EndedMicros = cmp.Or(seg.CreatedMicros, t.cmd.TimeMicros), cmp.Or(seg.EndedMicros, t.cmd.TimeMicros)
	seg.EndReason = "task"
	if !clusterstate.InPlace(t.Table(l.TableId).Type, seg) {
		seg.Sequence = t.Index
	}
	seg.Origins = nil
	for _, o := range old {
		for _, id := range originsOf(o) {
			if !slices.Contains(seg.Origins, id) {
				seg.Origins = append(seg.Origins, id)
			}
		}
	}
	return seg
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

// checkRowsPreserved checks that the new segments account for exactly the rows of the old ones, so
// that a faulty worker cannot lose or duplicate rows. forgets allows removing rows of a temporal
// table.
func checkRowsPreserved(tab *pb.Table, forgets bool, old, made []*pb.Segment) error {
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
	case dropped != 0 && tab.GetTemporal() && !forgets:
		return invalid("table %q is temporal, so its new segments must contain all rows of the segments that they replace", tab.Name)
	case was != is:
		return invalid("the new segments cover %d rows, but the old ones cover %d", is, was)
	case dropped == 0 && known && len(versions) == 1 && wasSum != isSum:
		return invalid("the rows of the new segments differ from the old ones: checksum is %x, expected %x", isSum, wasSum)
	case !slices.ContainsFunc(old, func(s *pb.Segment) bool { return clusterstate.InPlace(tab.GetType(), s) }):
		return nil
	}
	return checkRangesPreserved(old, made)
}

// checkRangesPreserved checks that each new segment of a stream covers a run of old ones.
func checkRangesPreserved(old, made []*pb.Segment) error {
	byPlace := func(a, b *pb.Segment) int { return positionOf(a).compare(positionOf(b)) }
	old, made = slices.SortedFunc(slices.Values(old), byPlace), slices.SortedFunc(slices.Values(made), byPlace)
	for _, s := range made {
		n := slices.IndexFunc(old, func(o *pb.Segment) bool {
			return clusterstate.LastSequence(o) == clusterstate.LastSequence(s) && o.Partition == s.Partition
		})
		if n < 0 {
			return invalid("cannot replace segments: the last sequence number of new segment %s does not match that of any old segment in its partition", s.Name)
		}
		first, last := old[0], old[n]
		if s.Partition != first.Partition || s.Sequence != first.Sequence || s.FirstSeq != first.FirstSeq || s.Generation != first.Generation ||
			!bytes.Equal(s.StartOffset, first.StartOffset) || !bytes.Equal(s.EndOffset, last.EndOffset) {
			return invalid("segment %s does not cover the same offsets and rows as segments %s to %s, which it replaces", s.Name, first.Name, last.Name)
		}
		for i, o := range old[:n] {
			if next := old[i+1]; !Contiguous(o, next) {
				return invalid("segment %s replaces segments %s and %s, which are not consecutive", s.Name, o.Name, next.Name)
			}
		}
		old = old[n+1:]
	}
	if len(old) > 0 {
		return invalid("no new segment covers %s", old[0].Name)
	}
	return nil
}

// Contiguous reports whether b directly continues a in the same partition, so that they can be merged.
func Contiguous(a, b *pb.Segment) bool {
	return a.Partition == b.Partition && a.Generation == b.Generation && a.Stream == b.Stream && clusterstate.LastSequence(a)+1 == b.Sequence &&
		bytes.Equal(a.EndOffset, b.StartOffset) && a.FirstSeq+clusterstate.SeqCount(a) == b.FirstSeq
}

// setMarks updates task watermarks.
func (t *tx) setMarks(marks []*pb.TaskMark) error {
	for _, m := range marks {
		tab := t.Table(m.TableId)
		if tab == nil {
			return notFound("table with id %d does not exist", m.TableId)
		}
		if m.Type == "" {
			return invalid("the watermark has no task type")
		}
		tab = clone(tab)
		if m.Value == "" {
			delete(tab.TaskMarks, m.Type)
		} else {
			if tab.TaskMarks == nil {
				tab.TaskMarks = map[string]string{}
			}
			tab.TaskMarks[m.Type] = m.Value
		}
		t.setTable(tab)
	}
	return nil
}

// dropSwaps deletes a finished job's attempts that have been cleaned up.
func (t *tx) dropSwaps(j *pb.Job) {
	for _, l := range slices.Collect(t.JobLoads(j.Number)) {
		if l.Tidied {
			t.dropLoad(l)
		}
	}
}

// checkSwapReady fails unless the attempt's job is running and its output is staged.
func (t *tx) checkSwapReady(l *pb.Load) error {
	if l.Mode != pb.LoadMode_LOAD_SWAP {
		return nil
	}
	if job := t.JobByNumber(l.Job); job.GetStatus() != pb.JobStatus_JOB_RUNNING {
		return conflict("load %d belongs to a job that is not running (status %s)", l.Id, JobStatusName(job.GetStatus()))
	}
	if !l.Built {
		return conflict("load %d is still in progress", l.Id)
	}
	return nil
}
