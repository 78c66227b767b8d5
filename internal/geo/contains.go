package geo

import (
	"fmt"
	"slices"
)

// Contains reports whether no point of b is outside a and at least one interior point of b is in
// the interior of a. Both are treated as planar with straight edges, even if they are geographies.
// A point on the boundary of a polygon is not contained. The time is up to cubic in the number of
// edges, and Contains ends early with the error of stop, which must then keep returning it.
func Contains(a, b *Geometry, stop func() error) (bool, error) {
	if err := checkPair(a, b); err != nil {
		return false, err
	}
	if a.Empty() || b.Empty() {
		return false, nil
	}
	return contains(a, b, stop), stop()
}

// Equal reports whether two geometries are the same set of points. It calls stop as Contains does.
func Equal(a, b *Geometry, stop func() error) (bool, error) {
	if err := checkPair(a, b); err != nil {
		return false, err
	}
	if a.dimension() != b.dimension() {
		return false, nil
	}
	return a.Empty() || contains(a, b, stop) && contains(b, a, stop), stop()
}

func checkPair(a, b *Geometry) error {
	switch {
	case a.Geography != b.Geography:
		return errMixed()
	case a.Kind == KindCollection || b.Kind == KindCollection:
		return fmt.Errorf("%w: a GeometryCollection cannot be compared", ErrUnsupported)
	case a.dimension() > 0 && b.dimension() > 0: // points are located exactly
		return checkMagnitudes(a, b)
	}
	return nil
}

func contains(a, b *Geometry, stop func() error) bool {
	switch da, db := a.dimension(), b.dimension(); {
	case db == 0:
		return containsPoints(a, b, stop)
	case da == 2 && db == 1:
		return areaContainsLines(a, b, stop)
	case da == 2 && db == 2:
		return areaContainsArea(a, b, stop)
	case da == 1 && db == 1:
		return linesContainLines(a, b, stop)
	}
	return false
}

// Locate returns p's position relative to g, which must not be a collection. The result is meaningless if
// stop has failed.
func (g *Geometry) Locate(p Point, stop func() error) Place {
	if g.dimension() == 1 {
		return locateOnLines(g, p, stop)
	}
	best := Outside
	g.eachSimple(func(s *Geometry) {
		where := Outside
		switch {
		case s.Kind == KindPolygon:
			where = locateInPolygon(s, p, stop)
		case len(s.Points) > 0 && s.Points[0] == p:
			where = Inside
		}
		best = max(best, where)
	})
	return best
}

// locateOnLines locates p on lines. An endpoint is boundary if an odd number of lines end there.
func locateOnLines(g *Geometry, p Point, stop func() error) Place {
	where, ends := Outside, 0
	g.eachSimple(func(s *Geometry) {
		if s.Empty() {
			return
		}
		s.eachSegment(stop, func(a, b Point) {
			if onSegment(a, b, p) {
				where = Inside
			}
		})
		for _, end := range []Point{s.Points[0], s.Points[len(s.Points)-1]} {
			if end == p {
				ends++
			}
		}
	})
	if where == Inside && ends%2 == 1 {
		return OnBoundary
	}
	return where
}

func containsPoints(a, b *Geometry, stop func() error) bool {
	all, inner := true, false
	b.eachSimple(func(s *Geometry) {
		for _, p := range s.Points {
			if stop() != nil {
				return
			}
			where := a.Locate(p, stop)
			all = all && where != Outside
			inner = inner || where == Inside
		}
	})
	return all && inner
}

// areaContainsLines reports whether the polygons a contain the lines b. It splits b at a's edges;
// no piece may be outside, and at least one must be inside.
func areaContainsLines(a, b *Geometry, stop func() error) bool {
	all, inner := true, false
	eachPiece(b, a, stop, func(mid Point, along bool) {
		if along {
			return
		}
		where := a.Locate(mid, stop)
		all = all && where != Outside
		inner = inner || where == Inside
	})
	return all && inner
}

// areaContainsArea reports whether the polygons a contain the polygons b: no edge of b leaves a, no
// edge of a enters b, and b is not inside a hole of a.
func areaContainsArea(a, b *Geometry, stop func() error) bool {
	all := true
	eachPiece(b, a, stop, func(mid Point, along bool) { all = all && (along || a.Locate(mid, stop) != Outside) })
	if !all {
		return false
	}
	// No edge of a may pass through the interior of b, except an edge that two adjacent polygons of
	// a share.
	eachPiece(a, b, stop, func(mid Point, along bool) {
		all = all && (along || b.Locate(mid, stop) != Inside || sharedEdge(a, mid, stop))
	})
	b.eachSimple(func(s *Geometry) {
		if p, ok := interiorPoint(s, stop); ok && all {
			all = a.Locate(p, stop) != Outside
		}
	})
	return all
}

// sharedEdge reports whether p is on the boundary of more than one polygon of g.
func sharedEdge(g *Geometry, p Point, stop func() error) bool {
	n := 0
	g.eachSimple(func(s *Geometry) {
		if locateInPolygon(s, p, stop) == OnBoundary {
			n++
		}
	})
	return n > 1
}

