package routing

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// droppedColumns is the set of the IDs that a table's columns once had. Segments keep the statistics of such columns, but a
// listing does not merge them: no limit counts that memory, which is 30 times their encoding in a bucket with few segments.
// The zero value is empty.
type droppedColumns struct {
	next    uint32   // the first ID that no column has had
	current []uint32 // sorted; all are below next
}

// droppedColumnsOf returns the dropped columns of def, which may be nil.
func droppedColumnsOf(def *schema.Table) (d droppedColumns) {
	if def == nil || def.Schema == nil || def.Schema.NextColumnID == 0 {
		return d
	}
	d.next = def.Schema.NextColumnID
	for i := range def.Schema.Fields {
		if id := def.Schema.Fields[i].ID; id < d.next { // skips schema.OpColumnID, which is outside the assigned range
			d.current = append(d.current, id)
		}
	}
	slices.Sort(d.current)
	return d
}

func (d droppedColumns) has(id uint32) bool {
	if d.count() == 0 || id >= d.next {
		return false
	}
	_, found := slices.BinarySearch(d.current, id)
	return !found
}

// count returns the size of the set. IDs start at 1.
func (d droppedColumns) count() int { return max(int(d.next)-1-len(d.current), 0) }

func (d droppedColumns) equal(o droppedColumns) bool {
	return d.count() == o.count() && !slices.ContainsFunc(d.current, o.has) && !slices.ContainsFunc(o.current, d.has)
}
