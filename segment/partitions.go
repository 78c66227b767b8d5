package segment

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Partition metadata is recorded only if a segment covers at most 1/maxPartitionShare of the
// partitions. Beyond that it prunes too little.
const maxPartitionShare = 2

// maxRecordedPartitions limits the partition numbers of one segment, over all of its columns. Every node keeps
// them in the cluster state, and brokers also keep their unions for each group of segments.
const maxRecordedPartitions = 256

// Partitions is the set of partitions that a column's values map to. It is used for segment
// pruning.
type Partitions struct {
	schema.Partitioning
	Has []uint32 // numbers of the partitions that contain a value, in ascending order
}

// MayContain reports whether the non-NULL value v maps to one of the partitions.
func (p *Partitions) MayContain(v column.Value) bool {
	_, ok := slices.BinarySearch(p.Has, p.Of(v.B, v.I, v.Type.Kind() == schema.KindBytes))
	return ok
}

// FindPartitions returns the partitions of a column's values. It returns nil if the column is
// missing or covers more than half of the partitions.
func FindPartitions(seg Segment, id uint32, how schema.Partitioning) (*Partitions, error) {
	col, err := seg.Column(id)
	if err != nil || col == nil {
		return nil, err
	}
	seen := make([]bool, how.Count)
	note := func(_ int, v *column.Vector) error {
		for i := range v.N {
			if x := v.Value(i); !x.Null {
				seen[how.Of(x.B, x.I, x.Type.Kind() == schema.KindBytes)] = true
			}
		}
		return nil
	}
	if d := col.Dictionary(); d != nil {
		_ = d.Values().Each(0, d.Len(), note)
	} else {
		block := column.New(col.Meta().Type, BlockRows)
		for from, n := 0, int(seg.NumDocs()); from < n; from += BlockRows {
			if err := col.Read(uint32(from), min(BlockRows, n-from), block); err != nil {
				return nil, err
			}
			_ = note(from, block)
		}
	}
	out := &Partitions{Partitioning: how}
	for p, ok := range seen {
		if ok {
			out.Has = append(out.Has, uint32(p))
		}
	}
	if len(out.Has)*maxPartitionShare > how.Count {
		return nil, nil
	}
	return out, nil
}

// PartitionsOf returns the partitions of each partition column of t, keyed by column id. They are
// computed from the values, so a producer that partitions incorrectly cannot cause rows to be
// pruned. A column is left out if it would exceed maxRecordedPartitions together with the columns before it.
// If a column fails, the results of the other columns are returned with the error.
func PartitionsOf(seg Segment, t *schema.Table) (map[uint32]*Partitions, error) {
	if t.Config == nil || len(t.Config.Indexing.Partition) == 0 {
		return nil, nil
	}
	out := map[uint32]*Partitions{}
	var errs []error
	room := maxRecordedPartitions
	for i := range t.Schema.Fields {
		f := &t.Schema.Fields[i]
		how, partitioned := t.Config.Indexing.Partition[f.Name]
		if !partitioned {
			continue
		}
		err := Guard(func() error {
			p, err := FindPartitions(seg, f.ID, how)
			if p != nil && len(p.Has) <= room {
				out[f.ID], room = p, room-len(p.Has)
			}
			return err
		})
		if err != nil {
			errs = append(errs, fmt.Errorf("column %q: %w", f.Name, err))
		}
	}
	return out, errors.Join(errs...)
}

// UnionPartitions returns the union of list, or nil if an entry is nil or the partitioning schemes
// differ.
func UnionPartitions(list []*Partitions) *Partitions {
	var out *Partitions
	for _, p := range list {
		switch {
		case p == nil || out != nil && p.Partitioning != out.Partitioning:
			return nil
		case out == nil:
			out = &Partitions{Partitioning: p.Partitioning}
		}
		out.Has = append(out.Has, p.Has...)
	}
	if out != nil {
		slices.Sort(out.Has)
		out.Has = slices.Compact(out.Has)
	}
	return out
}

// appendPartitions appends partition metadata to encoded statistics: a uvarint column count, then
// for each column in id order a uvarint id, a function byte, the uvarint total partition count, the
// uvarint number of partitions present, and their delta-encoded numbers.
func appendPartitions(dst []byte, m map[uint32]*Partitions) []byte {
	if len(m) == 0 {
		return dst
	}
	ids := make([]uint32, 0, len(m))
	for id := range m {
		ids = append(ids, id)
	}
	slices.SortFunc(ids, cmp.Compare)
	dst = binary.AppendUvarint(dst, uint64(len(ids)))
	for _, id := range ids {
		p := m[id]
		dst = binary.AppendUvarint(dst, uint64(id))
		dst = append(dst, byte(p.Function))
		dst = binary.AppendUvarint(dst, uint64(p.Count))
		dst = binary.AppendUvarint(dst, uint64(len(p.Has)))
		last := uint32(0)
		for _, x := range p.Has {
			dst = binary.AppendUvarint(dst, uint64(x-last))
			last = x
		}
	}
	return dst
}

// partitions decodes the partition metadata that appendPartitions wrote.
func (d *statsDecoder) partitions(s *Stats) {
	for range d.uint32() {
		c := s.Column(d.uint32())
		p := &Partitions{Partitioning: schema.Partitioning{Function: schema.PartitionFunction(d.byte()), Count: int(d.uint32())}}
		n := d.uint32()
		if c == nil || p.Function < schema.PartitionMurmur || p.Function > schema.PartitionHashCode || p.Count == 0 || uint64(n) > uint64(len(d.src)) {
			d.fail()
			return
		}
		last := uint32(0)
		for range n {
			last += d.uint32()
			p.Has = append(p.Has, last)
		}
		c.Partitions, c.Holds = p, p.MayContain
	}
}
