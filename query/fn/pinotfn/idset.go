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

// registerPinotIDSets registers IN_ID_SET.
func registerPinotIDSets(r *fn.Registry) {
	for _, t := range []string{"int4", "int8", "float4", "float8", "text", "bytea"} {
		r.PinotVec("inidset("+t+",text) bool", inIDSet)
	}
}

// IDSet returns the finalizer of IDSET.
func IDSet(options string) (Finalizer, error) {
	o, err := parseIDSetOptions(options)
	return func(g Group, out *column.Vector) error {
		b := sketch.IDSetBuilder{Options: o, Check: g.Check}
		for args, i := g.Next(); args != nil; args, i = g.Next() {
			if err := b.Add(args[0].Value(i)); err != nil {
				return err
			}
		}
		set, err := b.Encode()
		if err == nil {
			err = g.Check(3 * int64(len(set)))
		}
		if err != nil {
			return err
		}
		out.Grow(1, base64.StdEncoding.EncodedLen(len(set)))
		out.Data = base64.StdEncoding.AppendEncode(out.Data, set)
		out.Offsets = append(out.Offsets, uint32(len(out.Data)))
		out.N++
		return nil
	}, err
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
	c := fn.Call{Ctx: ctx, Args: args}
	for i := range dst {
		if dst[i] = false; !fn.IsLive(args, sel, i) {
			continue
		}
		steps := c.ArgSize(0, i)
		if !known {
			steps += c.ArgSize(1, i)
			if err := d.load(ctx, args[1].Bytes(i), args[0].Type); err != nil {
				return err
			}
			known = args[1].Const
		}
		if err := c.CountSteps(steps); err != nil {
			return err
		}
		dst[i] = d.set.Contains(args[0].Value(i))
	}
	return nil
}
