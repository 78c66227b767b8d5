package pgwire

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/jackc/pgproto3/v2"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// decodeParams turns the parameters of a Bind into values. It drops the values of unused parameters.
func (c *conn) decodeParams(m *pgproto3.Bind, p *stmt.Prepared) ([]column.Value, error) {
	types := p.ClientParamTypes()
	if len(m.Parameters) != len(types) {
		return nil, protocolError("bind message supplies %d parameters, but prepared statement requires %d",
			len(m.Parameters), len(types))
	}
	if n := len(m.ParameterFormatCodes); n > 1 && n != len(m.Parameters) {
		return nil, protocolError("bind message has %d parameter formats but %d parameters", n, len(m.Parameters))
	}
	if len(types) == 0 {
		return nil, nil
	}
	ctx, done := c.session.ParameterContext(c.ctx)
	defer done()
	out := make([]column.Value, len(types))
	for i, raw := range m.Parameters {
		v, err := decodeParam(ctx, raw, types[i], formatOf(m.ParameterFormatCodes, i))
		if err = cmp.Or(err, ctx.Canceled(), ctx.Memory.Reserve(int64(fn.ValueBytes(v)))); err != nil {
			return nil, withParam(err, i)
		}
		out[i] = v
	}
	return slices.Delete(out, len(p.ParamTypes), len(out)), nil
}

func decodeParam(ctx *fn.Context, raw []byte, t schema.Type, format int16) (column.Value, error) {
	if raw == nil {
		return column.NullValue(t), nil
	}
	switch format {
	case formatText:
		if err := pgtype.CheckText(raw); err != nil {
			return column.Value{}, err
		}
		work := int64(len(raw)) // for the parser's copies
		if t.ID == schema.TypeBit || t.ID == schema.TypeVarbit {
			work *= 8 // a hexadecimal digit becomes four bytes, which are copied
		}
		if err := ctx.Memory.Reserve(work); err != nil {
			return column.Value{}, err
		}
		defer ctx.Memory.Release(work)
		whole := t
		// Take the number of array dimensions from the value instead of the declared type. The
		// session plans the statement for the actual dimensions.
		whole.More = 0
		v, err := textio.ParseText(ctx, raw, textio.LiteralType(raw, whole))
		if err == nil && v.B != nil {
			v.B = append([]byte(nil), v.B...) // copy, because the message buffer is reused
		}
		return emptyAs(v, t), err
	case formatBinary:
		v, err := decodeBinary(ctx, raw, t)
		if v = emptyAs(v, t); err != nil || v.Type == t {
			return v, err
		}
		if t.List {
			t.More = v.Type.More
		}
		return castfn.CastValue(ctx, v, t)
	}
	return column.Value{}, sqlerr.New(sqlerr.InvalidParameter, "unsupported format code: %d", format)
}

// emptyAs converts an empty array, which has no dimensions, to type t.
func emptyAs(v column.Value, t schema.Type) column.Value {
	if v.List != nil && v.List.N == 0 && v.Type != t {
		return column.Value{Type: t, List: column.New(t.Elem(), 0)}
	}
	return v
}

func withParam(err error, i int) error {
	e := *asSQLError(err)
	if e.Detail == "" {
		e.Detail = "parameter $" + strconv.Itoa(i+1)
	}
	return &e
}
