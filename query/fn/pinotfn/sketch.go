package pinotfn

import (
	"cmp"
	"encoding/base64"
	"math"
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sketch"
)

// registerPinotSketches registers the functions on serialized sketches. A sketch is passed as
// BYTES, or as the Base64 string that a raw aggregation returns.
func registerPinotSketches(r *fn.Registry) {
	registerSketchBuilder(r, "tohll", "log2m", sketch.MinLog2m, sketch.DefaultLog2m, sketch.MaxLog2m, func(n int) sketch.Sketch { return sketch.NewHLL(n) })
	registerSketchBuilder(r, "toull", "p", sketch.MinULLPrecision, sketch.DefaultULLPrecision, sketch.MaxULLPrecision,
		func(n int) sketch.Sketch { return sketch.NewULL(n) })
	registerSketchBuilder(r, "tocpcsketch", "lgK", sketch.MinLgK, sketch.DefaultLgK, sketch.MaxLgK,
		func(n int) sketch.Sketch { return unmergedCPC{sketch.NewCPC(n)} })
	// nominalEntries is validated but ignored, because it does not affect the sketch of a single
	// value.
	registerSketchBuilder(r, "tothetasketch", "nominalEntries", 1, 1, math.MaxInt32, func(int) sketch.Sketch { return sketch.NewTheta(sketch.DefaultEntries) })
	r.PinotRow("fromull(bytea) bytea", func(c *fn.Call, i int) error {
		s, registers := sketch.NewULL(sketch.DefaultULLPrecision), c.Bytes(0, i)
		if err := s.Merge(append([]byte{byte(bits.Len(uint(len(registers) / 2)))}, registers...)); err != nil {
			return badSketch(0, err)
		}
		return putSerialized(c, s)
	})
	r.PinotRow("fasthllbytes(text) bytea", func(c *fn.Call, i int) error {
		// Pinot's FASTHLL stores a sketch as a string, with one character of code b + 129 for each
		// signed byte b.
		for _, char := range string(c.Bytes(0, i)) {
			c.Out.Data = append(c.Out.Data, byte(char-129))
		}
		return c.EndRow()
	})
	registerThetaFunctions(r)
	registerTupleFunctions(r)
	r.PinotRow("cpcsketchunion(any,any...) bytea null",
		combineSketches(func() *sketch.CPC { return sketch.NewCPC(sketch.DefaultLgK) }, (*sketch.CPC).Merge, putSketch))
	r.PinotRow("getcpcsketchestimate(any) int8 null", ofEncoded(sketch.EstimateCPC, (*fn.Call).PutInt64))
	r.PinotRow("cpcsketchtostring(any) text null", ofEncoded(sketch.DescribeCPC, (*fn.Call).PutBytes))
}

// unmergedCPC is a CPC (Compressed Probabilistic Counting) sketch that has never been part of a
// union. It is serialized with the more accurate estimator that only such sketches support.
type unmergedCPC struct{ *sketch.CPC }

func (c unmergedCPC) Append(dst []byte) []byte { return c.AppendAdded(dst) }

func registerThetaFunctions(r *fn.Registry) {
	of := func(entries int) func() *sketch.Theta {
		return func() *sketch.Theta { return sketch.NewTheta(entries) }
	}
	r.PinotRow("thetasketchunion(any,any...) bytea null", combineSketches(of(sketch.DefaultEntries), (*sketch.Theta).Merge, putSketch))
	r.PinotRow("thetasketchintersect(any,any...) bytea null", combineSketches(of(math.MaxInt32), keep[*sketch.Theta](true), putSketch))
	r.PinotRow("thetasketchdiff(any,any) bytea null", combineSketches(of(math.MaxInt32), keep[*sketch.Theta](false), putSketch))
	r.PinotRow("getthetasketchestimate(any) int8 null", combineSketches(of(math.MaxInt32), nil, putEstimate))
	r.PinotRow("thetasketchtostring(any) text null", ofEncoded(sketch.DescribeTheta, (*fn.Call).PutBytes))
}

