package filter

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/geo"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

const (
	costGeoCell = 100.0 // nanoseconds to read the rows of one geo index cell
	costGeoRow  = 150.0 // nanoseconds to evaluate a condition for one point
)

// findGeo uses the geo index for distance comparisons and point-in-polygon tests against constants.
// Documents in boundary cells are rechecked.
func findGeo(flt *Filter, _ *fn.Context, col int, e plan.Expr) (*indexResult, error) {
	c, ok := flt.Cols[col].Source.(segment.GeoIndexed)
	if !ok {
		return nil, nil
	}
	region := geoRegion(col, e)
	if region == nil {
		return nil, nil
	}
	x := c.Geo()
	if x == nil {
		return nil, nil
	}
	sure, maybe, ok, err := x.Match(region, int(flt.rowsHint*costGeoRow/costGeoCell))
	if err != nil || !ok {
		return nil, err
	}
	return &indexResult{docs: sure, maybe: maybe, exact: true, method: "geo index"}, nil
}

// geoRegion returns the region that e selects, or nil if e is not a supported spatial predicate.
func geoRegion(col int, e plan.Expr) *geo.Region {
	call, ok := e.(*plan.Call)
	if !ok || len(call.Args) != 2 {
		return nil
	}
	switch call.Fn.Name {
	case "st_within":
		return withinRegion(col, call.Args[0], call.Args[1])
	case "st_contains":
		return withinRegion(col, call.Args[1], call.Args[0])
	}
	op, l, r := call.Fn.Name, call.Args[0], call.Args[1]
	if _, isConst := l.(*plan.Const); isConst {
		op, l, r = mirrored[op], r, l
	}
	if op != "<" && op != "<=" && op != ">" && op != ">=" {
		return nil
	}
	from, ok := distanceOrigin(col, l)
	if !ok {
		return nil
	}
	radius, ok := numberOf(r)
	if !ok {
		return nil
	}
	p, geography, ok := geo.ReadPoint(from)
	if !ok {
		return nil
	}
	return geo.Near(p, geography, radius, op[0] == '>')
}

// withinRegion returns the region of polygon, or nil unless point is the column and polygon a valid
// constant.
func withinRegion(col int, point, polygon plan.Expr) *geo.Region {
	b, ok := columnAndConst(col, point, polygon)
	if !ok {
		return nil
	}
	allowance := resource.NewAccount(16 << 20)
	g, err := geo.ParseBytes(b, func(bytes int) error { return allowance.Reserve(int64(bytes)) })
	if err != nil {
		return nil // per-row evaluation will report the error, or charge the statement for the many parts
	}
	return geo.Within(g)
}

// distanceOrigin matches st_distance between column col and a constant, and returns the constant.
func distanceOrigin(col int, e plan.Expr) ([]byte, bool) {
	call, ok := e.(*plan.Call)
	if !ok || call.Fn.Name != "st_distance" || len(call.Args) != 2 {
		return nil, false
	}
	if b, ok := columnAndConst(col, call.Args[0], call.Args[1]); ok {
		return b, true
	}
	return columnAndConst(col, call.Args[1], call.Args[0])
}

func columnAndConst(col int, ref, constant plan.Expr) ([]byte, bool) {
	c, isRef := ref.(*plan.ColRef)
	k, isConst := constant.(*plan.Const)
	if !isRef || !isConst || c.Index != col || k.Value.Null || k.Value.Type.ID != schema.TypeBytea {
		return nil, false
	}
	return k.Value.B, true
}

// numberOf returns the value of e if e is a non-NULL numeric constant.
func numberOf(e plan.Expr) (float64, bool) {
	k, ok := e.(*plan.Const)
	if !ok || k.Value.Null {
		return 0, false
	}
	return floatOf(k.Value)
}

func floatOf(v column.Value) (float64, bool) {
	switch v.Type.Kind() {
	case schema.KindFloat32, schema.KindFloat64:
		return v.F, true
	case schema.KindInt32, schema.KindInt64:
		return float64(v.I), v.Type.IsInteger()
	}
	return 0, false
}
