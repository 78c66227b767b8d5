package state

import (
	"bytes"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
)

// A table that SQL writes to may have a stream, if it is temporal or shows the latest row of each key. It gets the rows of
// that as others do: by commits, which a server makes of the
// stream's records. Each says which part of the stream it is of, and is refused unless that begins
// where the one before ended. So a record is committed once, whatever number of servers try, and
// whatever becomes of their answers.

// fed tells whether a commit has rows of a stream.
func fed(c *pb.CommitWrites) bool {
	return slices.ContainsFunc(c.Tables, func(w *pb.TableWrites) bool { return len(w.Fed) > 0 })
}

// feed moves the write partition of a table on in its stream.
func (t *tx) feed(tab *pb.Table, p *pb.Partition, ranges []*pb.FedRange) error {
	if len(ranges) == 0 {
		return nil
	}
	if !tab.Temporal && !t.takesBoth(tab) {
		return invalid("table %q does not use transactional stream ingestion", tab.Name)
	}
	p.Fed = slices.Clone(p.Fed)
	for _, r := range ranges {
		at := slices.IndexFunc(p.Fed, func(f *pb.FedPartition) bool { return f.Partition == r.To.GetPartition() })
		switch {
		case r.To == nil:
			return invalid("a stream range of table %q has no end offset", tab.Name)
		case at < 0 && r.From == nil:
			p.Fed = append(p.Fed, r.To)
		case at < 0 || r.From == nil || !bytes.Equal(p.Fed[at].Offset, r.From.Offset) || p.Fed[at].Stream != r.From.Stream:
			return conflict("partition %d of table %q is committed up to offset %s, but the new records start at offset %s",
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
