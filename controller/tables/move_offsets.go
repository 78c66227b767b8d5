package tables

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/state"
)

// OffsetMover moves the stream offsets of tables.
// Set its exported fields before use; options are documented in controller.Config.
type OffsetMover struct {
	Cluster  *proposer.Proposer
	Liveness *members.Tracker

	Log *slog.Logger
}

// The actions that an offset move can take on a partition.
const (
	moveSkip     = "skip"     // records are skipped and a gap is recorded
	moveReread   = "reread"   // sealed segments are read again and replaced together
	moveRecommit = "recommit" // records of a temporal table are committed once more
	moveNone     = "none"
)

// purgedRowsWarning is part of the note of a move that may replay the records of purged rows. As in Pinot, a purge
// does not filter the stream. The cluster state does not record which rows were removed by an erasure, which does.
const purgedRowsWarning = "warning: the replay restores purged rows, unless `alluvium privacy erase` removed them; repeat the purge or ERASE afterwards"

// newStreamNote is the note of a move to an offset in another stream.
const newStreamNote = "the stream was replaced, and ingestion continues in the new stream"

// WithPurgeWarning returns summary, which describes p, with a warning if p may restore purged rows.
func WithPurgeWarning(summary string, p *rest.MovePlan) string {
	if slices.ContainsFunc(p.Moves, func(m rest.PartitionMove) bool { return strings.Contains(m.Note, purgedRowsWarning) }) {
		return summary + " (" + purgedRowsWarning + ")"
	}
	return summary
}

// moveProblem describes the partitions whose offsets cannot be moved, or returns "" if there are
// none.
func moveProblem(p *rest.MovePlan) string {
	var out []string
	for _, m := range p.Moves {
		if m.Problem != "" {
			out = append(out, fmt.Sprintf("partition %s: %s", m.Name, m.Problem))
		}
	}
	return strings.Join(out, "; ")
}

// Move atomically sets the stream offsets of partitions to the requested positions. A dry run only
// returns the plan.
func (om *OffsetMover) Move(ctx context.Context, tab *pb.Table, wanted map[uint32]string, dryRun bool) (*rest.MovePlan, error) {
	if len(om.TransactionalPartitions(tab)) > 0 {
		return om.moveTransactional(ctx, tab, wanted, dryRun)
	}
	plan, moves, err := om.planMoves(ctx, tab, wanted)
	if err != nil {
		return nil, err
	}
	plan.DryRun = dryRun
	if dryRun {
		return plan, nil
	}
	if p := moveProblem(plan); p != "" {
		return nil, apierr.Conflict("offsets were not changed: %s", p)
	}
	if len(moves) == 0 {
		return plan, nil
	}
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return nil, err
	}
	if def.Model().Versioned() && slices.ContainsFunc(moves, func(m *pb.OffsetMove) bool { return m.Reread }) {
		return nil, apierr.Conflict("offsets were not changed: table %q is an upsert or dedup table, so earlier records cannot be replayed after later ones",
			tab.Name)
	}
	cmd := &pb.Command{Key: proposer.NewKey(), Body: &pb.Command_MoveOffsets{MoveOffsets: &pb.MoveOffsets{TableId: tab.Id, Moves: moves}}}
	l, err := om.Cluster.ProposeLoad(ctx, cmd)
	if err != nil {
		return nil, err
	}
	plan.Load = l.Id
	om.Log.Info("offsets moved", "table", tab.Name, "partitions", len(moves), "load", l.Id)
	return plan, nil
}

// planMoves resolves the positions through a server and plans each partition's move.
func (om *OffsetMover) planMoves(ctx context.Context, tab *pb.Table, wanted map[uint32]string) (*rest.MovePlan, []*pb.OffsetMove, error) {
	st := om.Cluster.State()
	consumers := map[string]*pb.ConsumerReport{} // the most advanced replica, by segment
	for _, con := range members.ConsumersOf(om.Liveness.Observe(ctx), tab.Id) {
		if old := consumers[con.Report.Segment]; old == nil || con.Report.Rows > old.Rows {
			consumers[con.Report.Segment] = con.Report
		}
	}
	r := &pb.StreamOffsetsRequest{ProtocolVersion: api.ProtocolVersion, TableId: tab.Id}
	open := map[uint32]*pb.Segment{}
	for seg := range st.TableSegments(tab.Id) {
		if at, ok := wanted[seg.Partition]; ok && seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			open[seg.Partition] = seg
			position := consumers[seg.Name].GetOffsetText()
			if position == "" {
				position = seg.StartOffsetText
			}
			r.Specs = append(r.Specs, &pb.OffsetSpec{Partition: seg.Partition, At: at, Position: position})
		}
	}
	for p := range wanted {
		if open[p] == nil {
			return nil, nil, apierr.Conflict("partition %d of table %q has no consuming segment", p, tab.Name)
		}
	}
	res, err := om.streamOffsets(ctx, r)
	if err != nil {
		return nil, nil, err
	}
	plan := &rest.MovePlan{Table: tab.Name, Moves: []rest.PartitionMove{}}
	var moves []*pb.OffsetMove
	for _, o := range res.Partitions {
		seg := open[o.Partition]
		m, move := planMove(st, seg, o, consumers[seg.Name].GetRows())
		m.Name = st.Partition(tab.Id, o.Partition).GetName()
		plan.Moves = append(plan.Moves, m)
		plan.Rows += m.Rows
		if move != nil {
			moves = append(moves, move)
		}
	}
	slices.SortFunc(plan.Moves, func(a, b rest.PartitionMove) int { return int(a.Partition) - int(b.Partition) })
	return plan, moves, nil
}

