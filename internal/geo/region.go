package geo

import (
	"math"

	"github.com/golang/geo/s2"
)

// Region is the set of points that match a distance or containment predicate.
type Region struct {
	// Geography selects geography rather than geometry points.
	Geography bool

	polygon *Geometry // the containing polygon; nil if the region is defined by a distance
	size    int       // the number of its parts and edges

	from   Point
	origin s2.Point
	radius float64
	beyond bool
}

// Near returns the region of points within radius of p or, if beyond is true, farther away. Points
// at exactly that distance may fall on either side. Near returns nil for invalid arguments.
func Near(p Point, geography bool, radius float64, beyond bool) *Region {
	if math.IsNaN(radius) || geography && !OnEarth(p) {
		return nil
	}
	return &Region{
		Geography: geography, from: p, radius: radius, beyond: beyond,
		origin: s2.PointFromLatLng(s2.LatLngFromDegrees(p.Y, p.X)),
	}
}

// Within returns the region of points that g contains, or nil if g does not consist of polygons. It also returns
// nil for extreme coordinates. Their edges need arbitrary-precision arithmetic, whose cost coverBudget does not count.
func Within(g *Geometry) *Region {
	if g.Kind != KindPolygon && g.Kind != KindMultiPolygon || g.Empty() || checkMagnitudes(g) != nil {
		return nil
	}
	r := &Region{Geography: g.Geography, polygon: g}
	g.eachSimple(func(s *Geometry) {
		r.size++
		s.eachSegment(never, func(_, _ Point) { r.size++ })
	})
	return r
}

// never is the stop function of work that is linear, or that coverBudget limits.
func never() error { return nil }

// cost estimates the work to classify a cell, in coverBudget units.
func (r *Region) cost() int { return 32 + r.size }

// overlap is the relation between a cell and a region.
type overlap uint8

const (
	disjoint overlap = iota
	partial
	covered
)

// Safety margins for classifying an S2 cell as inside or outside a region. They absorb rounding
// errors in mapping points to cells and in computing distances.
const (
	marginMetres  = 2.0
	marginDegrees = 1e-9
)

func (r *Region) cell(id s2.CellID) overlap {
	c := s2.CellFromCellID(id)
	switch {
	case r.polygon != nil:
		return r.inPolygon(boundOf(c))
	case r.Geography:
		near, far := c.Distance(r.origin).Angle(), c.MaxDistance(r.origin).Angle()
		return r.byDistance(near.Radians()*EarthRadius-marginMetres, far.Radians()*EarthRadius+marginMetres)
	}
	near, far := boundOf(c).distances(r.from)
	margin := marginDegrees * (1 + far)
	return r.byDistance(near-margin, far+margin)
}

// byDistance classifies a cell by its minimum and maximum distance from the center.
func (r *Region) byDistance(near, far float64) overlap {
	in, out := far < r.radius, near > r.radius
	if r.beyond {
		in, out = out, in
	}
	switch {
	case in:
		return covered
	case out:
		return disjoint
	}
	return partial
}

// box is a rectangle of longitudes and latitudes.
type box struct{ lo, hi Point }

// boundOf returns a cell's bounding box. A box that touches the antimeridian is widened to all
// longitudes.
func boundOf(c s2.Cell) box {
	const degrees = 180 / math.Pi
	b := c.RectBound()
	out := box{
		Point{b.Lng.Lo*degrees - marginDegrees, b.Lat.Lo*degrees - marginDegrees},
		Point{b.Lng.Hi*degrees + marginDegrees, b.Lat.Hi*degrees + marginDegrees},
	}
	if b.Lng.IsInverted() || out.lo.X <= -180+marginDegrees || out.hi.X >= 180-marginDegrees {
		out.lo.X, out.hi.X = -180, 180
	}
	return out
}

// distances returns lower and upper bounds on the planar distance from p to the points of the box.
func (b box) distances(p Point) (near, far float64) {
	dx := max(b.lo.X-p.X, p.X-b.hi.X, 0)
	dy := max(b.lo.Y-p.Y, p.Y-b.hi.Y, 0)
	fx := max(math.Abs(p.X-b.lo.X), math.Abs(p.X-b.hi.X))
	fy := max(math.Abs(p.Y-b.lo.Y), math.Abs(p.Y-b.hi.Y))
	return math.Hypot(dx, dy), math.Hypot(fx, fy)
}

// inPolygon classifies a box. A box that no edge touches is entirely inside or outside.
func (r *Region) inPolygon(b box) overlap {
	touched := false
	r.polygon.eachSimple(func(s *Geometry) {
		if touched {
			return
		}
		s.eachSegment(never, func(p, q Point) { touched = touched || b.reaches(p, q) })
	})
	switch {
	case touched:
		return partial
	case r.polygon.Locate(b.lo, never) == Inside:
		return covered
	}
	return disjoint
}

// reaches reports whether the line segment from p to q may touch the box.
func (b box) reaches(p, q Point) bool {
	if max(p.X, q.X) < b.lo.X || min(p.X, q.X) > b.hi.X || max(p.Y, q.Y) < b.lo.Y || min(p.Y, q.Y) > b.hi.Y {
		return false
	}
	side := orient(p, q, b.lo)
	return side == 0 || orient(p, q, b.hi) != side || orient(p, q, Point{b.lo.X, b.hi.Y}) != side || orient(p, q, Point{b.hi.X, b.lo.Y}) != side
}
