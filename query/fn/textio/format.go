package textio

import (
	"bytes"
	"encoding/hex"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// FormatText appends the PostgreSQL text format of row i of v to dst, or nothing for NULL. ctx,
// which may be nil, supplies the styles, the time zone and the names of catalog objects.
func FormatText(dst []byte, ctx *fn.Context, v *column.Vector, i int) []byte {
	if v.IsNull(i) {
		return dst
	}
	if v.Const {
		i = 0
	}
	switch v.Kind() {
	case schema.KindBool:
		return appendBool(dst, v.Bools[i])
	case schema.KindInt32:
		if v.Type.ID == schema.TypeDate {
			return appendDate(dst, ctx.TextStyles(), v.Int32s[i])
		}
		return strconv.AppendInt(dst, int64(v.Int32s[i]), 10)
	case schema.KindInt64:
		return formatInt64(dst, ctx, v.Type, v.Int64s[i])
	case schema.KindFloat32:
		return appendStyledFloat(dst, ctx, float64(v.Float32s[i]), 32, 6)
	case schema.KindFloat64:
		return appendStyledFloat(dst, ctx, v.Float64s[i], 64, 15)
	case schema.KindDecimal:
		if v.Decimals[i].IsWide() {
			AbortSlowNumeric(ctx, v, i)
			return append(dst, v.Numeric(i).String()...)
		}
		return appendDecimal(dst, v.Decimals[i])
	case schema.KindInterval:
		return AppendInterval(dst, ctx.TextStyles().Interval, v.Intervals[i])
	case schema.KindBytes:
		if v.Type.ID == schema.TypeBytea && ctx.TextStyles().EscapedBytea {
			return appendEscapedBytea(dst, v.Bytes(i))
		}
		if v.Type.ID == schema.TypeRecord {
			return formatRecord(dst, ctx, v.Bytes(i))
		}
		return formatBytes(dst, v.Type, v.Bytes(i))
	case schema.KindList:
		return formatList(dst, ctx, v, i)
	}
	return dst
}

// FormatValue returns PostgreSQL's text form of a value, "" for NULL.
func FormatValue(ctx *fn.Context, v column.Value) string {
	if v.Null {
		return ""
	}
	return string(FormatText(nil, ctx, column.NewConst(v, 1), 0))
}

func appendBool(dst []byte, b bool) []byte {
	if b {
		return append(dst, 't')
	}
	return append(dst, 'f')
}

func formatInt64(dst []byte, ctx *fn.Context, t schema.Type, x int64) []byte {
	switch t.ID {
	case schema.TypeTimestamp:
		return AppendTimestamp(dst, ctx.TextStyles(), x)
	case schema.TypeTimestampTZ:
		loc, err := fn.SessionZone(ctx)
		if err != nil {
			loc = time.UTC
		}
		return appendTimestampTZ(dst, ctx.TextStyles(), x, loc)
	case schema.TypeTime:
		return appendTime(dst, x)
	case schema.TypeNumeric:
		return appendScaled(dst, x, int(t.Scale))
	case schema.TypeMoney:
		return formatMoney(dst, x)
	case schema.TypePGLSN:
		return append(dst, strings.ToUpper(strconv.FormatUint(uint64(x)>>32, 16)+"/"+strconv.FormatUint(uint64(x)&0xffffffff, 16))...)
	case schema.TypeTID:
		return appendTID(dst, x)
	case schema.TypeXID8:
		return strconv.AppendUint(dst, uint64(x), 10)
	}
	if t.IsOID() && t.ID != schema.TypeOID {
		return formatReg(dst, ctx, t.ID, uint32(x))
	}
	return strconv.AppendInt(dst, x, 10)
}

// appendScaled prints x × 10^-scale with exactly scale fraction digits.
func appendScaled(dst []byte, x int64, scale int) []byte {
	if scale == 0 {
		return strconv.AppendInt(dst, x, 10)
	}
	u := uint64(x)
	if x < 0 {
		dst = append(dst, '-')
		u = -u
	}
	var buf [24]byte
	digits := strconv.AppendUint(buf[:0], u, 10)
	for range scale + 1 - len(digits) {
		if len(digits) > scale {
			break
		}
		digits = append(digits, 0)
		copy(digits[1:], digits)
		digits[0] = '0'
	}
	dst = append(dst, digits[:len(digits)-scale]...)
	dst = append(dst, '.')
	return append(dst, digits[len(digits)-scale:]...)
}

func appendDecimal(dst []byte, d column.Decimal) []byte {
	if !d.IsSpecial() && d.Scale <= 18 && d.Coef.IsInt64() {
		return appendScaled(dst, int64(d.Coef.Lo), int(d.Scale))
	}
	return append(dst, d.String()...)
}

// appendStyledFloat honors extra_float_digits. A positive setting gives the shortest text that
// round-trips; other settings round to fewer digits.
func appendStyledFloat(dst []byte, ctx *fn.Context, f float64, bits, digits int) []byte {
	cut := int(ctx.TextStyles().Rounded)
	if cut == 0 || math.IsNaN(f) || math.IsInf(f, 0) || f == 0 {
		return appendFloat(dst, f, bits, digits)
	}
	return appendRounded(dst, f, max(digits+1-cut, 1))
}

// appendRounded formats f with at most digits significant digits and no trailing zeros.
func appendRounded(dst []byte, f float64, digits int) []byte {
	var buf [32]byte
	e := strconv.AppendFloat(buf[:0], f, 'e', digits-1, 64)
	at := bytes.IndexByte(e, 'e')
	exp, _ := strconv.Atoi(string(e[at+1:])) // cannot fail: strconv wrote the exponent
	start := len(dst)
	if exp < -4 || exp >= digits {
		dst = trimFraction(append(dst, e[:at]...), start)
		return append(dst, e[at:]...)
	}
	return trimFraction(strconv.AppendFloat(dst, f, 'f', digits-1-exp, 64), start)
}

// trimFraction removes trailing fractional zeros, and then a trailing decimal point.
func trimFraction(dst []byte, start int) []byte {
	if bytes.IndexByte(dst[start:], '.') < 0 {
		return dst
	}
	return bytes.TrimSuffix(bytes.TrimRight(dst, "0"), []byte("."))
}

// appendFloat appends the shortest text that round-trips. It uses scientific notation if the
// decimal exponent is less than -4 or at least digits.
func appendFloat(dst []byte, f float64, bits, digits int) []byte {
	switch {
	case math.IsNaN(f):
		return append(dst, "NaN"...)
	case math.IsInf(f, 1):
		return append(dst, "Infinity"...)
	case math.IsInf(f, -1):
		return append(dst, "-Infinity"...)
	case f == 0:
		return strconv.AppendFloat(dst, f, 'f', 0, bits)
	}
	var buf [32]byte
	e := strconv.AppendFloat(buf[:0], f, 'e', -1, bits)
	exp := 0
	for k := len(e) - 1; k >= 0; k-- {
		if e[k] == 'e' {
			exp, _ = strconv.Atoi(string(e[k+1:]))
			break
		}
	}
	if exp < -4 || exp >= digits {
		return append(dst, e...)
	}
	return strconv.AppendFloat(dst, f, 'f', -1, bits)
}

func formatBytes(dst []byte, t schema.Type, b []byte) []byte {
	switch t.ID {
	case schema.TypeBytea:
		dst = append(dst, '\\', 'x')
		return hex.AppendEncode(dst, b)
	case schema.TypeUUID:
		return appendUUID(dst, b)
	case schema.TypeInet, schema.TypeCIDR:
		return FormatInet(dst, t, b)
	case schema.TypeTimeTZ:
		return formatTimeTZ(dst, b)
	case schema.TypeMacaddr, schema.TypeMacaddr8:
		return FormatMAC(dst, b)
	}
	return append(dst, b...)
}

// appendEscapedBytea appends the escape format of bytea: backslashes are doubled and unprintable
// bytes are octal.
func appendEscapedBytea(dst, b []byte) []byte {
	for _, c := range b {
		switch {
		case c == '\\':
			dst = append(dst, '\\', '\\')
		case c < ' ' || c > '~':
			dst = append(dst, '\\', '0'+c>>6, '0'+c>>3&7, '0'+c&7)
		default:
			dst = append(dst, c)
		}
	}
	return dst
}

func appendUUID(dst, b []byte) []byte {
	if len(b) != 16 {
		return append(dst, b...)
	}
	for i, part := range [][]byte{b[:4], b[4:6], b[6:8], b[8:10], b[10:]} {
		if i > 0 {
			dst = append(dst, '-')
		}
		dst = hex.AppendEncode(dst, part)
	}
	return dst
}

// formatReg formats a value of an OID alias type, such as regclass, as the object's name. An
// unknown OID is shown as a number, and 0 as "-".
func formatReg(dst []byte, ctx *fn.Context, id schema.TypeID, oid uint32) []byte {
	if oid == 0 {
		return append(dst, '-')
	}
	if name, ok := RegName(ctx, id, oid); ok {
		return append(dst, name...)
	}
	return strconv.AppendUint(dst, uint64(oid), 10)
}

// RegName returns the name of the catalog object with the given OID. id is the OID alias type, such
// as regclass, and selects the kind of object. ctx may be nil.
func RegName(ctx *fn.Context, id schema.TypeID, oid uint32) (string, bool) {
	if id == schema.TypeRegtype {
		if name, ok := pgtype.FormatType(oid, -1); ok {
			return name, true
		}
		return RegtypeName(ctx, oid)
	}
	if ctx == nil || ctx.Session == nil {
		return "", false
	}
	switch id {
	case schema.TypeRegclass:
		return ctx.Session.RegclassName(oid)
	case schema.TypeRegproc, schema.TypeRegprocedure:
		return ctx.Session.RegprocName(oid)
	case schema.TypeRegrole:
		return ctx.Session.RoleName(oid)
	case schema.TypeRegnamespace:
		return ctx.Session.RegnamespaceName(oid)
	}
	return "", false
}

// slowDigits is the length from which printing a number takes far longer than copying its text.
const slowDigits = 5000

// AbortSlowNumeric calls sqlerr.Abort if the numeric in row i is slow to print and the statement has been
// canceled. One row of a result can hold thousands of them. ctx may be nil.
func AbortSlowNumeric(ctx *fn.Context, v *column.Vector, i int) {
	if v.Wide() && v.WideDigits(i) > slowDigits && ctx.Account().Canceled() {
		if err := ctx.Canceled(); err != nil {
			sqlerr.Abort(err)
		}
	}
}

// formatList formats an array as {a,b,…}. The elements of int2vector and oidvector are separated by
// spaces instead, without braces.
func formatList(dst []byte, ctx *fn.Context, v *column.Vector, i int) []byte {
	from, to := int(v.Offsets[i]), int(v.Offsets[i+1])
	if !v.Type.List {
		for k := from; k < to; k++ {
			if k > from {
				dst = append(dst, ' ')
			}
			dst = FormatText(dst, ctx, v.Elems, k)
		}
		return dst
	}
	dst = append(dst, '{')
	var buf []byte
	for k := from; k < to; k++ {
		if k > from {
			dst = append(dst, ',')
		}
		if v.Elems.IsNull(k) {
			dst = append(dst, "NULL"...)
			continue
		}
		if v.Elems.Type.List {
			dst = FormatText(dst, ctx, v.Elems, k)
			continue
		}
		buf = FormatText(buf[:0], ctx, v.Elems, k)
		if ctx.Account() == nil && len(buf) > slowDigits && v.Elems.Wide() {
			v.AbortIfCanceled()
		}
		dst = appendArrayElem(dst, buf)
	}
	return append(dst, '}')
}

// appendArrayElem quotes an array element where its text needs it.
func appendArrayElem(dst, b []byte) []byte {
	if !needsQuotes(b) {
		return append(dst, b...)
	}
	dst = append(dst, '"')
	for _, c := range b {
		if c == '"' || c == '\\' {
			dst = append(dst, '\\')
		}
		dst = append(dst, c)
	}
	return append(dst, '"')
}

func needsQuotes(b []byte) bool {
	if len(b) == 0 || equalFoldASCII(b, "null") {
		return true
	}
	for _, c := range b {
		switch c {
		case '"', '\\', '{', '}', ',', ' ', '\t', '\n', '\r', '\v', '\f':
			return true
		}
	}
	return false
}

func equalFoldASCII(b []byte, s string) bool {
	if len(b) != len(s) {
		return false
	}
	for i, c := range b {
		if c >= 'A' && c <= 'Z' {
			c += 32
		}
		if c != s[i] {
			return false
		}
	}
	return true
}

// RegtypeName returns the name of a type that is not built in. It returns false without a session.
func RegtypeName(ctx *fn.Context, oid uint32) (string, bool) {
	if ctx == nil || ctx.Session == nil {
		return "", false
	}
	return ctx.Session.RegtypeName(oid)
}

func appendTID(dst []byte, x int64) []byte {
	dst = strconv.AppendInt(append(dst, '('), x>>16, 10)
	return append(strconv.AppendInt(append(dst, ','), x&0xffff, 10), ')')
}

// ReuseBuffer empties a scratch buffer for formatted values, or drops it if a wide value has enlarged it. Only the row
// that needed the room is charged for it, and a client that stops reading keeps the buffer alive.
func ReuseBuffer(buf []byte) []byte {
	const maxKeptBytes = 1 << 20 // about the largest row that is not charged
	if cap(buf) > maxKeptBytes {
		return nil
	}
	return buf[:0]
}
