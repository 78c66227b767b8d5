package fn

import (
	"bytes"
	"encoding/hex"
	"math"
	"strconv"
	"time"

	"github.com/alluviumdb/alluvium/internal/sketch"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/timetext"
)

// registerPinotCasts registers the conversions of Pinot's CAST that differ from PostgreSQL's:
// fractions are cut off, and numbers are printed as Java does.
func registerPinotCasts(r *registry) {
	registerUnaryVec(r, "tolong(float8) int8", sketch.JavaLong)
	registerUnaryVec(r, "toint(float8) int4", javaInt)
	registerUnaryVec(r, "toint(int8) int4", func(x int64) int32 { return int32(x) })
	r.pinotRow("tolong(text) int8", func(c *call, i int) error {
		x, err := parseLong(c.bytes(0, i))
		c.PutInt64(x)
		return err
	})
	r.pinotRow("toint(text) int4", func(c *call, i int) error {
		x, err := parseDouble(c.bytes(0, i), "INT")
		c.PutInt32(javaInt(x))
		return err
	})
	r.pinotRow("tostring(float8) text", func(c *call, i int) error {
		c.out.Data = sketch.AppendJavaFloat(c.out.Data, c.Float64(0, i), 64)
		return c.endRow()
	})
	r.pinotRow("tostring(float4) text", func(c *call, i int) error {
		c.out.Data = sketch.AppendJavaFloat(c.out.Data, float64(c.Float32(0, i)), 32)
		return c.endRow()
	})
	r.pinotRow("tostring(timestamp) text", func(c *call, i int) error {
		c.out.Data = AppendPinotTimestamp(c.out.Data, c.Int64(0, i))
		return c.endRow()
	})
	r.pinotRow("bytestohex(bytea) text", func(c *call, i int) error { return putHex(c, c.bytes(0, i)) })
	r.pinotRow("hextobytes(text) bytea", func(c *call, i int) (err error) {
		if c.out.Data, err = hex.AppendDecode(c.out.Data, c.bytes(0, i)); err != nil {
			return badValue(c.bytes(0, i), "BYTES (expected hexadecimal digits)")
		}
		return c.endRow()
	})
}

func putHex(c *call, b []byte) error {
	c.out.Data = hex.AppendEncode(c.out.Data, b)
	return c.endRow()
}

func badValue(text []byte, of string) error {
	return sqlerr.New(sqlerr.InvalidText, "%.200q is not a valid value of type %s", text, of)
}

func javaInt(x float64) int32 {
	return int32(min(max(sketch.JavaLong(x), math.MinInt32), math.MaxInt32))
}

func parseDouble(text []byte, as string) (float64, error) {
	x, err := strconv.ParseFloat(string(bytes.TrimSpace(text)), 64)
	if err != nil && !math.IsInf(x, 0) {
		return 0, badValue(text, as)
	}
	return x, nil
}

// parseLong parses a number, or a point in time as its milliseconds.
func parseLong(text []byte) (int64, error) {
	text = bytes.TrimSpace(text)
	if x, err := strconv.ParseInt(string(text), 10, 64); err == nil {
		return x, nil
	}
	if us, ok := timetext.ParseTimestamp(text, time.UTC); ok {
		return floorDiv(us, 1000), nil
	}
	x, err := parseDouble(text, "LONG")
	return sketch.JavaLong(x), err
}

// AppendPinotTimestamp formats µs since 1970 as a Pinot TIMESTAMP, with one to three fractional
// digits.
func AppendPinotTimestamp(dst []byte, micros int64) []byte {
	dst = time.UnixMicro(micros).UTC().AppendFormat(dst, "2006-01-02 15:04:05.000")
	for range 2 {
		dst = bytes.TrimSuffix(dst, []byte("0"))
	}
	return dst
}

// millisToMicros converts to a TIMESTAMP, clamping to its range.
func millisToMicros(ms int64) int64 { return min(max(ms, MinTimestamp/1000), MaxTimestamp/1000) * 1000 }
