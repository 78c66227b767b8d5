package bulk

import (
	"encoding/binary"
	"math"

	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/internal/csvtext"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
)

// binaryHead is the signature of the binary format. Flags and the length of the header extension
// follow it.
const binaryHead = "PGCOPY\n\xff\r\n\x00"

// takeBinary reads the rows of the binary format.
func (c *CopyIn) takeBinary(data []byte, last bool) (used int, err error) {
	if !c.begun {
		if used, err = c.takeBinaryHead(data, last); used == 0 || err != nil {
			return 0, err
		}
	}
	for !c.ended && len(data) > used {
		n, err := c.takeTuple(data[used:])
		if err != nil {
			return 0, err
		}
		if n == 0 {
			break
		}
		used += n
	}
	if c.ended {
		return len(data), nil
	}
	if last && used < len(data) {
		return 0, c.inputError("22P04", "unexpected EOF in COPY data")
	}
	return used, nil
}

func (c *CopyIn) takeBinaryHead(data []byte, last bool) (int, error) {
	n := len(binaryHead)
	if m := min(n, len(data)); string(data[:m]) != binaryHead[:m] || last && len(data) < n+8 {
		return 0, c.inputError("22P04", "COPY file signature not recognized")
	}
	if len(data) < n+8 {
		return 0, nil
	}
	more := binary.BigEndian.Uint32(data[n+4:])
	if more > maxCopyLine {
		return 0, c.inputError("22P04", "invalid COPY file header (wrong length)")
	}
	if len(data) < n+8+int(more) {
		return 0, nil
	}
	c.begun = true
	return n + 8 + int(more), nil
}

// takeTuple parses a row and returns its length in bytes, or 0 if the row is incomplete.
func (c *CopyIn) takeTuple(data []byte) (int, error) {
	if len(data) < 2 {
		return 0, nil
	}
	count := int16(binary.BigEndian.Uint16(data))
	if count == -1 {
		c.ended = true
		return 2, nil
	}
	if int(count) != len(c.fields) {
		c.line++
		return 0, c.inputError("22P04", "row field count is %d, expected %d", count, len(c.fields))
	}
	at := 2
	c.parts = c.parts[:0]
	for range c.fields {
		if len(data) < at+4 {
			return 0, nil
		}
		n := int32(binary.BigEndian.Uint32(data[at:]))
		at += 4
		if n == -1 {
			c.parts = append(c.parts, csvtext.Field{Quoted: true})
			continue
		}
		if n < 0 || n > maxCopyLine {
			return 0, c.inputError("22P04", "invalid field size")
		}
		if len(data) < at+int(n) {
			return 0, nil
		}
		c.parts = append(c.parts, csvtext.Field{Text: data[at : at+int(n)]})
		at += int(n)
	}
	c.line++
	for i := range c.fields {
		f, p := &c.fields[i], &c.parts[i]
		if p.Quoted {
			f.v.AppendNull()
		} else if err := f.addBinary(c, p.Text); err != nil {
			return 0, c.withInputPosition(err, c.line, f, nil)
		}
	}
	return at, c.endRow()
}

// addBinary appends a value in its binary form.
func (f *copyField) addBinary(c *CopyIn, raw []byte) error {
	v, be := f.v, binary.BigEndian
	switch {
	case v.Type == schema.Int32 && len(raw) == 4:
		v.Int32s = append(v.Int32s, int32(be.Uint32(raw)))
	case v.Type == schema.Int64 && len(raw) == 8:
		v.Int64s = append(v.Int64s, int64(be.Uint64(raw)))
	case v.Type == schema.Float64 && len(raw) == 8:
		v.Float64s = append(v.Float64s, math.Float64frombits(be.Uint64(raw)))
	default:
		x, err := c.Binary(c.ex.FnCtx, raw, constraint.ParamType(f.field.Type))
		if err == nil && x.Type != v.Type {
			x, err = castfn.CastValue(c.ex.FnCtx, x, v.Type)
		}
		if err != nil {
			if sqlerr.Code(err) == sqlerr.InternalError {
				err = sqlerr.New(sqlerr.InvalidBinary, "%w", err)
			}
			return err
		}
		return f.addParsed(c, x)
	}
	v.N++
	return nil
}
