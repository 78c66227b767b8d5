package temporal

import (
	"fmt"
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// codes is a dictionary that assigns dense codes to the values of one key column, including NULL.
// Integers, floats and booleans are keyed by a 64-bit word. Strings and normalized numerics are
// keyed by a string.
type codes struct {
	n     int
	words wordMap
	texts map[string]uint32
	null  uint32 // code of NULL + 1, or 0
	// byWord and byText have the values by code; only one of them is used.
	byWord []uint64
	byText []string
	size   int64 // total string bytes
}

// wordOf returns the 64-bit key of a non-NULL value, or false if the value is keyed by a string.
func wordOf(v *column.Value) (w uint64, ok bool) {
	switch v.Type.Kind() {
	case schema.KindFloat32, schema.KindFloat64:
		switch {
		case v.F != v.F:
			return math.MaxUint64, true
		case v.F == 0: // includes -0
			return 0, true
		}
		return math.Float64bits(v.F), true
	case schema.KindDecimal, schema.KindBytes:
		return 0, false
	}
	return uint64(v.I), true
}

// add returns the code of v, assigning one if v is new.
func (c *codes) add(v *column.Value) uint32 {
	if v.Null {
		if c.null == 0 {
			c.keep(0, "")
			c.null = uint32(c.n)
		}
		return c.null - 1
	}
	if w, ok := wordOf(v); ok {
		return c.word(w)
	}
	if v.Type.Kind() == schema.KindDecimal {
		return c.text([]byte(v.Numeric().Trimmed().String()))
	}
	return c.text(v.B)
}

func (c *codes) word(w uint64) uint32 {
	n, added := c.words.number(w, uint32(c.n))
	if added {
		c.keep(w, "")
	}
	return n
}

func (c *codes) text(b []byte) uint32 {
	if n, ok := c.texts[string(b)]; ok {
		return n
	}
	if c.texts == nil {
		c.texts = map[string]uint32{}
	}
	s, n := string(b), uint32(c.n)
	c.texts[s] = n
	c.keep(0, s)
	c.size += int64(len(s))
	return n
}

// keep records the value of the next code.
func (c *codes) keep(w uint64, s string) {
	if c.texts == nil {
		c.byWord = append(c.byWord, w)
	} else {
		for len(c.byText) < c.n { // NULL came first
			c.byText = append(c.byText, "")
		}
		c.byText = append(c.byText, s)
	}
	c.n++
}

// appendCodes appends the code of each row of v, which is flat, to dst.
func (c *codes) appendCodes(dst []uint32, v *column.Vector) ([]uint32, error) {
	if !KeyType(v.Type) {
		return nil, fmt.Errorf("%w: %s", ErrKeyType, v.Type)
	}
	switch k := v.Kind(); {
	case v.HasNulls():
	case k == schema.KindInt32:
		for _, x := range v.Int32s[:v.N] {
			dst = append(dst, c.word(uint64(int64(x))))
		}
		return dst, nil
	case k == schema.KindInt64:
		for _, x := range v.Int64s[:v.N] {
			dst = append(dst, c.word(uint64(x)))
		}
		return dst, nil
	case k == schema.KindBytes:
		for i := range v.N {
			dst = append(dst, c.text(v.Bytes(i)))
		}
		return dst, nil
	}
	for i := range v.N {
		x := v.Value(i)
		dst = append(dst, c.add(&x))
	}
	return dst, nil
}

// find returns the code of a value.
func (c *codes) find(v *column.Value) (uint32, bool) {
	if v.Null {
		return c.null - 1, c.null != 0
	}
	if w, ok := wordOf(v); ok {
		return c.words.find(w)
	}
	text := v.B
	if v.Type.Kind() == schema.KindDecimal {
		text = []byte(v.Numeric().Trimmed().String())
	}
	n, ok := c.texts[string(text)]
	return n, ok
}

// findEach stores the codes of the flat vector v in dst, using noKey for NULL and unknown values.
func (c *codes) findEach(v *column.Vector, dst []uint32) {
	note := func(i int, code uint32, ok bool) {
		if dst[i] = code; !ok {
			dst[i] = noKey
		}
	}
	switch k := v.Kind(); {
	case v.HasNulls():
	case k == schema.KindInt32:
		for i, x := range v.Int32s[:len(dst)] {
			code, ok := c.words.find(uint64(int64(x)))
			note(i, code, ok)
		}
		return
	case k == schema.KindInt64:
		for i, x := range v.Int64s[:len(dst)] {
			code, ok := c.words.find(uint64(x))
			note(i, code, ok)
		}
		return
	}
	for i := range dst {
		x := v.Value(i)
		code, ok := c.find(&x)
		note(i, code, ok && !x.Null)
	}
}

// values returns all values, by code.
func (c *codes) values(t schema.Type) (*column.Vector, error) {
	out := column.New(t, c.n)
	for i := range c.n {
		if uint32(i)+1 == c.null {
			out.AppendNull()
			continue
		}
		switch t.Kind() {
		case schema.KindBytes:
			out.AppendString(c.byText[i])
		case schema.KindDecimal:
			n, err := column.ParseNumeric(c.byText[i])
			if err != nil {
				return nil, err
			}
			out.AppendNumeric(n)
		case schema.KindFloat32, schema.KindFloat64:
			out.Append(column.FloatValue(t, math.Float64frombits(c.byWord[i])))
		default:
			out.Append(column.IntValue(t, int64(c.byWord[i])))
		}
	}
	return out, nil
}

func (c *codes) bytes() int64 {
	const entry = 48 // overhead per string, in bytes
	return c.words.bytes() + 8*int64(cap(c.byWord)) + entry*int64(len(c.texts)) + c.size
}
