package geo

import (
	"math"
	"sort"

	"github.com/golang/geo/s2"
)

// Cells are S2 cells: a quadtree on each face of a cube around the earth. The descendants of a cell
// have a contiguous ID range.

// MaxCellLevel is the finest S2 level that MakeCell supports. Its cells are about half a metre
// wide.
const MaxCellLevel = 24

// H3Level returns the S2 level closest in area to an H3 resolution (0 to 15).
func H3Level(resolution int) int {
	const faces, areas = 85010937.0, 4357449.0 // average cell areas in km² at S2 level 0 and H3 resolution 0
	level := (math.Log(faces/areas) + float64(resolution)*math.Log(7)) / math.Log(4)
	return min(int(math.Round(level)), MaxCellLevel)
}

// MakeCell returns the ID of the S2 cell at the given level that contains a position.
func MakeCell(p Point, level int) uint64 {
	return uint64(s2.CellIDFromLatLng(s2.LatLngFromDegrees(p.Y, p.X)).Parent(level))
}

// ValidCell reports whether id is a valid S2 cell of the given level.
func ValidCell(id uint64, level int) bool {
	c := s2.CellID(id)
	return c.IsValid() && c.Level() == level
}

// Cells is a sorted list of S2 cell IDs, all of the same level.
type Cells interface {
	Len() int
	At(i int) uint64
}

// Span is the index range [From, To) in a Cells list.
type Span struct{ From, To int }

// coverBudget bounds the work (cells × edges) per region. Undecided cells count as partially
// covered.
const coverBudget = 1 << 18

// Cover returns the cells fully inside the region (sure) and those that may intersect it (maybe).
func (r *Region) Cover(cells Cells, level int) (sure, maybe []Span) {
	c := coverage{region: r, cells: cells, level: level, budget: coverBudget}
	n := cells.Len()
	from := 0
	for face := range 6 {
		id := s2.CellIDFromFace(face)
		to := c.end(id, from, n)
		c.visit(id, from, to)
		from = to
	}
	return c.sure, c.maybe
}

// coverage is the state of Cover.
type coverage struct {
	region      *Region
	cells       Cells
	level       int
	budget      int
	sure, maybe []Span
}

// end returns the first index in [from, to) whose cell sorts after all descendants of the S2 cell
// id. It returns to if there is none.
func (c *coverage) end(id s2.CellID, from, to int) int {
	last := uint64(id.RangeMax())
	return from + sort.Search(to-from, func(i int) bool { return c.cells.At(from+i) > last })
}

// visit classifies the cells at indexes [from, to) of c.cells, which all lie within the S2 cell id.
// It adds cells inside the region to c.sure, and cells that may intersect the region to c.maybe.
func (c *coverage) visit(id s2.CellID, from, to int) {
	if from == to {
		return
	}
	if to-from == 1 {
		id = s2.CellID(c.cells.At(from))
	}
	how := partial
	if c.budget > 0 {
		c.budget -= c.region.cost()
		how = c.region.cell(id)
	}
	switch {
	case how == disjoint:
	case how == covered:
		c.sure = appendSpan(c.sure, from, to)
	case to-from == 1 || id.Level() >= c.level || c.budget <= 0:
		c.maybe = appendSpan(c.maybe, from, to)
	default:
		for _, child := range id.Children() {
			end := c.end(child, from, to)
			c.visit(child, from, end)
			from = end
		}
	}
}

func appendSpan(list []Span, from, to int) []Span {
	if n := len(list); n > 0 && list[n-1].To == from {
		list[n-1].To = to
		return list
	}
	return append(list, Span{from, to})
}
