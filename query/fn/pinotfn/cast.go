package pinotfn

import (
	"bytes"
	"encoding/hex"
	"math"
	"strconv"
	"time"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/timetext"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/sketch"
)

// registerPinotCasts registers the conversions of Pinot's CAST that differ from PostgreSQL's:
// fractions are truncated, and numbers are formatted as in Java.
func registerPinotCasts(r *fn.Registry) {
	registerUnaryVec(r, "tolong(float8) int8", sketch.JavaLong)
	registerUnaryVec(r, "toint(float8) int4", javaInt)
	registerUnaryVec(r, "toint(int8) int4", func(x int64) int32 { return int32(x) })
	r.PinotRow("tolong(text) int8", func(c *fn.Call, i int) error {
		x, err := parseLong(c.Bytes(0, i))
		c.PutInt64(x)
		return err
	})
	r.PinotRow("toint(text) int4", func(c *fn.Call, i int) error {
		x, err := parseDouble(c.Bytes(0, i), "INT")
		c.PutInt32(javaInt(x))
		return err
	})
	r.PinotRow("tostring(float8) text", func(c *fn.Call, i int) error {
		c.Out.Data = sketch.AppendJavaFloat(c.Out.Data, c.Float64(0, i), 64)
		return c.EndRow()
	})
	r.PinotRow("tostring(float4) text", func(c *fn.Call, i int) error {
		c.Out.Data = sketch.AppendJavaFloat(c.Out.Data, float64(c.Float32(0, i)), 32)
		return c.EndRow()
	})
	r.PinotRow("tostring(timestamp) text", func(c *fn.Call, i int) error {
		c.Out.Data = AppendPinotTimestamp(c.Out.Data, c.Int64(0, i))
		return c.EndRow()
	})
	r.PinotRow("bytestohex(bytea) text", func(c *fn.Call, i int) error { return putHex(c, c.Bytes(0, i)) })
	r.PinotRow("hextobytes(text) bytea", func(c *fn.Call, i int) (err error) {
		if c.Out.Data, err = hex.AppendDecode(c.Out.Data, c.Bytes(0, i)); err != nil {
			return badValue(c.Bytes(0, i), "BYTES (expected hexadecimal digits)")
		}
		return c.EndRow()
	})
}

func putHex(c *fn.Call, b []byte) error {
	c.Out.Data = hex.AppendEncode(c.Out.Data, b)
	return c.EndRow()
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

// parseLong parses a number, or a timestamp as Unix milliseconds.
func parseLong(text []byte) (int64, error) {
	text = bytes.TrimSpace(text)
	if x, err := strconv.ParseInt(string(text), 10, 64); err == nil {
		return x, nil
	}
	if us, ok := timetext.ParseTimestamp(text, time.UTC); ok {
		return pgtime.FloorDiv(us, 1000), nil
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
func millisToMicros(ms int64) int64 {
	return min(max(ms, pgtime.MinTimestamp/1000), pgtime.MaxTimestamp/1000) * 1000
}
