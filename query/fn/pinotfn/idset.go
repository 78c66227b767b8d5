package pinotfn

import (
	"bytes"
	"encoding/base64"
	"strconv"
	"strings"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sketch"
)

// registerPinotIDSets registers IN_ID_SET, and the helper that builds the result of IDSET from
// distinct values.
func registerPinotIDSets(r *fn.Registry) {
	r.PinotRow("idsetof(anyarray,text) text null", idSetOf)
	for _, t := range []string{"int4", "int8", "float4", "float8", "text", "bytea"} {
		r.PinotVec("inidset("+t+",text) bool", inIDSet)
	}
}

func idSetOf(c *fn.Call, i int) error {
	options, err := parseIDSetOptions(c.Str(1, i))
	if err != nil {
		return err
	}
	if t := c.Args[0].Type.Elem(); !SketchSupportsType(t) {
		return sqlerr.Unsupported("an ID set of type " + t.String())
	}
	values := c.Args[0].Elems.Slice(0, 0)
	if !c.IsNull(0, i) {
		values = c.List(0, i)
	}
	if err := c.Reserve(128 * values.N); err != nil { // worst case: one roaring bitmap per value
		return err
	}
	set, err := sketch.AppendIDSet(nil, values, options, c.Reserve)
	if err == nil {
		err = c.GrowOutput(base64.StdEncoding.EncodedLen(len(set)))
	}
	if err != nil {
		return err
	}
	c.Out.Data = base64.StdEncoding.AppendEncode(c.Out.Data, set)
	return c.EndRow()
}

// parseIDSetOptions parses 'sizeThresholdInBytes=1000;expectedInsertions=10000;fpp=0.01'.
func parseIDSetOptions(text string) (sketch.IDSetOptions, error) {
	o := sketch.DefaultIDSetOptions
	for setting := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ';' }) {
		name, value, _ := strings.Cut(strings.ToLower(strings.ReplaceAll(setting, " ", "")), "=")
		switch x, err := strconv.ParseFloat(value, 64); {
		case err == nil && name == "sizethresholdinbytes":
			o.ThresholdBytes = int(javaInt(x))
		case name == "expectedinsertions" && x >= 1:
			o.ExpectedInsertions = int(javaInt(x))
		case name == "fpp" && x > 0 && x < 1:
			o.FalsePositives = x
		default:
			return o, sqlerr.New(sqlerr.InvalidParameter, "invalid idSet parameter %.100q", setting).
				WithHint("Valid parameters are sizeThresholdInBytes, expectedInsertions (at least 1) and fpp (between 0 and 1).")
		}
	}
	if o.FilterBytes() > fn.MaxValueBytes/2 {
		return o, sqlerr.New(sqlerr.InvalidParameter, "the Bloom filter of idSet is too large (%d bytes)", o.FilterBytes())
	}
	return o, nil
}

// decodedIDs is a decoded ID set and its serialized form.
type decodedIDs struct {
	text []byte
	set  *sketch.IDSet
}

// idSetCache caches decoded sets across batches. A set can have megabytes, and comparing its text is
// much cheaper than decoding it.
var idSetCache = sync.Pool{New: func() any { return new(decodedIDs) }}

// load decodes a serialized ID set into d, unless d already holds it. It also checks that the set
// can hold values of the given type.
func (d *decodedIDs) load(ctx *fn.Context, text []byte, of schema.Type) (err error) {
	if d.set == nil || !bytes.Equal(d.text, text) {
		// Decoding can expand the set: an isolated LONG is serialized in 22 bytes, but needs its
		// own bitmap in memory.
		if err := ctx.CheckMemory(int64(fn.MulSize(len(text), 12))); err != nil {
			return err
		}
		var b []byte
		if b, err = base64.StdEncoding.AppendDecode(nil, text); err == nil {
			d.set, err = sketch.ReadIDSet(b)
			d.text = append(d.text[:0], text...)
		}
	}
	if err == nil {
		err = d.set.Fits(of)
	}
	if err != nil {
		d.set = nil
		return sqlerr.New(sqlerr.InvalidParameter, "invalid second argument of inIdSet: %w", err)
	}
	return nil
}

func inIDSet(ctx *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
	d, known := idSetCache.Get().(*decodedIDs), false
	defer idSetCache.Put(d)
	dst := fn.ResetValues[bool](out, schema.Bool, n)
	for i := range dst {
		if dst[i] = false; !fn.IsLive(args, sel, i) {
			continue
		}
		if !known {
			if err := d.load(ctx, args[1].Bytes(i), args[0].Type); err != nil {
				return err
			}
			known = args[1].Const
		}
		dst[i] = d.set.Contains(args[0].Value(i))
	}
	return nil
}
