// Package geo implements geometries for SQL functions and geospatial indexes: WKT, WKB and GeoJSON
// encodings, planar and spherical measures, containment and S2 cell coverings.
package geo

import (
	"errors"
	"math"
)

// The errors of this package, to be checked with errors.Is.
var (
	// ErrText is returned for malformed WKT.
	ErrText = errors.New("invalid WKT")
	// ErrBytes is returned for malformed WKB.
	ErrBytes = errors.New("invalid WKB")
	// ErrArgument is returned when an operation is undefined for a geometry.
	ErrArgument = errors.New("invalid geometry")
	// ErrUnsupported is returned for valid geometries or operations that are not implemented.
	ErrUnsupported = errors.New("unsupported geometry")
)

// Kind is a WKB geometry type code.
type Kind uint8

// The kinds.
const (
	KindPoint Kind = 1 + iota
	KindLineString
	KindPolygon
	KindMultiPoint
	KindMultiLineString
	KindMultiPolygon
	KindCollection
)

var kindNames = [...]string{
	KindPoint: "Point", KindLineString: "LineString", KindPolygon: "Polygon", KindMultiPoint: "MultiPoint",
	KindMultiLineString: "MultiLineString", KindMultiPolygon: "MultiPolygon", KindCollection: "GeometryCollection",
}

// String returns the name as GeoJSON spells it.
func (k Kind) String() string {
	if int(k) < len(kindNames) && k > 0 {
		return kindNames[k]
	}
	return "unknown"
}

// element returns the kind of the parts of a multi-geometry, such as Point for MultiPoint, and 0
// for other kinds.
func (k Kind) element() Kind {
	if k >= KindMultiPoint && k <= KindMultiPolygon {
		return k - 3
	}
	return 0
}

// Point is a position. In a geography, X is longitude and Y is latitude, in degrees.
type Point struct{ X, Y float64 }

// Geometry is a shape in the plane or, if Geography is set, on the earth's surface.
type Geometry struct {
	Kind      Kind
	Geography bool
	// Points holds the vertices of a line, or the single position of a non-empty point.
	Points []Point
	// Rings are the outer ring of a polygon and its holes; each ends where it
	// begins.
	Rings [][]Point
	// Parts holds the elements of a multi-geometry or collection.
	Parts []Geometry
}

// NewPoint returns a point.
func NewPoint(x, y float64, geography bool) *Geometry {
	return &Geometry{Kind: KindPoint, Geography: geography, Points: []Point{{x, y}}}
}

// Empty reports whether the geometry has no position.
func (g *Geometry) Empty() bool {
	if len(g.Points) > 0 || len(g.Rings) > 0 {
		return false
	}
	for i := range g.Parts {
		if !g.Parts[i].Empty() {
			return false
		}
	}
	return true
}

// SetGeography sets Geography on g and its parts.
func (g *Geometry) SetGeography(geography bool) {
	g.Geography = geography
	for i := range g.Parts {
		g.Parts[i].SetGeography(geography)
	}
}

// dimension returns the highest dimension of any part: 0 for points, 1 for lines, 2 for polygons,
// and -1 for an empty geometry.
func (g *Geometry) dimension() int {
	d := -1
	g.eachSimple(func(s *Geometry) {
		if !s.Empty() {
			d = max(d, int(s.Kind)-1)
		}
	})
	return d
}

// eachSimple calls f for the points, lines and polygons of g.
func (g *Geometry) eachSimple(f func(*Geometry)) {
	if g.Kind <= KindPolygon {
		f(g)
		return
	}
	for i := range g.Parts {
		g.Parts[i].eachSimple(f)
	}
}

// maxNesting bounds collections within collections.
const maxNesting = 8

func finite(p Point) bool {
	return !math.IsNaN(p.X) && !math.IsInf(p.X, 0) && !math.IsNaN(p.Y) && !math.IsInf(p.Y, 0)
}

// checkLine validates a line, which may be empty, or a ring.
func checkLine(points []Point, ring bool) error {
	switch {
	case ring && len(points) < 4:
		return errors.New("a polygon ring needs at least four points")
	case ring && points[0] != points[len(points)-1]:
		return errors.New("a polygon ring must end where it begins")
	case len(points) == 1:
		return errors.New("a line needs at least two points")
	}
	return nil
}
