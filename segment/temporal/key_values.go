package temporal

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Each key column has a dictionary. Integers, floats and booleans are keyed by a 64-bit word.
// Strings and normalized numerics are keyed by a string.

// wordOf returns the 64-bit key of a non-NULL value, or false if the value is keyed by a string.
func wordOf(v *column.Value) (w uint64, ok bool) {
	switch v.Type.Kind() {
	case schema.KindFloat32, schema.KindFloat64:
		switch {
		case v.F != v.F:
			return math.MaxUint64, true
		case v.F == 0: // -0 and 0 are the same key, although their bits differ
			return 0, true
		}
		return math.Float64bits(v.F), true
	case schema.KindDecimal, schema.KindBytes:
		return 0, false
	}
	return uint64(v.I), true
}

// stringOf returns the key of a non-NULL value that wordOf rejects.
func stringOf(v *column.Value) []byte {
	if v.Type.Kind() == schema.KindDecimal {
		return []byte(v.Numeric().Trimmed().String())
	}
	return v.B
}

// add returns the code of v, assigning one if v is new.
func (d *dictionary) add(v *column.Value) (uint32, error) {
	if v.Null {
		return d.addNull()
	}
	if w, ok := wordOf(v); ok {
		var code [1]uint32
		err := addWords(d, []uint64{w}, code[:])
		return code[0], err
	}
	b := stringOf(v)
	return d.addText(b, hashText(b))
}

// appendCodes appends the code of each row of v, which is flat, to dst. On failure it returns dst
// unchanged.
func (d *dictionary) appendCodes(dst []uint32, v *column.Vector) ([]uint32, error) {
	if !isKeyType(v.Type) {
		return dst, fmt.Errorf("%w: %s", errKeyType, v.Type)
	}
	out := slices.Grow(dst, v.N)[:len(dst)+v.N]
	if err := d.addEach(v, out[len(dst):]); err != nil {
		return dst, err
	}
	return out, nil
}

func (d *dictionary) addEach(v *column.Vector, dst []uint32) (err error) {
	switch k := v.Kind(); {
	case v.HasNulls():
	case k == schema.KindInt32:
		return addWords(d, v.Int32s[:v.N], dst)
	case k == schema.KindInt64:
		return addWords(d, v.Int64s[:v.N], dst)
	case k == schema.KindBytes:
		for i := range dst {
			dst[i] = hashText(v.Bytes(i))
		}
		for i := 0; i < v.N && err == nil; i++ {
			if i%prefetchRows == 0 {
				d.prefetch(dst[i:min(i+prefetchRows, v.N)])
			}
			dst[i], err = d.addText(v.Bytes(i), dst[i])
		}
		return err
	}
	for i := 0; i < v.N && err == nil; i++ {
		x := v.Value(i)
		dst[i], err = d.add(&x)
	}
	return err
}

// find returns the code of a value, or noKey.
func (d *dictionary) find(v *column.Value) uint32 {
	if v.Null {
		return d.null - 1 // without a NULL entry, d.null is 0 and this wraps to noKey
	}
	if w, ok := wordOf(v); ok {
		return d.findWord(w)
	}
	b := stringOf(v)
	return d.findText(b, hashText(b))
}

// findEach stores the codes of the flat vector v in dst, using noKey for NULL and unknown values.
func (d *dictionary) findEach(v *column.Vector, dst []uint32) {
	switch k := v.Kind(); {
	case v.HasNulls():
	case k == schema.KindInt32:
		for i, x := range v.Int32s[:len(dst)] {
			dst[i] = d.findWord(uint64(x))
		}
		return
	case k == schema.KindInt64:
		for i, x := range v.Int64s[:len(dst)] {
			dst[i] = d.findWord(uint64(x))
		}
		return
	}
	for i := range dst {
		dst[i] = noKey
		if x := v.Value(i); !x.Null {
			dst[i] = d.find(&x)
		}
	}
}

// values implements keyDict.ReadValues.
func (d *dictionary) values(from int, out *column.Vector) error {
	const batchRows, batchBytes = 4096, 256 << 10
	t := out.Type
	out.Reset(t)
	for i := from; i < d.len() && out.N < batchRows && len(out.Data) < batchBytes; i++ {
		if uint32(i)+1 == d.null {
			out.AppendNull()
			continue
		}
		switch t.Kind() {
		case schema.KindBytes:
			out.Append(column.BytesValue(t, d.textOf(uint32(i))))
		case schema.KindDecimal:
			n, err := column.ParseNumeric(string(d.textOf(uint32(i))))
			if err != nil {
				return err
			}
			out.AppendNumeric(n)
		case schema.KindFloat32, schema.KindFloat64:
			out.Append(column.FloatValue(t, math.Float64frombits(d.words.Items[i])))
		default:
			out.Append(column.IntValue(t, int64(d.words.Items[i])))
		}
	}
	return nil
}

// errKeyType is returned for a key column of an unsupported type.
var errKeyType = errors.New("a column of this type cannot be part of the key of a bitemporal table")

// isKeyType reports whether columns of a type may be part of a key.
func isKeyType(t schema.Type) bool {
	switch t.Kind() {
	case schema.KindBool, schema.KindInt32, schema.KindInt64, schema.KindFloat32, schema.KindFloat64, schema.KindDecimal, schema.KindBytes:
		return true
	}
	return false
}
