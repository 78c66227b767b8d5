package pinotfn

import (
	"bytes"
	"cmp"
	"iter"
	"math"
	"slices"

	"github.com/peterstace/simplefeatures/geom"
	"github.com/peterstace/simplefeatures/rtree"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/geo"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/geofn"
)

const (
	// unionFanIn is the number of geometries that are merged at a time when a union is computed as
	// a tree. Each merge removes interior edges, which leaves fewer intersections for the next
	// level.
	unionFanIn = 8
	// crossingBytes is the estimated memory that a union of geometries needs per vertex and per
	// edge intersection.
	crossingBytes = 2 << 10
	// maxOverlayWork limits one overlay, which cannot be interrupted, to a few seconds. The unit is
	// a vertex or an edge intersection.
	maxOverlayWork = 250_000
	// comparisonsPerVertex is how many comparisons of two rings or edges take as long as one vertex.
	comparisonsPerVertex = 32
	// In the time of one comparison, the overlay tests overlayEdges edges of a ring against a point. The validation of a
	// hole tests shellEdges.
	overlayEdges, shellEdges = 28, 4
)

// Union is the finalizer of ST_UNION: the planar union of geometries. The rounding of intersection
// points depends on their order, so sorted input also makes the result deterministic.
func Union(group Group, out *column.Vector) error {
	tree := unionTree{group: group}
	var previous []byte
	for args, i := group.Next(); args != nil; args, i = group.Next() {
		if bytes.Equal(args[0].Bytes(i), previous) { // also skips empty values, which come first
			continue
		}
		previous = append(previous[:0], args[0].Bytes(i)...)
		needed := 4 * int64(len(previous))
		if err := group.Check(needed); err != nil {
			return err
		}
		g, err := geofn.ParseGeo(previous, func(bytes int) error {
			needed += int64(bytes)
			return group.Check(needed)
		})
		if err != nil {
			return err
		}
		if len(tree.levels) > 0 && g.Geography != tree.levels[0][0].Geography {
			return sqlerr.New(sqlerr.InvalidParameter, "cannot mix geometry and geography values in a union")
		}
		if err := tree.add(0, g); err != nil {
			return err
		}
	}
	for level := 0; level < len(tree.levels); level++ {
		if parts := tree.levels[level]; level == len(tree.levels)-1 && len(parts) == 1 {
			out.AppendBytes(parts[0].AppendBytes(nil))
			return nil
		}
		if err := tree.promote(level); err != nil {
			return err
		}
	}
	out.AppendNull()
	return nil
}

// unionTree holds the geometries that have not been merged yet, at most unionFanIn on each level.
type unionTree struct {
	group  Group
	levels [][]geo.Geometry
}

func (t *unionTree) add(level int, g *geo.Geometry) error {
	if level == len(t.levels) {
		t.levels = append(t.levels, nil)
	}
	if len(t.levels[level]) == unionFanIn {
		if err := t.promote(level); err != nil {
			return err
		}
	}
	t.levels[level] = append(t.levels[level], *g)
	return nil
}

// promote moves the union of a level to the next level.
func (t *unionTree) promote(level int) error {
	var g *geo.Geometry
	var err error
	canceled := t.group.InTurn(func() { g, err = unite(t.group.Check, t.levels[level]) })
	if err := cmp.Or(canceled, err); err != nil {
		return err
	}
	t.levels[level] = nil
	return t.add(level+1, g)
}

func unite(check func(bytes int64) error, parts []geo.Geometry) (*geo.Geometry, error) {
	if err := checkOverlay(check, &geo.Geometry{Parts: parts}); err != nil {
		return nil, err
	}
	shapes := make([]geom.Geometry, len(parts))
	for k := range parts {
		var err error
		if shapes[k], err = geom.UnmarshalWKB(parts[k].AppendWKB(nil, false)); err != nil {
			return nil, sqlerr.New(sqlerr.InvalidParameter, "invalid geometry in union: %w", err)
		}
	}
	union, err := overlayUnion(shapes)
	if err != nil {
		return nil, err
	}
	g, err := geofn.ParseGeo(union.AsBinary(), nil)
	if err == nil {
		g.SetGeography(parts[0].Geography)
	}
	return g, err
}

