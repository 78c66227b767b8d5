package state

import (
	"bytes"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// Transactional stream ingestion lets a temporal or upsert table take both SQL writes and a stream.
// A server turns stream records into ordinary commits that carry their offset range. A commit is
// rejected unless its range starts where the previous one ended, so each record is committed
// exactly once despite retries and competing servers.

// fromStream reports whether a commit carries stream offsets.
func fromStream(c *pb.CommitWrites) bool {
	return slices.ContainsFunc(c.Tables, func(w *pb.TableWrites) bool { return len(w.Fed) > 0 })
}

// advanceOffsets validates ranges and advances the committed stream offsets in p.
func (t *tx) advanceOffsets(tab *pb.Table, p *pb.Partition, ranges []*pb.FedRange) error {
	if len(ranges) == 0 {
		return nil
	}
	if !tab.Temporal && !t.hasWritePartition(tab) {
		return apierr.Invalid("table %q does not use transactional stream ingestion", tab.Name)
	}
	p.Fed = slices.Clone(p.Fed)
	for _, r := range ranges {
		at := slices.IndexFunc(p.Fed, func(f *pb.FedPartition) bool { return f.Partition == r.To.GetPartition() })
		switch {
		case r.To == nil:
			return apierr.Invalid("cannot commit stream records to table %q: an offset range has no end offset", tab.Name)
		case at < 0 && r.From == nil:
			p.Fed = append(p.Fed, r.To)
		case at < 0 || r.From == nil || !bytes.Equal(p.Fed[at].Offset, r.From.Offset) || p.Fed[at].Stream != r.From.Stream:
			return apierr.Conflict("partition %d of table %q is committed up to offset %s, but the new records start at offset %s",
				r.To.Partition, tab.Name, offsetText(p.Fed, at), r.From.GetOffsetText())
		default:
			p.Fed[at] = r.To
		}
		for _, g := range r.Gaps {
			g = clone(g)
			g.TableId, g.Partition = tab.Id, r.To.Partition
			t.putGap(g)
		}
	}
	return nil
}

func offsetText(list []*pb.FedPartition, at int) string {
	if at < 0 {
		return "none"
	}
	return list[at].OffsetText
}
