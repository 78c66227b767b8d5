package pinotfn

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/geo"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/geofn"
	"github.com/alluviumdb/alluvium/query/fn/geofn/h3"
)

// maxDiskRadius limits the radius of gridDisk. A disk of this radius has about 750,000 cells.
const maxDiskRadius = 500

func registerPinotH3(r *fn.Registry) {
	r.PinotRow("geotoh3(float8,float8,int4) int8", func(c *fn.Call, i int) error {
		return putCell(c, geo.Point{X: c.Float64(0, i), Y: c.Float64(1, i)}, c.Int32(2, i))
	})
	r.PinotRow("geotoh3(bytea,int4) int8", func(c *fn.Call, i int) error {
		p, _, ok := geo.ReadPoint(c.Bytes(0, i))
		if !ok {
			g, err := geofn.GeometryArg(c, 0, i)
			if err != nil {
				return err
			}
			if p, ok = firstPoint(g); !ok {
				return sqlerr.New(sqlerr.InvalidParameter, "cannot compute the H3 cell of an empty geometry")
			}
		}
		return putCell(c, p, c.Int32(1, i))
	})
	r.PinotRow("griddistance(int8,int8) int8", func(c *fn.Call, i int) error {
		if c.Int64(0, i) == c.Int64(1, i) {
			return c.PutInt64(0)
		}
		steps, err := h3.Distance(h3.Cell(c.Int64(0, i)), h3.Cell(c.Int64(1, i)))
		if err != nil {
			return geofn.SQLError(err)
		}
		return c.PutInt64(steps)
	})
	r.PinotRow("griddisk(int8,int4) int8[]", gridDisk)
}

func firstPoint(g *geo.Geometry) (p geo.Point, ok bool) {
	for line := range linesOf(g) {
		if len(line) > 0 {
			return line[0], true
		}
	}
	return p, false
}

func putCell(c *fn.Call, p geo.Point, resolution int32) error {
	cell, err := h3.CellAt(p.Y, p.X, int(resolution))
	if err != nil {
		return geofn.SQLError(err)
	}
	return c.PutInt64(int64(cell))
}

func gridDisk(c *fn.Call, i int) error {
	k := int(c.Int32(1, i))
	if k < 0 || k > maxDiskRadius {
		return sqlerr.New(sqlerr.InvalidParameter, "the radius of gridDisk must be between 0 and %d", maxDiskRadius)
	}
	if err := c.Reserve(96 * 3 * k * (k + 1)); err != nil {
		return err
	}
	cells, _ := c.Memo.([]h3.Cell)
	cells, err := h3.AppendDisk(cells[:0], h3.Cell(c.Int64(0, i)), k)
	if err != nil {
		return geofn.SQLError(err)
	}
	c.Memo = cells
	for _, cell := range cells {
		c.Out.Elems.Append(column.IntValue(schema.Int64, int64(cell)))
	}
	if err := trackListGrowth(c); err != nil {
		return err
	}
	return c.EndList()
}
