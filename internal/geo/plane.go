package geo

import (
	"fmt"
	"math"
	"math/big"
)

// orient is an exact orientation test: 1 if c is left of a→b, -1 if right, 0 if collinear.
func orient(a, b, c Point) int {
	l := (a.X - c.X) * (b.Y - c.Y)
	r := (a.Y - c.Y) * (b.X - c.X)
	det := l - r
	const bound = 3.3306690738754716e-16 // rounding error of det, relative to |l|+|r|
	if limit := bound * (math.Abs(l) + math.Abs(r)); det > limit || det < -limit {
		return sign(det)
	}
	if a == c || b == c || a == b {
		return 0
	}
	return orientExact(a, b, c)
}

func sign(x float64) int {
	switch {
	case x > 0:
		return 1
	case x < 0:
		return -1
	}
	return 0
}

// orientExact avoids big.Rat, whose reduction of fractions is slow for extreme exponents.
func orientExact(a, b, c Point) int {
	if !finite(a) || !finite(b) || !finite(c) {
		panic("geo: a computed point has overflowed") // big.Float would compare infinities and give a wrong answer
	}
	const exactBits = 2 * (1025 + 1074) // a product of two differences, whose bits range from 2^1024 to 2^-1074
	diff := func(x, y float64) *big.Float {
		return new(big.Float).SetPrec(exactBits).Sub(big.NewFloat(x), big.NewFloat(y))
	}
	l := new(big.Float).Mul(diff(a.X, c.X), diff(b.Y, c.Y))
	return l.Cmp(new(big.Float).Mul(diff(a.Y, c.Y), diff(b.X, c.X)))
}

// between reports whether c is on the closed segment from a to b. The three points must be
// collinear.
func between(a, b, c Point) bool {
	return min(a.X, b.X) <= c.X && c.X <= max(a.X, b.X) && min(a.Y, b.Y) <= c.Y && c.Y <= max(a.Y, b.Y)
}

func onSegment(a, b, c Point) bool { return between(a, b, c) && orient(a, b, c) == 0 }

func segmentsIntersect(a, b, c, d Point) bool {
	o1, o2, o3, o4 := orient(a, b, c), orient(a, b, d), orient(c, d, a), orient(c, d, b)
	return o1 != o2 && o3 != o4 && o1*o2 <= 0 && o3*o4 <= 0 && (o1 != 0 || o2 != 0) ||
		o1 == 0 && between(a, b, c) || o2 == 0 && between(a, b, d) || o3 == 0 && between(c, d, a) || o4 == 0 && between(c, d, b)
}

// Place is the location of a point relative to a geometry: inside, outside or on the boundary.
type Place int8

// Values of Place.
const (
	Outside Place = iota
	OnBoundary
	Inside
)

// edgesPerCheck is the number of edges between two checks for cancellation. An edge can take 10 µs in orientExact.
const edgesPerCheck = 1024

// locateInRing locates p relative to a ring by ray casting (the even-odd rule).
func locateInRing(ring []Point, p Point, stop func() error) Place {
	in := false
	for i := range len(ring) - 1 {
		if i%edgesPerCheck == 0 && stop() != nil {
			break
		}
		a, b := ring[i], ring[i+1]
		if a.X < p.X && b.X < p.X || (a.Y > p.Y) == (b.Y > p.Y) && a.Y != p.Y && b.Y != p.Y {
			continue
		}
		o := orient(a, b, p)
		if o == 0 && between(a, b, p) {
			return OnBoundary
		}
		if (a.Y > p.Y) != (b.Y > p.Y) && (o > 0) == (b.Y > a.Y) {
			in = !in
		}
	}
	if in {
		return Inside
	}
	return Outside
}

// locateInPolygon returns the location of a point relative to a polygon, which may have holes.
func locateInPolygon(g *Geometry, p Point, stop func() error) Place {
	for i, ring := range g.Rings {
		where := locateInRing(ring, p, stop)
		switch {
		case where == OnBoundary:
			return OnBoundary
		case i == 0 && where == Outside, i > 0 && where == Inside:
			return Outside
		}
	}
	if len(g.Rings) == 0 {
		return Outside
	}
	return Inside
}

// planarArea is the area of a polygon in the plane.
func (g *Geometry) planarArea() float64 {
	total := 0.0
	for i, ring := range g.Rings {
		a := 0.0
		for k := range len(ring) - 1 {
			// Translate to the first point to preserve precision.
			p, q := ring[k], ring[k+1]
			a += (p.X-ring[0].X)*(q.Y-ring[0].Y) - (q.X-ring[0].X)*(p.Y-ring[0].Y)
		}
		a = math.Abs(a) / 2
		if i > 0 {
			a = -a
		}
		total += a
	}
	return max(total, 0)
}

// Area returns the area of the polygons of a geometry, in square metres if it
// is a geography.
func (g *Geometry) Area() (float64, error) {
	total := 0.0
	var fault error
	g.eachSimple(func(s *Geometry) {
		if s.Kind != KindPolygon || fault != nil {
			return
		}
		a := 0.0
		if g.Geography {
			a, fault = s.sphericalArea()
		} else {
			a = s.planarArea()
		}
		total += a
	})
	return total, fault
}

