package pinotfn

import (
	"encoding/binary"
	"strconv"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textfn"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/sketch"
)

// funnelFields appends extra fields to an encoded event, as length-prefixed strings.
func funnelFields(c *fn.Call, i int) error {
	if c.IsNull(0, i) {
		return c.PutNull()
	}
	c.Out.Data = append(c.Out.Data, c.Bytes(0, i)...)
	for k := 1; k < len(c.Args); k++ {
		c.Out.Data = append(c.Out.Data, 0, 0, 0, 0)
		from := len(c.Out.Data)
		printStored(c, k, i)
		binary.LittleEndian.PutUint32(c.Out.Data[from-4:], uint32(len(c.Out.Data)-from))
	}
	return c.EndRow()
}

// printStored formats an argument as Java formats Pinot's stored value: timestamps as milliseconds,
// booleans as 1 and 0.
func printStored(c *fn.Call, k, i int) {
	switch v := c.Args[k]; {
	case v.IsNull(i) || v.Type.List:
		textfn.AppendArgText(c, k, i)
	case v.Type.ID == schema.TypeFloat64:
		c.Out.Data = sketch.AppendJavaFloat(c.Out.Data, c.Float64(k, i), 64)
	case v.Type.ID == schema.TypeFloat32:
		c.Out.Data = sketch.AppendJavaFloat(c.Out.Data, float64(c.Float32(k, i)), 32)
	case v.Type.ID == schema.TypeTimestamp || v.Type.ID == schema.TypeTimestampTZ:
		c.Out.Data = strconv.AppendInt(c.Out.Data, pgtime.FloorDiv(c.Int64(k, i), 1000), 10)
	case v.Type.ID == schema.TypeBool:
		c.Out.Data = append(c.Out.Data, '0'+boolByte(c.Bool(k, i)))
	default:
		textfn.AppendArgText(c, k, i)
	}
}

// appendFields decodes the strings that funnelFields wrote. It stops at malformed data.
func appendFields(dst [][]byte, b []byte) [][]byte {
	for len(b) >= 4 {
		n := uint64(binary.LittleEndian.Uint32(b))
		if b = b[4:]; n > uint64(len(b)) {
			break
		}
		dst, b = append(dst, b[:n]), b[n:]
	}
	return dst
}

// RoundFields implements FUNNELEVENTSFUNCTIONEVAL. It appends a header followed by the extra fields
// of every round, i.e. every completion of the funnel. The header lists the number of rounds and
// the field count of each. As in Pinot, a round uses the first event of each step in its window.
func (f *Funnel) RoundFields(out *column.Vector) error {
	if !f.hasEvents {
		return endList(out)
	}
	var fields [][]byte
	var counts []byte
	rounds, size := int64(0), 0
	for range f.rounds {
		before, step := len(fields), int32(0)
		for _, e := range f.window {
			if e.step == step {
				fields, size = appendFields(fields, e.fields), size+len(e.fields)
				if step++; step == f.steps {
					break
				}
			}
		}
		// Windows overlap, so the result can be far larger than the input.
		if err := f.group.Check(f.windowBytes + 2*int64(size+24*len(fields)+len(counts))); err != nil {
			return err
		}
		counts = strconv.AppendInt(append(counts, ", "...), int64(len(fields)-before), 10)
		rounds++
	}
	out.Elems.AppendBytes(append(strconv.AppendInt(nil, rounds, 10), counts...))
	for _, field := range fields {
		out.Elems.AppendBytes(field)
	}
	return endList(out)
}