func registerTupleFunctions(r *fn.Registry) {
	// The optional size argument is ignored, because it does not affect the sketch of a single
	// value.
	for _, sig := range optionalSignatures("tointegersumtuplesketch", "anynonarray,int4", "bytea null", "int4") {
		r.PinotRow(sig, func(c *fn.Call, i int) error {
			s := sketch.NewTuple(1, sketch.Sum)
			if t := c.Args[0].Type; !SketchSupportsType(t) {
				return sqlerr.Unsupported("building a sketch from values of type " + t.String())
			}
			if !c.IsNull(0, i) && !c.IsNull(1, i) {
				s.AddValue(c.Args[0], i, c.Int32(1, i))
			}
			return putSerialized(c, s)
		})
	}
	for mode, values := range map[string]func(a, b int32) int32{
		"sum": sketch.Sum, "min": func(a, b int32) int32 { return min(a, b) }, "max": func(a, b int32) int32 { return max(a, b) },
	} {
		of := func(entries int) func() *sketch.Tuple {
			return func() *sketch.Tuple { return sketch.NewTuple(entries, values) }
		}
		name := "int" + mode + "tuplesketch"
		r.PinotRow(name+"union(any,any) bytea null", combineSketches(of(sketch.DefaultTupleEntries), (*sketch.Tuple).Merge, putSketch))
		r.PinotRow(name+"union(int4,any,any) bytea null", func(c *fn.Call, i int) error {
			if c.IsNull(0, i) || c.Int32(0, i) < 1 {
				return sqlerr.New(sqlerr.InvalidParameter, "the first argument of a sketch union (nominal entries) must be greater than 0")
			}
			s := of(1 << bits.Len32(uint32(c.Int32(0, i)-1)))()
			if err := cmp.Or(withSketch(c, 1, i, s.Merge), withSketch(c, 2, i, s.Merge)); err != nil {
				return err
			}
			return putSerialized(c, s)
		})
		r.PinotRow(name+"intersect(any,any) bytea null", combineSketches(of(math.MaxInt32), keep[*sketch.Tuple](true), putSketch))
		if mode == "sum" {
			r.PinotRow(name+"diff(any,any) bytea null", combineSketches(of(math.MaxInt32), keep[*sketch.Tuple](false), putSketch))
			r.PinotRow("getinttuplesketchestimate(any) int8 null", combineSketches(of(math.MaxInt32), nil, putEstimate))
		}
	}
}

// registerSketchBuilder registers a function that builds a sketch from a single value, with an
// optional size argument.
func registerSketchBuilder(r *fn.Registry, name, sizeName string, least, usual, most int, open func(size int) sketch.Sketch) {
	for _, sig := range optionalSignatures(name, "anynonarray", "bytea null", "int4") {
		r.PinotRow(sig, func(c *fn.Call, i int) error {
			size := usual
			if len(c.Args) > 1 && !c.IsNull(1, i) {
				size = int(c.Int32(1, i))
			}
			if size < least || size > most {
				return sqlerr.New(sqlerr.InvalidParameter, "%s must be between %d and %d", sizeName, least, most)
			}
			s := open(size)
			if v := c.Args[0]; !SketchSupportsType(v.Type) {
				return sqlerr.Unsupported("building a sketch from values of type " + v.Type.String())
			} else if !v.IsNull(i) {
				s.Add(v, i)
			}
			return putSerialized(c, s)
		})
	}
}

func putSerialized(c *fn.Call, s sketch.Sketch) error {
	if err := c.GrowOutput(int(s.Bytes())); err != nil {
		return err
	}
	c.Out.Data = s.Append(c.Out.Data)
	return c.EndRow()
}

func putSketch[S sketch.Sketch](c *fn.Call, s S) error    { return putSerialized(c, s) }
func putEstimate[S sketch.Counter](c *fn.Call, s S) error { return c.PutInt64(s.Estimate()) }

// SketchSupportsType reports whether values of type t can be added to a sketch in a way that is
// compatible with Pinot's serialized sketches.
func SketchSupportsType(t schema.Type) bool {
	return !t.List && (t.IsText() || t == schema.Bytea || t.IsNumeric() && t.ID != schema.TypeNumeric)
}

func badSketch(k int, err error) error {
	return sqlerr.New(sqlerr.InvalidParameter, "argument %d is not a valid sketch of the expected type: %w", k+1, err)
}

// withSketch calls use with the serialized sketch in argument k. NULL is an empty sketch.
func withSketch(c *fn.Call, k, i int, use func(encoded []byte) error) (err error) {
	if err := c.CountSteps(c.ArgSize(k, i)); err != nil { // a union can have thousands of arguments
		return err
	}
	var b []byte
	switch v := c.Args[k]; {
	case v.IsNull(i):
	case v.Type == schema.Bytea:
		b = c.Bytes(k, i)
	case v.Type.IsText():
		b, err = base64.StdEncoding.AppendDecode(nil, c.Bytes(k, i))
	default:
		err = sketch.ErrMalformed
	}
	if err == nil {
		err = use(b)
	}
	if err != nil {
		return badSketch(k, err)
	}
	return nil
}

// ofEncoded returns a row function that applies f to one serialized sketch.
func ofEncoded[T any](f func(encoded []byte) (T, error), put func(*fn.Call, T) error) fn.RowFunc {
	return func(c *fn.Call, i int) error {
		return withSketch(c, 0, i, func(b []byte) error {
			result, err := f(b)
			return cmp.Or(err, put(c, result))
		})
	}
}

func keep[S interface{ Keep([]byte, bool) error }](shared bool) func(S, []byte) error {
	return func(s S, b []byte) error { return s.Keep(b, shared) }
}

// combineSketches returns a row function that loads the sketch in its first argument and combines
// each further argument into it by calling next, e.g. to compute a union. put appends the result.
func combineSketches[S sketch.Sketch](open func() S, next func(S, []byte) error, put func(*fn.Call, S) error) fn.RowFunc {
	return func(c *fn.Call, i int) error {
		s := open()
		err := withSketch(c, 0, i, s.Merge)
		for k := 1; k < len(c.Args) && err == nil; k++ {
			err = withSketch(c, k, i, func(b []byte) error { return next(s, b) })
		}
		if err != nil {
			return err
		}
		return put(c, s)
	}
}
