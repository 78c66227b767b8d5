package state

import (
	"bytes"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// Transactional stream ingestion lets a temporal or upsert table take both SQL writes and a stream.
// A server turns stream records into ordinary commits that carry their offset range. A commit is
// rejected unless its range starts where the previous one ended, so each record is committed
// exactly once despite retries and competing servers.

// FromStream reports whether a commit carries stream offsets.
func FromStream(c *pb.CommitWrites) bool {
	return slices.ContainsFunc(c.Tables, func(w *pb.TableWrites) bool { return len(w.OffsetRanges) > 0 })
}

// advanceOffsets validates the offset ranges of w and advances the committed stream offsets in p.
func (t *tx) advanceOffsets(tab *pb.Table, p *pb.Partition, w *pb.TableWrites) error {
	if len(w.OffsetRanges) == 0 {
		return nil
	}
	if !tab.Temporal && !t.hasWritePartition(tab) {
		return apierr.Invalid("table %q does not use transactional stream ingestion", tab.Name)
	}
	p.StreamPositions = slices.Clone(p.StreamPositions)
	for _, r := range w.OffsetRanges {
		at := slices.IndexFunc(p.StreamPositions, func(pos *pb.StreamPosition) bool { return pos.Partition == r.To.GetPartition() })
		switch {
		case r.To == nil:
			return apierr.Invalid("cannot commit stream records to table %q: an offset range has no end offset", tab.Name)
		case at < 0 && r.From == nil:
			p.StreamPositions = append(p.StreamPositions, r.To)
		case at < 0 || r.From == nil || !bytes.Equal(p.StreamPositions[at].Offset, r.From.Offset) || p.StreamPositions[at].Stream != r.From.Stream:
			return apierr.Conflict("partition %d of table %q is committed up to offset %s, but the new records start at offset %s",
				r.To.Partition, tab.Name, offsetText(p.StreamPositions, at), r.From.GetOffsetText())
		default:
			if r.To.Moves != p.StreamPositions[at].Moves && p.ChangeMarks != nil { // the operator wants the events applied
				p.ChangeMarks = &pb.ChangeMarks{Version: p.ChangeMarks.Version + 1}
			}
			// The range can have records of the old stream, so only its gap shows where that stream was left.
			if i := slices.IndexFunc(r.Gaps, func(g *pb.Gap) bool { return g.Reason == clusterstate.GapNewStream }); i >= 0 && r.From.Stream != "" {
				p.FormerPositions = withFormerPosition(p.FormerPositions, &pb.StreamPosition{
					Partition: r.To.Partition, Stream: r.From.Stream, Offset: r.Gaps[i].FromOffset, OffsetText: r.Gaps[i].FromText,
				}, maxTransactionalFormerStreams)
			}
			p.StreamPositions[at] = r.To
		}
		for _, g := range r.Gaps {
			g = clone(g)
			g.TableId, g.Partition = tab.Id, r.To.Partition
			t.putGap(g)
		}
	}
	if w.ChangeMarks != nil {
		// The offsets do not reveal a competing feeder that has committed only other partitions.
		if w.ChangeMarks.Version != p.ChangeMarks.GetVersion()+1 {
			return apierr.Conflict("another server has committed change events to table %q", tab.Name)
		}
		p.ChangeMarks = w.ChangeMarks
	}
	return nil
}

// These constants limit the replaced streams in which the position of one partition is remembered. Transactional
// ingestion keeps the positions of all partitions in one record, which every commit rewrites.
const (
	maxFormerStreams              = 64
	maxTransactionalFormerStreams = 4
)

// withFormerPosition returns a copy of list with last added, and without the positions that it makes obsolete.
func withFormerPosition(list []*pb.StreamPosition, last *pb.StreamPosition, limit int) []*pb.StreamPosition {
	out, kept := []*pb.StreamPosition{last}, 1
	for _, old := range slices.Backward(list) {
		if old.Partition == last.Partition {
			if old.Stream == last.Stream || kept == limit {
				continue
			}
			kept++
		}
		out = append(out, old)
	}
	slices.Reverse(out)
	return out
}

func offsetText(list []*pb.StreamPosition, at int) string {
	if at < 0 {
		return "none"
	}
	return list[at].OffsetText
}
