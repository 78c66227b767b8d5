// Package geofn exposes package geo as the ST_ functions of both dialects.
package geofn

import (
	"errors"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/geo"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// Register registers the geospatial functions, with aliases for Pinot's spelling without
// underscores. Geometries are stored as WKB and geographies as EWKB with SRID 4326, so ingested WKB
// needs no conversion.
func Register(r *fn.Registry) {
	registerGeoConstructors(r)
	registerGeoOutput(r)
	registerGeoMeasures(r)
	for name := range r.Base {
		// Names such as st_astext and st_as_text are the same without underscores, so register that
		// alias only once.
		if short := strings.ReplaceAll(name, "_", ""); strings.HasPrefix(name, "st_") && r.Base[short] == nil {
			r.Alias(name, short)
		}
	}
}

func registerGeoConstructors(r *fn.Registry) {
	point := func(geography func(c *fn.Call, i int) bool) fn.RowFunc {
		return func(c *fn.Call, i int) error {
			c.Out.Data = geo.AppendPoint(c.Out.Data, c.Float64(0, i), c.Float64(1, i), geography(c, i))
			return c.EndRow()
		}
	}
	r.Row("st_point(float8,float8) bytea", point(func(*fn.Call, int) bool { return false }))
	r.Row("st_point(float8,float8,bool) bytea", point(func(c *fn.Call, i int) bool { return c.Bool(2, i) }))
	r.Row("st_point(float8,float8,int4) bytea", point(func(c *fn.Call, i int) bool { return c.Int32(2, i) != 0 }))
	for _, g := range []struct {
		prefix    string
		geography bool
	}{{"st_geom", false}, {"st_geog", true}} {
		r.Row(g.prefix+"fromtext(text) bytea", geoFromText(g.geography))
		r.Row(g.prefix+"fromwkb(bytea) bytea", func(c *fn.Call, i int) error { return putGeo(c, 0, i, g.geography) })
	}
	r.Alias("st_geogfromtext", "st_geographyfromtext")
	r.Alias("st_geomfromtext", "st_geometryfromtext")
	r.Row("st_polygon(text) bytea", func(c *fn.Call, i int) error {
		g, err := wktArg(c, i)
		if err == nil && g.Kind != geo.KindPolygon {
			err = sqlerr.New(sqlerr.InvalidParameter, "st_polygon requires a polygon, not a %s", g.Kind)
		}
		if err != nil {
			return err
		}
		return c.PutBytes(g.AppendBytes(nil))
	})
	r.Row("to_geometry(bytea) bytea", func(c *fn.Call, i int) error { return putGeo(c, 0, i, false) })
	r.Row("to_spherical_geography(bytea) bytea", func(c *fn.Call, i int) error { return putGeo(c, 0, i, true) })
	r.Alias("to_geometry", "togeometry")
	r.Alias("to_spherical_geography", "tosphericalgeography")
}

func geoFromText(geography bool) fn.RowFunc {
	return func(c *fn.Call, i int) error {
		g, err := wktArg(c, i)
		if err != nil {
			return err
		}
		g.SetGeography(geography)
		return c.PutBytes(g.AppendBytes(nil))
	}
}

func registerGeoOutput(r *fn.Registry) {
	text := func(sig string, f func(c *fn.Call, g *geo.Geometry) []byte) {
		r.Row(sig, func(c *fn.Call, i int) error {
			g, err := GeometryArg(c, 0, i)
			if err != nil {
				return err
			}
			return c.PutBytes(f(c, g))
		})
	}
	text("st_astext(bytea) text", func(_ *fn.Call, g *geo.Geometry) []byte { return g.AppendWKT(nil) })
	text("st_asgeojson(bytea) text", func(_ *fn.Call, g *geo.Geometry) []byte { return g.AppendGeoJSON(nil) })
	// Pinot writes big-endian WKB.
	text("st_asbinary(bytea) bytea", func(c *fn.Call, g *geo.Geometry) []byte { return g.AppendWKB(nil, c.Ctx.Dialect == fn.Pinot) })
	text("st_geometrytype(bytea) text", func(_ *fn.Call, g *geo.Geometry) []byte { return []byte(g.Kind.String()) })
	r.Alias("st_geometrytype", "st_geometry_type")
	r.Alias("st_asgeojson", "st_as_geo_json")
	r.Alias("st_astext", "st_as_text")
	r.Alias("st_asbinary", "st_as_binary")
}

func registerGeoMeasures(r *fn.Registry) {
	coordinate := func(sig string, of func(p geo.Point) float64) {
		r.Row(sig, func(c *fn.Call, i int) error {
			p, ok, err := pointArg(c, 0, i)
			if err != nil || !ok {
				c.SkipRow()
				return err
			}
			return c.PutFloat64(of(p))
		})
	}
	coordinate("st_x(bytea) float8", func(p geo.Point) float64 { return p.X })
	coordinate("st_y(bytea) float8", func(p geo.Point) float64 { return p.Y })
	r.Row("st_area(bytea) float8", func(c *fn.Call, i int) error {
		g, err := GeometryArg(c, 0, i)
		if err != nil {
			return err
		}
		a, err := g.Area()
		if err != nil {
			return SQLError(err)
		}
		return c.PutFloat64(a)
	})
	r.Vec("st_distance(bytea,bytea) float8", evalDistance)
	related := func(sig string, f func(a, b *geo.Geometry, stop func() error) (bool, error)) {
		r.Row(sig, func(c *fn.Call, i int) error {
			a, b, err := geoPair(c, i)
			if err != nil {
				return err
			}
			is, err := f(a, b, c.CancelCheck())
			if err != nil {
				return SQLError(err)
			}
			return c.PutBool(is)
		})
	}
	related("st_contains(bytea,bytea) bool", geo.Contains)
	related("st_within(bytea,bytea) bool", func(a, b *geo.Geometry, stop func() error) (bool, error) { return geo.Contains(b, a, stop) })
	related("st_equals(bytea,bytea) bool", geo.Equal)
	r.MarkProcessorDependent(schema.Bytea, "st_area", "st_distance", "st_contains", "st_within", "st_equals")
}

// SQLError attaches a SQLSTATE to an error from package geo.
func SQLError(err error) error {
	switch {
	case errors.As(err, new(*sqlerr.Error)): // the statement was canceled
		return err
	case errors.Is(err, geo.ErrText):
		return sqlerr.New(sqlerr.InvalidText, "%w", err)
	case errors.Is(err, geo.ErrUnsupported):
		return sqlerr.New(sqlerr.FeatureNotSupported, "%w", err)
	}
	return sqlerr.New(sqlerr.InvalidParameter, "%w", err)
}

// wktArg parses row i of the first argument as WKT.
func wktArg(c *fn.Call, i int) (*geo.Geometry, error) {
	const bytesPerPoint = 512 // each point of a MULTIPOINT is a geometry, and is converted once
	text := c.Str(0, i)
	if err := c.Reserve(fn.MulSize(strings.Count(text, ","), bytesPerPoint)); err != nil {
		return nil, err
	}
	g, err := geo.ParseWKT(text)
	if err != nil {
		return nil, SQLError(err)
	}
	return g, nil
}

// ParseGeo decodes a stored geometry or geography. See geo.ParseBytes for reserve.
func ParseGeo(b []byte, reserve func(bytes int) error) (*geo.Geometry, error) {
	g, err := geo.ParseBytes(b, reserve)
	if err != nil {
		return nil, SQLError(err)
	}
	return g, nil
}

// GeometryArg decodes row i of argument k as a geometry.
func GeometryArg(c *fn.Call, k, i int) (*geo.Geometry, error) {
	return ParseGeo(c.Bytes(k, i), c.Reserve)
}

// constGeos caches the decoded constant arguments of a binary function.
type constGeos [2]*geo.Geometry

// geoPair decodes both arguments. A constant is decoded once per batch.
func geoPair(c *fn.Call, i int) (a, b *geo.Geometry, err error) {
	m, ok := c.Memo.(*constGeos)
	if !ok {
		m = &constGeos{}
		c.Memo = m
	}
	pair := *m
	for k := range pair {
		if pair[k] != nil {
			continue
		}
		if pair[k], err = GeometryArg(c, k, i); err != nil {
			return nil, nil, err
		}
		if c.Args[k].Const {
			m[k] = pair[k]
		}
	}
	return pair[0], pair[1], nil
}

// pointArg reads a point; ok is false when it is empty.
func pointArg(c *fn.Call, k, i int) (p geo.Point, ok bool, err error) {
	b := c.Bytes(k, i)
	if p, _, ok = geo.ReadPoint(b); ok {
		return p, true, nil
	}
	g, err := ParseGeo(b, c.Reserve)
	switch {
	case err != nil:
		return p, false, err
	case g.Kind != geo.KindPoint:
		return p, false, sqlerr.New(sqlerr.InvalidParameter, "expected a point, not a %s", g.Kind)
	case g.Empty():
		return p, false, nil
	}
	return g.Points[0], true, nil
}

// putGeo appends argument k, converted to a geography or a geometry.
func putGeo(c *fn.Call, k, i int, geography bool) error {
	g, err := GeometryArg(c, k, i)
	if err != nil {
		return err
	}
	g.SetGeography(geography)
	return c.PutBytes(g.AppendBytes(nil))
}

// evalDistance implements st_distance. It has a fast path for the common case of a point column and
// a constant point, which reads only the coordinates.
func evalDistance(ctx *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
	out.Reset(schema.Float64)
	c := fn.Call{Ctx: ctx, Args: args, Out: out}
	if n > 1 && fn.AllConst(args) {
		return fn.EvalConst(distanceFunc, distanceAt, &c, n, sel)
	}
	points, from := args[0], args[1]
	if points.Const {
		points, from = from, points
	}
	if from.Const && !from.IsNull(0) {
		if p, geography, ok := geo.ReadPoint(from.Bytes(0)); ok {
			ds, err := newDistances(&c, p, geography)
			if err != nil && anyLive(args, sel, n) {
				return err
			}
			if err == nil {
				return ds.eval(points, n, sel)
			}
		}
	}
	for i := range n {
		if !fn.IsLive(args, sel, i) {
			c.SkipRow()
		} else if err := distanceAt(&c, i); err != nil {
			return err
		}
	}
	return nil
}

// distanceFunc is a placeholder for fn.EvalConst, which only needs to know that st_distance is
// strict (NullCall is false).
var distanceFunc = &fn.Func{}

func anyLive(args []*column.Vector, sel column.Bitmap, n int) bool {
	for i := range n {
		if fn.IsLive(args, sel, i) {
			return true
		}
	}
	return false
}

func distanceAt(c *fn.Call, i int) error {
	a, b, err := geoPair(c, i)
	if err != nil {
		return err
	}
	d, ok, err := geo.Distance(a, b, c.CancelCheck())
	switch {
	case err != nil:
		return SQLError(err)
	case !ok:
		return c.PutNull()
	}
	return c.PutFloat64(d)
}

// distances computes distances from one fixed point.
type distances struct {
	c         *fn.Call
	from      geo.Point
	origin    geo.Origin
	geography bool
}

func newDistances(c *fn.Call, from geo.Point, geography bool) (*distances, error) {
	ds := &distances{c: c, from: from, geography: geography}
	if !geography {
		return ds, nil
	}
	var err error
	if ds.origin, err = geo.NewOrigin(from); err != nil {
		return nil, SQLError(err)
	}
	return ds, nil
}

// eval appends the distance of each row from the fixed point. It falls back to distanceAt for a
// value that is not a point, or that mixes geometry and geography.
func (ds *distances) eval(points *column.Vector, n int, sel column.Bitmap) error {
	c := ds.c
	for i := range n {
		if !fn.IsLive(c.Args, sel, i) {
			c.SkipRow()
			continue
		}
		p, geography, ok := geo.ReadPoint(points.Bytes(i))
		if !ok || geography != ds.geography {
			if err := distanceAt(c, i); err != nil {
				return err
			}
			continue
		}
		d, err := ds.measure(p)
		if err != nil {
			return SQLError(err)
		}
		c.Out.Float64s = append(c.Out.Float64s, d)
		c.Out.N++
	}
	return nil
}

func (ds *distances) measure(p geo.Point) (float64, error) {
	if ds.geography {
		return ds.origin.Distance(p)
	}
	return geo.PlanarDistance(p, ds.from), nil
}
