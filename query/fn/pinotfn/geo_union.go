package pinotfn

import (
	"bytes"
	"cmp"
	"iter"
	"slices"

	"github.com/peterstace/simplefeatures/geom"

	"github.com/alluviumdb/alluvium/internal/geo"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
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
)

// unionOf is the final step of ST_UNION: the planar union of an array of geometries.
func unionOf(c *fn.Call, i int) error {
	var encoded [][]byte
	for v, j, to := c.ElementRange(0, i); j < to; j++ {
		if !v.IsNull(j) && len(v.Bytes(j)) > 0 {
			encoded = append(encoded, v.Bytes(j))
		}
	}
	// Sort for a deterministic result, because the rounding of intersection points depends on the
	// input order.
	slices.SortFunc(encoded, bytes.Compare)
	parts := make([]geo.Geometry, len(encoded))
	for k, b := range encoded {
		g, err := geofn.ParseGeo(b)
		if err != nil {
			return err
		}
		if parts[k] = *g; g.Geography != parts[0].Geography {
			return sqlerr.New(sqlerr.InvalidParameter, "cannot mix geometry and geography values in a union")
		}
	}
	if len(parts) == 0 {
		return c.PutNull()
	}
	for len(parts) > 1 {
		var united []geo.Geometry
		for some := range slices.Chunk(parts, unionFanIn) {
			g, err := unite(c.Ctx, some)
			if err != nil {
				return err
			}
			united = append(united, *g)
		}
		parts = united
	}
	return c.PutBytes(parts[0].AppendBytes(nil))
}

func unite(ctx *fn.Context, parts []geo.Geometry) (*geo.Geometry, error) {
	if err := checkOverlayMemory(ctx, &geo.Geometry{Parts: parts}); err != nil {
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
	g, err := geofn.ParseGeo(union.AsBinary())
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

// checkOverlayMemory checks that memory for an overlay is available. The number of intersections can be
// quadratic, and is estimated as the pairs of segments with overlapping bounding boxes.
func checkOverlayMemory(ctx *fn.Context, g *geo.Geometry) error {
	type box struct{ left, right, bottom, top float64 }
	var boxes []box
	for line := range linesOf(g) {
		for k, p := range line {
			q := line[max(k-1, 0)]
			boxes = append(boxes, box{min(p.X, q.X), max(p.X, q.X), min(p.Y, q.Y), max(p.Y, q.Y)})
		}
	}
	slices.SortFunc(boxes, func(a, b box) int { return cmp.Compare(a.left, b.left) })
	n := int64(len(boxes))
	for k, a := range boxes {
		for _, b := range boxes[k+1:] {
			if b.left >= a.right {
				break
			}
			if b.bottom <= a.top && a.bottom <= b.top {
				n++
			}
		}
		if k%64 == 0 || k == len(boxes)-1 {
			if err := cmp.Or(ctx.Canceled(), ctx.CheckMemory(n*crossingBytes)); err != nil {
				return err
			}
		}
	}
	return nil
}