// interiorPoint finds a point inside a polygon. It takes a horizontal scan line that avoids the
// vertices, and returns the midpoint of its widest interior interval.
func interiorPoint(g *Geometry, stop func() error) (Point, bool) {
	var ys []float64
	for _, r := range g.Rings {
		for _, p := range r {
			ys = append(ys, p.Y)
		}
	}
	slices.Sort(ys)
	ys = slices.Compact(ys)
	best, width := Point{}, 0.0
	for i := 1; i < len(ys) && width == 0 && stop() == nil; i++ {
		y := ys[i-1] + (ys[i]-ys[i-1])/2
		xs := crossings(g, y, stop)
		for k := 1; k < len(xs) && stop() == nil; k++ {
			p := Point{xs[k-1] + (xs[k]-xs[k-1])/2, y}
			if w := xs[k] - xs[k-1]; w > width && locateInPolygon(g, p, stop) == Inside {
				best, width = p, w
			}
		}
	}
	return best, width > 0
}

// crossings returns the sorted X coordinates at which a polygon's edges cross the horizontal line
// y.
func crossings(g *Geometry, y float64, stop func() error) []float64 {
	var xs []float64
	g.eachSegment(stop, func(a, b Point) {
		if (a.Y > y) != (b.Y > y) {
			xs = append(xs, a.X+(y-a.Y)/(b.Y-a.Y)*(b.X-a.X))
		}
	})
	slices.Sort(xs)
	return xs
}

func linesContainLines(a, b *Geometry, stop func() error) bool {
	all := true
	eachPiece(b, a, stop, func(_ Point, along bool) { all = all && along })
	return all
}

// cut is a split point, as a fraction of an edge's length. run marks the start or end of an overlap
// with another edge.
type cut struct {
	at  float64
	run int
}

// eachPiece splits the edges of g wherever they intersect an edge of the other geometry. For each
// resulting line segment, it calls f with the midpoint and whether the segment runs along an edge
// of the other geometry.
func eachPiece(g, by *Geometry, stop func() error, f func(mid Point, along bool)) {
	var cuts []cut
	g.eachSimple(func(s *Geometry) {
		s.eachSegment(stop, func(a, b Point) {
			if a == b || stop() != nil {
				return
			}
			cuts = append(cuts[:0], cut{0, 0}, cut{1, 0})
			by.eachSimple(func(t *Geometry) {
				t.eachSegment(stop, func(c, d Point) { cuts = appendCuts(cuts, a, b, c, d) })
			})
			eachCut(cuts, a, b, stop, f)
		})
	})
}

// rounding is the fraction of an edge's length below which a piece of the edge is ignored as a
// rounding artifact.
const rounding = 1e-12

func eachCut(cuts []cut, a, b Point, stop func() error, f func(mid Point, along bool)) {
	slices.SortFunc(cuts, func(x, y cut) int { return sign(x.at - y.at) })
	depth := 0
	for i := range len(cuts) - 1 {
		depth += cuts[i].run
		if t, u := cuts[i].at, cuts[i+1].at; u-t > rounding && stop() == nil {
			m := t + (u-t)/2
			f(Point{a.X + m*(b.X-a.X), a.Y + m*(b.Y-a.Y)}, depth > 0)
		}
	}
}

// appendCuts appends the positions along edge a–b at which edge c–d intersects it.
func appendCuts(cuts []cut, a, b, c, d Point) []cut {
	oc, od := orient(a, b, c), orient(a, b, d)
	switch {
	case oc == 0 && od == 0:
		t, u := fractionAlong(a, b, c), fractionAlong(a, b, d)
		t, u = max(min(t, u), 0), min(max(t, u), 1)
		if t < u {
			cuts = append(cuts, cut{t, 1}, cut{u, -1})
		}
	case oc == 0:
		cuts = appendCut(cuts, fractionAlong(a, b, c))
	case od == 0:
		cuts = appendCut(cuts, fractionAlong(a, b, d))
	case oc != od && orient(c, d, a)*orient(c, d, b) <= 0:
		cuts = appendCut(cuts, crossing(a, b, c, d))
	}
	return cuts
}

func appendCut(cuts []cut, t float64) []cut {
	if t > 0 && t < 1 {
		cuts = append(cuts, cut{t, 0})
	}
	return cuts
}

// fractionAlong returns p's position on a line, where a is 0 and b is 1.
func fractionAlong(a, b, p Point) float64 {
	dx, dy := b.X-a.X, b.Y-a.Y
	if dx*dx > dy*dy {
		return (p.X - a.X) / dx
	}
	return (p.Y - a.Y) / dy
}

// crossing returns where the line through c and d crosses the edge a–b, as a fraction of the edge's
// length.
func crossing(a, b, c, d Point) float64 {
	dx, dy := d.X-c.X, d.Y-c.Y
	return ((c.X-a.X)*dy - (c.Y-a.Y)*dx) / ((b.X-a.X)*dy - (b.Y-a.Y)*dx)
}
