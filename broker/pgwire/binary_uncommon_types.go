package pgwire

import (
	"encoding/binary"
	"fmt"
	"net/netip"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// This file implements the binary formats of less common types.

// The address family codes in the binary format of inet and cidr.
const (
	familyIPv4 = 2
	familyIPv6 = 3
)

func appendBinaryRare(dst []byte, ctx *fn.Context, v *column.Vector, i int) []byte {
	be := binary.BigEndian
	if v.Kind() == schema.KindInt64 {
		x := uint64(v.Int64s[i])
		switch v.Type.Size() {
		case 4:
			return be.AppendUint32(dst, uint32(x))
		case 6:
			return be.AppendUint16(be.AppendUint32(dst, uint32(x>>16)), uint16(x))
		}
		return be.AppendUint64(dst, x)
	}
	b := v.Bytes(i)
	switch v.Type.ID {
	case schema.TypeRecord:
		return appendBinaryRecord(dst, ctx, b)
	case schema.TypeTimeTZ:
		local, east := pgtime.TimeTZ(b)
		return be.AppendUint32(be.AppendUint64(dst, uint64(local)), uint32(-east))
	case schema.TypeInet, schema.TypeCIDR:
		return appendBinaryInet(dst, textio.Inet(b), v.Type.ID == schema.TypeCIDR)
	case schema.TypeBit, schema.TypeVarbit:
		return appendBinaryBits(dst, b)
	case schema.TypeJSONPath:
		dst = append(dst, 1) // format version
	}
	return append(dst, b...)
}

// appendBinaryRecord appends a composite value: the number of fields, followed by each field with
// its type.
func appendBinaryRecord(dst []byte, ctx *fn.Context, b []byte) []byte {
	fields, _ := column.Record(b) // a malformed record has no fields
	be := binary.BigEndian
	dst = be.AppendUint32(dst, uint32(len(fields)))
	for _, f := range fields {
		dst = be.AppendUint32(dst, wireOID(f.Value.Type))
		if f.Value.Null {
			dst = be.AppendUint32(dst, 1<<32-1)
			continue
		}
		at := len(dst)
		dst = appendBinary(append(dst, 0, 0, 0, 0), ctx, column.NewConst(f.Value, 1), 0)
		be.PutUint32(dst[at:], uint32(len(dst)-at-4))
	}
	return dst
}

func appendBinaryInet(dst []byte, p netip.Prefix, cidr bool) []byte {
	family, network := byte(familyIPv6), byte(0)
	if p.Addr().Is4() {
		family = familyIPv4
	}
	if cidr {
		network = 1
	}
	addr := p.Addr().AsSlice()
	return append(append(dst, family, byte(p.Bits()), network, byte(len(addr))), addr...)
}

// appendBinaryBits appends a bit string, given as the characters '0' and '1', in binary format: its
// length, then eight bits per byte.
func appendBinaryBits(dst, b []byte) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(b)))
	for i, c := range b {
		if i%8 == 0 {
			dst = append(dst, 0)
		}
		dst[len(dst)-1] |= (c - '0') << (7 - i%8)
	}
	return dst
}

// decodeBinaryBits decodes the first n bits of packed. Each takes a byte in the result.
func decodeBinaryBits(ctx *fn.Context, packed []byte, n int64, t schema.Type) (column.Value, error) {
	if err := ctx.Memory.Reserve(2 * n); err != nil { // ParseText makes a copy
		return column.Value{}, err
	}
	defer ctx.Memory.Release(2 * n)
	bits := make([]byte, n)
	for i := range bits {
		bits[i] = '0' + packed[i/8]>>(7-i%8)&1
	}
	return textio.ParseText(ctx, bits, t)
}

// decodeBinaryRare decodes a parameter of a less common type. ok is false for other types.
func decodeBinaryRare(ctx *fn.Context, b []byte, t schema.Type) (v column.Value, ok bool, err error) {
	be := binary.BigEndian
	bad := func(is bool) (column.Value, bool, error) {
		if is {
			return column.Value{}, true, badBinary(t)
		}
		return column.Value{}, false, nil
	}
	if t.Kind() == schema.KindInt64 {
		switch {
		case len(b) != int(t.Size()):
			return bad(true)
		case len(b) == 4:
			return column.IntValue(t, int64(be.Uint32(b))), true, nil
		case len(b) == 6:
			return column.IntValue(t, int64(be.Uint32(b))<<16|int64(be.Uint16(b[4:]))), true, nil
		}
		return column.IntValue(t, int64(be.Uint64(b))), true, nil
	}
	text := ""
	switch t.ID {
	case schema.TypeRecord:
		return column.Value{}, true, sqlerr.Unsupported("binary format for a parameter of type record")
	case schema.TypeTimeTZ:
		if len(b) != 12 {
			return bad(true)
		}
		v, err = decodeBinaryTimeTZ(int64(be.Uint64(b)), -int64(int32(be.Uint32(b[8:]))), t)
		return v, true, err
	case schema.TypeInet, schema.TypeCIDR:
		if len(b) < 8 {
			return bad(true)
		}
		addr, valid := netip.AddrFromSlice(b[4:])
		if !valid {
			return bad(true)
		}
		text = fmt.Sprintf("%s/%d", addr, b[1])
	case schema.TypeMacaddr, schema.TypeMacaddr8:
		if len(b) != int(t.Size()) {
			return bad(true)
		}
		return column.BytesValue(t, append([]byte(nil), b...)), true, nil
	case schema.TypeBit, schema.TypeVarbit:
		if len(b) < 4 || int64(be.Uint32(b)) > 8*int64(len(b)-4) {
			return bad(true)
		}
		v, err = decodeBinaryBits(ctx, b[4:], int64(be.Uint32(b)), t)
		return v, true, err
	case schema.TypeJSONPath:
		if len(b) == 0 || b[0] != 1 {
			return bad(true)
		}
		text = string(b[1:])
	default:
		return bad(false)
	}
	v, err = decodeText(ctx, []byte(text), t)
	return v, true, err
}

// decodeBinaryTimeTZ checks a local time in microseconds and its zone in seconds east of UTC.
func decodeBinaryTimeTZ(local, east int64, t schema.Type) (column.Value, error) {
	const zoneLimit = 16 * 60 * 60
	if east <= -zoneLimit || east >= zoneLimit {
		return column.Value{}, sqlerr.New("22009", "time zone displacement out of range")
	}
	_, err := decodeBinaryTime(local, schema.Time)
	return column.BytesValue(t, pgtime.AppendTimeTZ(nil, local, east)), err
}