// overlayUnion computes the union. The library panics if rounding makes the topology inconsistent, which
// becomes an error here.
func overlayUnion(shapes []geom.Geometry) (union geom.Geometry, err error) {
	defer func() {
		if why := recover(); why != nil || err != nil {
			err = sqlerr.New(sqlerr.InvalidParameter, "could not compute the union of the geometries: %v", cmp.Or[any](why, err))
		}
	}()
	return geom.UnionMany(shapes)
}

// linesOf yields each point sequence and ring of a geometry.
func linesOf(g *geo.Geometry) iter.Seq[[]geo.Point] {
	return func(yield func([]geo.Point) bool) {
		for _, line := range append([][]geo.Point{g.Points}, g.Rings...) {
			if !yield(line) {
				return
			}
		}
		for i := range g.Parts {
			for line := range linesOf(&g.Parts[i]) {
				if !yield(line) {
					return
				}
			}
		}
	}
}

// box is the bounding box of an edge from p to q, or of a whole line.
type box struct {
	left, right, bottom, top float64
	p, q                     geo.Point
	edges                    int64
	scale                    float64 // see checkSnapping
}

func edgeBox(p, q geo.Point) box {
	return box{left: min(p.X, q.X), right: max(p.X, q.X), bottom: min(p.Y, q.Y), top: max(p.Y, q.Y), p: p, q: q, edges: 1}
}

func (a box) union(b box) box {
	return box{
		left: min(a.left, b.left), right: max(a.right, b.right), bottom: min(a.bottom, b.bottom), top: max(a.top, b.top), edges: a.edges + b.edges,
	}
}

// isCollinear reports whether two edges are on one straight line, apart from rounding.
func (a box) isCollinear(b box) bool {
	onLine := func(r geo.Point) bool {
		x, y := (a.q.X-a.p.X)*(r.Y-a.p.Y), (a.q.Y-a.p.Y)*(r.X-a.p.X)
		return math.Abs(x-y) <= 1e-9*math.Abs(x)
	}
	return a.p != a.q && onLine(b.p) && onLine(b.q)
}

// checkOverlay checks that an overlay is short and precise, and that its memory is available. The number of
// intersections can be quadratic, and is estimated as the pairs of edges with overlapping bounding
// boxes. Nested rings take quadratic time even without intersections, and collinear edges cubic time.
func checkOverlay(checkLimits func(bytes int64) error, g *geo.Geometry) error {
	var edges, lines []box
	var starts []geo.Point
	for line := range linesOf(g) {
		for k, p := range line {
			edge := edgeBox(p, line[max(k-1, 0)])
			if edges = append(edges, edge); k == 0 {
				lines, starts = append(lines, edge), append(starts, p)
			}
			lines[len(lines)-1] = lines[len(lines)-1].union(edge)
		}
	}
	n, comparisons := int64(len(edges)), holeComparisons(g)
	check := func() error {
		if n+comparisons/comparisonsPerVertex > maxOverlayWork {
			return sqlerr.New("54000", "geometries are too complex for a union: the limit is about %d vertices and intersections", maxOverlayWork).
				WithHint("Simplify the geometries, or compute the union of smaller groups.")
		}
		return checkLimits(n * crossingBytes)
	}
	links, err := linkingEdges(starts, func(compared int64) error {
		comparisons += compared
		return check()
	})
	if err != nil {
		return err
	}
	err = eachOverlap(append(edges, links...), check, func(a box, others []box) {
		var collinear int64
		for _, b := range others {
			if a.isCollinear(b) {
				collinear++
			}
		}
		n, comparisons = n+int64(len(others)), comparisons+collinear*collinear
	})
	if err != nil {
		return err
	}
	err = eachOverlap(lines, check, func(a box, others []box) {
		for _, b := range others {
			comparisons += 1 + (a.edges+b.edges)/overlayEdges
		}
	})
	if err != nil {
		return err
	}
	return checkSnapping(check, g)
}