// planMove plans one partition's move. rows is the row count of its consuming segment.
func planMove(st *state.State, open *pb.Segment, o *pb.PartitionOffsets, rows uint64) (rest.PartitionMove, *pb.OffsetMove) {
	m := rest.PartitionMove{Partition: open.Partition, Action: moveNone, To: o.AtText, Segments: []string{}, Problem: o.Error}
	move := &pb.OffsetMove{Partition: open.Partition, Segment: open.Name, Offset: o.At, OffsetText: o.AtText}
	m.From = open.StartOffsetText
	if o.Error != "" {
		return m, nil
	}
	m.Problem = outOfRange(o)
	switch ahead := bytes.Compare(o.At, o.Position); {
	case m.Problem != "":
	case isReplaced(open.Stream, o):
		return planSwitch(st, open, o, m, move)
	case ahead > 0:
		m.Action, m.Records = moveSkip, o.Ahead
		if slices.ContainsFunc(st.Waiting(open.TableId), func(p *pb.Partition) bool { return slices.Contains(p.Parents, open.Partition) }) {
			m.Note = "its child shards are not open yet, and will be read from their start"
		}
		return m, move
	case ahead < 0:
		return planReread(st, open, o, rows, m, move)
	}
	return m, nil
}

// isReplaced reports whether the offsets in o belong to another stream than the one that a partition has been
// reading, because the topic was changed or recreated. They cannot be compared with the partition's position then.
func isReplaced(stream string, o *pb.PartitionOffsets) bool {
	return stream != "" && o.Stream != "" && o.Stream != stream
}

// planSwitch plans the move of a partition to an offset in the stream that has replaced its own.
func planSwitch(st *state.State, open *pb.Segment, o *pb.PartitionOffsets, m rest.PartitionMove, move *pb.OffsetMove) (rest.PartitionMove, *pb.OffsetMove) {
	last := clusterstate.FormerPosition(st.Partition(open.TableId, open.Partition), open.Partition, o.Stream)
	if err := clusterstate.CheckUnread(last, o.At); err != nil {
		m.Problem = err.Error()
		return m, nil
	}
	m.Action, m.Records, m.Note, move.Stream = moveSkip, -1, newStreamNote, o.Stream
	return m, move
}

// outOfRange returns why an offset is not in the stream, or "".
func outOfRange(o *pb.PartitionOffsets) string {
	switch {
	case bytes.Compare(o.At, o.Latest) > 0:
		return fmt.Sprintf("offset %s is beyond the end of the stream (%s)", o.AtText, o.LatestText)
	case bytes.Compare(o.At, o.Earliest) < 0:
		return fmt.Sprintf("offset %s has expired from the stream, which begins at %s", o.AtText, o.EarliestText)
	}
	return ""
}

// planReread selects the segments that hold the records from an offset onwards.
func planReread(
	st *state.State, open *pb.Segment, o *pb.PartitionOffsets, rows uint64, m rest.PartitionMove, move *pb.OffsetMove,
) (rest.PartitionMove, *pb.OffsetMove) {
	var notes []string
	take := func(seg *pb.Segment, rows, records uint64) {
		if len(m.Segments) == 0 {
			move.Reread, move.FromSequence = true, seg.Sequence
			m.Action, m.To, move.OffsetText = moveReread, seg.StartOffsetText, seg.StartOffsetText
			if bytes.Compare(seg.StartOffset, o.At) < 0 {
				notes = append(notes, "only whole segments can be replaced, so the replay starts at offset "+seg.StartOffsetText)
			}
			if seg.Sequence == 0 && len(st.Partition(seg.TableId, seg.Partition).GetParents()) > 0 {
				notes = append(notes, "its parent shards are closed and cannot be re-ingested, so their rows stay as they are")
			}
		}
		if seg.Purged > 0 && !slices.Contains(notes, purgedRowsWarning) {
			notes = append(notes, purgedRowsWarning)
		}
		m.Segments = append(m.Segments, seg.Name)
		m.Rows += rows
		m.Records += int64(records)
	}
	for seg := range st.PartitionSegments(open.TableId, open.Partition) {
		if !clusterstate.Visible(seg) || seg == open || seg.Generation != open.Generation {
			continue
		}
		end, _, more := st.RereadEnd(seg)
		switch {
		case bytes.Compare(end, o.At) <= 0:
		case bytes.Compare(seg.StartOffset, o.Earliest) < 0:
			notes = append(notes, fmt.Sprintf("segment %s cannot be re-ingested: its first records have expired from the stream", seg.Name))
		default:
			take(seg, seg.Rows, seg.Records+more)
		}
	}
	if bytes.Compare(open.StartOffset, o.Earliest) >= 0 {
		take(open, rows, rows)
	}
	m.Note = strings.Join(notes, "; ")
	if len(m.Segments) == 0 {
		m.Problem = fmt.Sprintf("no segment can be re-ingested in full because the stream's records before %s have expired", o.EarliestText)
		return m, nil
	}
	return m, move
}

// streamOffsets resolves offsets on the first live server that succeeds.
func (om *OffsetMover) streamOffsets(ctx context.Context, r *pb.StreamOffsetsRequest) (*pb.StreamOffsetsResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, members.StreamTimeout)
	defer cancel()
	res, err := members.TryServers(ctx, om.Liveness, func(ctx context.Context, s pb.ServerClient) (*pb.StreamOffsetsResponse, error) {
		return s.StreamOffsets(ctx, r)
	})
	if err != nil {
		return nil, api.Errorf(http.StatusServiceUnavailable, "could not get the stream's offsets from any server: %v", err)
	}
	return res, nil
}