// Distance returns the distance of two geometries, in metres if they are
// geographies, which must be points. ok is false when one is empty. It calls stop as Contains does.
func Distance(a, b *Geometry, stop func() error) (d float64, ok bool, err error) {
	switch {
	case a.Geography != b.Geography:
		return 0, false, errMixed()
	case a.Geography && (a.Kind != KindPoint || b.Kind != KindPoint):
		return 0, false, fmt.Errorf("%w: geography distance is supported only between points, not for a %s", ErrUnsupported, notPoint(a, b).Kind)
	case a.Empty() || b.Empty():
		return 0, false, nil
	case a.Geography:
		o, err := NewOrigin(a.Points[0])
		if err != nil {
			return 0, false, err
		}
		d, err = o.Distance(b.Points[0])
		return d, err == nil, err
	case a.dimension() > 0 || b.dimension() > 0:
		if err := checkMagnitudes(a, b); err != nil {
			return 0, false, err
		}
	}
	return planarDistance(a, b, stop), true, stop()
}

// The products of differences between coordinates of these magnitudes neither overflow nor underflow.
const minMagnitude, maxMagnitude = 1e-130, 1e150

// checkMagnitudes returns an error if positions along the edges of the geometries cannot be computed in floating point.
func checkMagnitudes(list ...*Geometry) error {
	isExtreme := func(p Point) bool {
		x, y := math.Abs(p.X), math.Abs(p.Y)
		return max(x, y) > maxMagnitude || 0 < x && x < minMagnitude || 0 < y && y < minMagnitude
	}
	found := false
	for _, g := range list {
		g.eachSimple(func(s *Geometry) {
			s.eachSegment(never, func(a, b Point) { found = found || isExtreme(a) || isExtreme(b) })
		})
	}
	if found {
		return fmt.Errorf("%w: the magnitude of a coordinate must be 0, or between %g and %g", ErrUnsupported, minMagnitude, maxMagnitude)
	}
	return nil
}

func errMixed() error {
	return fmt.Errorf("%w: cannot mix a geometry and a geography", ErrArgument)
}

func notPoint(a, b *Geometry) *Geometry {
	if a.Kind != KindPoint {
		return a
	}
	return b
}

// planarDistance returns the minimum Euclidean distance between the parts of two geometries.
func planarDistance(a, b *Geometry, stop func() error) float64 {
	least := math.Inf(1)
	a.eachSimple(func(s *Geometry) {
		if stop() != nil {
			return
		}
		b.eachSimple(func(t *Geometry) {
			if least > 0 && !s.Empty() && !t.Empty() && stop() == nil {
				least = min(least, simpleDistance(s, t, stop))
			}
		})
	})
	return least
}

func simpleDistance(s, t *Geometry, stop func() error) float64 {
	if containsFirstPoint(s, t, stop) || containsFirstPoint(t, s, stop) {
		return 0
	}
	least := math.Inf(1)
	s.eachSegment(stop, func(a, b Point) {
		if stop() != nil {
			return
		}
		t.eachSegment(stop, func(c, d Point) {
			if least > 0 {
				least = min(least, segmentDistance(a, b, c, d))
			}
		})
	})
	return least
}

// containsFirstPoint reports whether polygon s covers the first point of t.
func containsFirstPoint(s, t *Geometry, stop func() error) bool {
	return s.Kind == KindPolygon && locateInPolygon(s, t.first(), stop) != Outside
}

func (g *Geometry) first() Point {
	if g.Kind == KindPolygon {
		return g.Rings[0][0]
	}
	return g.Points[0]
}

// eachSegment calls f for the edges of a point, line or polygon; a point is an
// edge of no length. It ends early if stop fails.
func (g *Geometry) eachSegment(stop func() error, f func(a, b Point)) {
	if g.Kind == KindPoint {
		for _, p := range g.Points {
			f(p, p)
		}
		return
	}
	each := func(line []Point) {
		for i := range len(line) - 1 {
			if i%edgesPerCheck == 0 && stop() != nil {
				return
			}
			f(line[i], line[i+1])
		}
	}
	each(g.Points)
	for _, r := range g.Rings {
		each(r)
	}
}

func segmentDistance(a, b, c, d Point) float64 {
	if a != b && c != d && segmentsIntersect(a, b, c, d) {
		return 0
	}
	return min(PointToSegment(a, c, d), PointToSegment(b, c, d), PointToSegment(c, a, b), PointToSegment(d, a, b))
}

// PointToSegment returns the planar distance from p to the segment between a and b.
func PointToSegment(p, a, b Point) float64 {
	dx, dy := b.X-a.X, b.Y-a.Y
	length := dx*dx + dy*dy
	if length == 0 {
		return PlanarDistance(p, a)
	}
	t := ((p.X-a.X)*dx + (p.Y-a.Y)*dy) / length
	switch {
	case t <= 0:
		return PlanarDistance(p, a)
	case t >= 1:
		return PlanarDistance(p, b)
	}
	return math.Abs(dx*(a.Y-p.Y)-dy*(a.X-p.X)) / math.Sqrt(length)
}

// PlanarDistance is the distance of two points in the plane.
func PlanarDistance(p, q Point) float64 { return math.Hypot(p.X-q.X, p.Y-q.Y) }