// checkSnapping rejects input that the overlay would distort. The overlay snaps a vertex to any vertex or edge within
// a tolerance that grows with the largest coordinate of the whole input. For a feature with far smaller coordinates,
// that is no longer a rounding error.
func checkSnapping(check func() error, g *geo.Geometry) error {
	const (
		snapTolerance = 0x1p-40 // two cells of 512 ulps, diagonally, relative to the largest coordinate
		roundingError = 1e-9    // relative to the coordinates of an edge and its neighbors
	)
	var tolerance float64
	for line := range linesOf(g) {
		tolerance = max(tolerance, snapTolerance*magnitude(line))
	}
	var small []box
	for line := range linesOf(g) {
		for k := range line {
			e := edgeBox(line[k], line[max(k-1, 0)])
			if e.scale = magnitude(line[max(k-2, 0):min(k+2, len(line))]); roundingError*e.scale < tolerance {
				e.left, e.right, e.bottom, e.top = e.left-tolerance, e.right+tolerance, e.bottom-tolerance, e.top+tolerance
				small = append(small, e)
			}
		}
	}
	var err error
	compare := func(a, b box) {
		for _, p := range []geo.Point{a.p, a.q} {
			if d := geo.PointToSegment(p, b.p, b.q); d < tolerance && d > roundingError*max(a.scale, b.scale) {
				err = sqlerr.New(sqlerr.NumericOutOfRange, "the coordinates of a union differ too much in magnitude to keep (%g %g) in place", p.X, p.Y).
					WithHint("Filter out geometries with outlying coordinates.")
			}
		}
	}
	return eachOverlap(small, func() error { return cmp.Or(err, check()) }, func(a box, others []box) {
		for _, b := range others {
			if err == nil {
				compare(a, b)
				compare(b, a)
			}
		}
	})
}

// magnitude returns the largest absolute coordinate of points.
func magnitude(points []geo.Point) (largest float64) {
	for _, p := range points {
		largest = max(largest, math.Abs(p.X), math.Abs(p.Y))
	}
	return largest
}

// holeComparisons returns the work of validating that the holes of each polygon are inside its shell.
func holeComparisons(g *geo.Geometry) (n int64) {
	if len(g.Rings) > 1 {
		n = int64(len(g.Rings)-1) * int64(len(g.Rings[0])) / shellEdges
	}
	for i := range g.Parts {
		n += holeComparisons(&g.Parts[i])
	}
	return n
}

// linkingEdges predicts the auxiliary edges with which simplefeatures connects the first points of all lines before an
// overlay. They cross the input like any other edge. From left to right, each point is linked to the nearest one
// that it is not connected to yet. linkingEdges calls count once with 0, and then with the number of comparisons that
// each point needed. It stops at the first error of count.
func linkingEdges(points []geo.Point, count func(comparisons int64) error) (links []box, err error) {
	if err := count(0); err != nil {
		return nil, err
	}
	slices.SortFunc(points, func(p, q geo.Point) int { return cmp.Or(cmp.Compare(p.X, q.X), cmp.Compare(p.Y, q.Y)) })
	points = slices.Compact(points)
	at := func(p geo.Point) rtree.Box { return rtree.Box{MinX: p.X, MaxX: p.X, MinY: p.Y, MaxY: p.Y} }
	items, parents := make([]rtree.BulkItem, len(points)), make([]int, len(points))
	for k, p := range points {
		items[k], parents[k] = rtree.BulkItem{Box: at(p), RecordID: k}, k
	}
	rootOf := func(k int) int {
		for ; parents[k] != k; k = parents[k] {
			parents[k] = parents[parents[k]]
		}
		return k
	}
	index := rtree.BulkLoad(items)
	for k := 0; k < len(points)-1 && err == nil; k++ {
		root, comparisons := rootOf(k), int64(0)
		_ = index.PrioritySearch(at(points[k]), func(other int) error { // only returns the errors of this function
			if comparisons++; rootOf(other) == root {
				return nil
			}
			parents[root], links = rootOf(other), append(links, edgeBox(points[k], points[other]))
			return rtree.Stop
		})
		err = count(comparisons)
	}
	return links, err
}

// eachOverlap sorts boxes from left to right, and calls f for each with the later boxes that overlap it.
// It calls check periodically and at the end.
func eachOverlap(boxes []box, check func() error, f func(a box, others []box)) error {
	slices.SortFunc(boxes, func(a, b box) int { return cmp.Compare(a.left, b.left) })
	var others []box
	for k, a := range boxes {
		if k%64 == 0 {
			if err := check(); err != nil {
				return err
			}
		}
		others = others[:0]
		for _, b := range boxes[k+1:] {
			if b.left >= a.right && b.left > a.left { // a vertical edge overlaps those at the same x
				break
			}
			if b.bottom <= a.top && a.bottom <= b.top {
				others = append(others, b)
			}
		}
		f(a, others)
	}
	return check()
}
