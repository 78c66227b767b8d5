package tables

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// A table with transactional stream ingestion commits stream records like SQL writes. Its stream
// partitions have no segments of their own, and their offsets are stored in the partition that
// receives SQL writes. Moving an offset is then a commit without rows. Rewinding commits the
// records again instead of replacing them.

// maxMoveAttempts limits the retries of a move that races with ingestion.
const maxMoveAttempts = 10

// TransactionalPartitions returns the stream partitions of a table with transactional ingestion, by number.
// It is empty for other tables.
func (om *OffsetMover) TransactionalPartitions(tab *pb.Table) map[uint32]*pb.StreamPosition {
	out := map[uint32]*pb.StreamPosition{}
	for _, p := range om.Cluster.State().Partition(tab.Id, clusterstate.WritePartition).GetStreamPositions() {
		out[p.Partition] = p
	}
	return out
}

// moveTransactional implements Move for tables that ingest their stream through transactional
// commits.
func (om *OffsetMover) moveTransactional(ctx context.Context, tab *pb.Table, wanted map[uint32]string, dryRun bool) (*rest.MovePlan, error) {
	for try := 1; ; try++ {
		plan, ranges, err := om.planTransactional(ctx, tab, wanted)
		if err != nil {
			return nil, err
		}
		if plan.DryRun = dryRun; dryRun || len(ranges) == 0 && moveProblem(plan) == "" {
			return plan, nil
		}
		if p := moveProblem(plan); p != "" {
			return nil, apierr.Conflict("offsets were not changed: %s", p)
		}
		cmd := &pb.CommitWrites{Tables: []*pb.TableWrites{{TableId: tab.Id, OffsetRanges: ranges}}}
		_, err = om.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_CommitWrites{CommitWrites: cmd}})
		if errors.Is(err, api.ErrConflict) && try < maxMoveAttempts {
			continue
		}
		if err == nil {
			om.Log.Info("offsets moved", "table", tab.Name, "partitions", len(ranges))
		}
		return plan, err
	}
}

// planTransactional plans the offset moves for a table that ingests its stream through
// transactional commits.
func (om *OffsetMover) planTransactional(ctx context.Context, tab *pb.Table, wanted map[uint32]string) (*rest.MovePlan, []*pb.OffsetRange, error) {
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return nil, nil, err
	}
	positions := om.TransactionalPartitions(tab)
	r := &pb.StreamOffsetsRequest{ProtocolVersion: api.ProtocolVersion, TableId: tab.Id}
	for id, at := range wanted {
		if positions[id] == nil {
			return nil, nil, apierr.Conflict("partition %d of table %q has not been consumed yet", id, tab.Name)
		}
		r.Specs = append(r.Specs, &pb.OffsetSpec{Partition: id, At: at, Position: positions[id].OffsetText, Done: positions[id].Done})
	}
	res, err := om.streamOffsets(ctx, r)
	if err != nil {
		return nil, nil, err
	}
	plan := &rest.MovePlan{Table: tab.Name, Moves: []rest.PartitionMove{}}
	var ranges []*pb.OffsetRange
	purged := slices.ContainsFunc(slices.Collect(om.Cluster.State().TablePartitions(tab.Id)), func(p *pb.Partition) bool { return p.PurgedIndex > 0 })
	streamState := om.Cluster.State().Partition(tab.Id, clusterstate.WritePartition)
	for _, o := range res.Partitions {
		m, move := planTransactionalMove(positions[o.Partition], clusterstate.FormerPosition(streamState, o.Partition, o.Stream), o)
		if m.Action == moveRecommit {
			m.Problem = cmp.Or(replayProblem(def), shardOrderProblem(positions, wanted, o.Partition))
		}
		if purged && m.Action == moveRecommit {
			m.Note += "; " + purgedRowsWarning
		}
		if plan.Moves = append(plan.Moves, m); move != nil {
			ranges = append(ranges, move)
		}
	}
	slices.SortFunc(plan.Moves, func(a, b rest.PartitionMove) int { return int(a.Partition) - int(b.Partition) })
	return plan, ranges, nil
}

// replayProblem returns why the records of a table must not be applied twice, or "".
func replayProblem(def *schema.Table) string {
	if !def.MergesRows() {
		return ""
	}
	for i, s := range def.MergedBy() {
		if s == schema.Increment || s == schema.Append {
			return fmt.Sprintf("a replay would repeat the %s of column %q; create a new table to read the stream again", s, def.Schema.Fields[i].Name)
		}
	}
	return ""
}

// shardOrderProblem returns why a partition must not be replayed with the given other moves, or "". The records of a
// closed shard would overwrite the newer ones of its descendants, unless those are replayed too. The positions do not
// name parents, so every shard with a higher number counts as a descendant.
func shardOrderProblem(positions map[uint32]*pb.StreamPosition, wanted map[uint32]string, shard uint32) string {
	for id := range positions {
		sameTime := wanted[id] == wanted[shard] && !strings.HasPrefix(wanted[id], "offset:")
		if positions[shard].Done && id > shard && wanted[id] != "smallest" && !sameTime {
			return "the shard is closed, and its records would overwrite the newer ones of its child shards; seek in all partitions instead"
		}
	}
	return ""
}

// planTransactionalMove plans one partition's move. former is the position at which the partition once left
// the stream of o, or nil.
func planTransactionalMove(at, former *pb.StreamPosition, o *pb.PartitionOffsets) (rest.PartitionMove, *pb.OffsetRange) {
	m := rest.PartitionMove{
		Partition: at.Partition,
		Name:      fmt.Sprint(at.Partition),
		Action:    moveNone,
		From:      at.OffsetText,
		To:        o.AtText,
		Segments:  []string{},
		Problem:   o.Error,
	}
	if o.Error != "" {
		return m, nil
	}
	m.Problem = outOfRange(o)
	ahead, replaced := bytes.Compare(o.At, o.Position), isReplaced(at.Stream, o)
	// A closed shard is reopened even if its offset stays, so that its children wait for a replay of its parents.
	if m.Problem != "" || ahead == 0 && !replaced && !at.Done {
		return m, nil
	}
	move := &pb.OffsetRange{From: at, To: &pb.StreamPosition{
		Partition:    at.Partition,
		Offset:       o.At,
		OffsetText:   o.AtText,
		Stream:       at.Stream,
		Moves:        at.Moves + 1,
		ListedMillis: at.ListedMillis,
	}}
	gap := &pb.Gap{FromOffset: at.Offset, FromText: at.OffsetText, ToOffset: o.At, ToText: o.AtText, Missing: o.Ahead, Reason: "skipped by an operator"}
	if replaced {
		gap.Missing, gap.Reason = -1, clusterstate.GapNewStream
		move.To.Stream, move.Gaps = o.Stream, []*pb.Gap{gap}
		if bytes.Compare(o.At, former.GetOffset()) >= 0 {
			m.Action, m.Records, m.Note = moveSkip, -1, newStreamNote
			return m, move
		}
	} else if at.Done && ahead >= 0 { // no record is skipped
		m.Note = "the closed shard is read from this position to its end"
		return m, move
	} else if ahead > 0 {
		m.Action, m.Records, move.Gaps = moveSkip, o.Ahead, []*pb.Gap{gap}
		return m, move
	}
	m.Action, m.Records = moveRecommit, -1
	m.Note = "the records will be committed again and become the latest versions"
	return m, move
}
