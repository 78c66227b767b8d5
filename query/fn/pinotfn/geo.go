package pinotfn

import (
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

func registerPinotGeo(r *fn.Registry) {
	for name, geography := range map[string]bool{"stgeomfromgeojson": false, "stgeogfromgeojson": true} {
		r.PinotRow(name+"(text) bytea", func(c *fn.Call, i int) error {
			if err := c.Reserve(fn.ParsedBytes(c.Bytes(0, i))); err != nil {
				return err
			}
			g, err := parseGeoJSON(c.Bytes(0, i))
			if err != nil {
				return sqlerr.New(sqlerr.InvalidParameter, "%w", err)
			}
			g.SetGeography(geography)
			return c.PutBytes(g.AppendBytes(nil))
		})
	}
	r.PinotRow("encodegeohash(float8,float8,int4) text", encodeGeoHash)
	decoded := func(sig string, put func(c *fn.Call, lat, lon float64) error, others ...string) {
		r.PinotRow(sig, func(c *fn.Call, i int) error {
			box, ok := decodeGeoHash(c.Bytes(0, i))
			if !ok {
				return badValue(c.Bytes(0, i), "geohash")
			}
			return put(c, box.middle(1), box.middle(0))
		}, others...)
	}
	decoded("decodegeohashlatitude(text) float8", func(c *fn.Call, lat, _ float64) error { return c.PutFloat64(lat) }, "decodegeohashlat")
	decoded("decodegeohashlongitude(text) float8", func(c *fn.Call, _, lon float64) error { return c.PutFloat64(lon) }, "decodegeohashlon")
	decoded("decodegeohash(text) float8[]", func(c *fn.Call, lat, lon float64) error {
		c.Out.Elems.Append(column.FloatValue(schema.Float64, lat))
		c.Out.Elems.Append(column.FloatValue(schema.Float64, lon))
		return c.EndList()
	})
}

const geoHashDigits = "0123456789bcdefghjkmnpqrstuvwxyz"

// geoBox holds longitude and latitude bounds. The bits of a geohash bisect them alternately.
type geoBox [2][2]float64

var wholeEarth = geoBox{{-180, 180}, {-90, 90}}

func (b *geoBox) middle(axis int) float64 { return (b[axis][0] + b[axis][1]) / 2 }

// halve narrows one axis to its upper half if bit is 1, and to its lower half otherwise.
func (b *geoBox) halve(axis, bit int) { b[axis][1-bit] = b.middle(axis) }

func encodeGeoHash(c *fn.Call, i int) error {
	place, length := [2]float64{c.Float64(1, i), c.Float64(0, i)}, int(c.Int32(2, i))
	if length < 1 || length > 12 {
		return sqlerr.New(sqlerr.InvalidParameter, "geohash length must be between 1 and 12, not %d", length)
	}
	box, digit := wholeEarth, 0
	for k := range 5 * length {
		bit := int(boolByte(place[k%2] >= box.middle(k%2)))
		box.halve(k%2, bit)
		if digit = (digit<<1 | bit) & 31; k%5 == 4 {
			c.Out.Data = append(c.Out.Data, geoHashDigits[digit])
		}
	}
	return c.EndRow()
}

func decodeGeoHash(text []byte) (box geoBox, ok bool) {
	box = wholeEarth
	for k := range 5 * len(text) {
		digit := strings.IndexByte(geoHashDigits, text[k/5])
		if digit < 0 {
			return box, false
		}
		box.halve(k%2, digit>>(4-k%5)&1)
	}
	return box, true
}
