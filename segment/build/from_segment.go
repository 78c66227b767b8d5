package build

import (
	"fmt"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// segmentSource reads the columns of a segment, consuming or immutable.
type segmentSource struct {
	seg segment.Segment
	yielder
}

func (s segmentSource) rows() int { return int(s.seg.NumDocs()) }

func (s segmentSource) load(f *schema.Field) (*data, error) {
	c, err := s.seg.Column(f.ID)
	if err != nil {
		return nil, err
	}
	if c == nil {
		return s.loadMissing(f)
	}
	d, err := s.loadColumn(c)
	if err != nil {
		return nil, fmt.Errorf("column %q: %w", f.Name, err)
	}
	if err := d.retype(f.Type); err != nil {
		return nil, fmt.Errorf("column %q: %w", f.Name, err)
	}
	d.normalise()
	return d, nil
}

// loadMissing returns a column that was added after the segment was written, or nil if it is NULL.
func (s segmentSource) loadMissing(f *schema.Field) (*data, error) {
	if f.Missing == "" {
		return nil, nil
	}
	v, err := segment.MissingValue(f.Missing, f.Type)
	if err != nil {
		return nil, fmt.Errorf("column %q: %w", f.Name, err)
	}
	d := &data{typ: f.Type, n: s.rows()}
	if f.Type.Kind() == schema.KindBytes { // a copy for each row could take gigabytes
		d.dict, d.ids = column.NewConst(v, 1).Flatten(), make([]uint32, d.n)
	} else {
		d.values = column.NewConst(v, d.n).Flatten()
	}
	d.normalise()
	return d, nil
}

func (d *data) retype(t schema.Type) (err error) {
	d.typ = t
	if d.dict != nil {
		d.dict, err = segment.Widen(d.dict, t)
	} else if d.values != nil {
		d.values, err = segment.Widen(d.values, t)
	}
	return err
}

func (s segmentSource) seqs() ([]int64, error) {
	c, err := s.seg.Column(segment.SeqColumnID)
	if err != nil || c == nil {
		return nil, err
	}
	d, err := s.loadColumn(c)
	if err != nil {
		return nil, err
	}
	d.materialise()
	return d.values.Int64s, nil
}

func (s segmentSource) loadColumn(c segment.Column) (*data, error) {
	n := s.rows()
	d := &data{typ: c.Meta().Type, n: n}
	if nulls := c.Nulls(); nulls != nil {
		d.nulls = nulls.Clone()
		d.nulls.RemoveRange(uint64(n), 1<<32)
	}
	if dict := c.Dictionary(); dict != nil {
		d.ids = resource.Make[uint32](n)
		for from := 0; from < n; from += segment.BlockRows {
			c.ReadIDs(uint32(from), d.ids[from:min(n, from+segment.BlockRows)])
		}
		d.dict = usedValues(dict.Values().Whole(), d.ids, d.nullBits())
		return d, nil
	}
	return d, s.loadValues(d, c)
}

func (s segmentSource) loadValues(d *data, c segment.Column) error {
	d.values = column.New(d.typ, 0)
	var block column.Vector
	step := segment.BlockRows
	if d.typ.Kind() == schema.KindBytes {
		step /= 16 // a full block of long strings can take tens of megabytes
	}
	for from := 0; from < d.n; from += step {
		s.yield()
		if err := c.Read(uint32(from), min(step, d.n-from), &block); err != nil {
			return err
		}
		reserveData(d.values, len(block.Data), from+block.N, d.n)
		if err := appendRows(d.values, block.Flatten()); err != nil {
			return err
		}
		if d.nulls == nil && block.HasNulls() {
			d.nulls = roaring.New()
		}
		for i := range block.N {
			if block.IsNull(i) {
				d.nulls.Add(uint32(from + i))
			}
		}
	}
	return nil
}

// reserveData makes room in v.Data for extra more bytes. It extrapolates the final size from
// rowsRead of totalRows rows, because append's growth policy would copy a large column about five
// times.
func reserveData(v *column.Vector, extra, rowsRead, totalRows int) {
	const maxSlack = 256 << 20 // caps the estimate, in case the first rows are unusually long
	if need := len(v.Data) + extra; need > cap(v.Data) {
		guess := float64(need) * (1 + 1.05*float64(totalRows-rowsRead)/float64(rowsRead))
		v.Data = withCapacity(v.Data, min(max(int(guess), need+len(v.Data)/4), 2*need+maxSlack))
	}
}

// usedValues returns the dictionary values that ids references, in dictionary order, and renumbers
// ids to match. The dictionary of a consuming segment can contain values that were ingested after
// the snapshot being built.
func usedValues(values *column.Vector, ids []uint32, nulls column.Bitmap) *column.Vector {
	used := column.NewBitmap(values.N)
	for i, id := range ids {
		if nulls == nil || !nulls.Get(i) {
			used.Set(int(id))
		}
	}
	order := used.Positions(0, make([]uint32, 0, used.Count()))
	renumber := make([]uint32, values.N)
	for i, old := range order {
		renumber[old] = uint32(i)
	}
	for i, id := range ids {
		if nulls == nil || !nulls.Get(i) {
			ids[i] = renumber[id]
		} else {
			ids[i] = 0
		}
	}
	return gatherRows(values, order)
}
