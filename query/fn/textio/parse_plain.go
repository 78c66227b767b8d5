package textio

import (
	"bytes"
	"encoding/hex"
	"math"
	"strconv"
	"unsafe"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// AppendPlain is the fast path of ParseText for bulk input. If text has one of the usual forms of v's
// type, AppendPlain appends the value that ParseText would return, without allocating. Otherwise it
// returns false, and the caller must use ParseText. It never decides that text is invalid.
func AppendPlain(ctx *fn.Context, v *column.Vector, text []byte) bool {
	if v.Type.List {
		return false
	}
	switch v.Type.ID {
	case schema.TypeText:
		v.AppendBytes(text)
		return true
	case schema.TypeBool:
		x := string(text) == "t" || string(text) == "true"
		return push(v, &v.Bools, x, x || string(text) == "f" || string(text) == "false")
	case schema.TypeInt16:
		x, ok := plainInt(text)
		return push(v, &v.Int32s, int32(x), ok && x == int64(int16(x)))
	case schema.TypeInt32:
		x, ok := plainInt(text)
		return push(v, &v.Int32s, int32(x), ok && x == int64(int32(x)))
	case schema.TypeInt64:
		x, ok := plainInt(text)
		return push(v, &v.Int64s, x, ok)
	case schema.TypeFloat32:
		x, ok := plainFloat(text, 32)
		return push(v, &v.Float32s, float32(x), ok)
	case schema.TypeFloat64:
		x, ok := plainFloat(text, 64)
		return push(v, &v.Float64s, x, ok)
	case schema.TypeNumeric:
		d, ok := PlainDecimal(text)
		return ok && pushDecimal(v, d)
	case schema.TypeDate:
		x, ok := plainDate(text)
		return push(v, &v.Int32s, x, ok)
	case schema.TypeTime:
		x, rest, ok := plainClock(text)
		return push(v, &v.Int64s, x, ok && len(rest) == 0)
	case schema.TypeTimestamp:
		x, zone, ok := plainTimestamp(text)
		_, known := plainOffset(zone) // the type ignores a zone
		return push(v, &v.Int64s, x, ok && (known || len(zone) == 0))
	case schema.TypeTimestampTZ:
		x, zone, ok := plainTimestamp(text)
		offset, known := plainOffset(zone)
		return push(v, &v.Int64s, x-offset, ok && (known || len(zone) == 0 && ctx == nil))
	case schema.TypeUUID:
		return len(text) == 36 && text[8] == '-' && text[13] == '-' && text[18] == '-' && text[23] == '-' &&
			appendHex(v, text[:8], text[9:13], text[14:18], text[19:23], text[24:])
	case schema.TypeBytea:
		digits, ok := bytes.CutPrefix(text, []byte(`\x`))
		return ok && appendHex(v, digits)
	}
	return false
}

// push appends x to values, which are those of v, if ok is true. It returns ok.
func push[T any](v *column.Vector, values *[]T, x T, ok bool) bool {
	if ok {
		*values = append(*values, x)
		v.N++
	}
	return ok
}

// appendHex appends one value that is given as groups of hexadecimal digits.
func appendHex(v *column.Vector, groups ...[]byte) bool {
	data := v.Data
	for _, digits := range groups {
		var err error
		if data, err = hex.AppendDecode(data, digits); err != nil {
			return false
		}
	}
	v.Data = data
	v.AppendBytes(nil)
	return true
}

func pushDecimal(v *column.Vector, d column.Decimal) bool {
	t := v.Type
	if t.Precision == 0 {
		return push(v, &v.Decimals, d, true)
	}
	d, ok := d.Round(int(t.Scale), column.RoundHalfAway)
	if t.Kind() == schema.KindDecimal {
		return push(v, &v.Decimals, d, ok && t.Precision <= schema.MaxPrecision && d.Coef.DigitCount() <= int(t.Precision))
	}
	x := int64(d.Coef.Lo)
	return push(v, &v.Int64s, x, ok && d.Coef.IsInt64() && pgtype.AbsUint64(x) < uint64(pgtype.PowersOfTen[t.Precision]))
}

// plainDigits parses up to 19 digits, with an optional minus sign and an optional decimal point
// between digits. scale is the number of digits after the point.
func plainDigits(text []byte) (n uint64, scale int, minus, ok bool) {
	if minus = len(text) > 0 && text[0] == '-'; minus {
		text = text[1:]
	}
	for i, b := range text {
		switch {
		case b-'0' <= 9:
			n = 10*n + uint64(b-'0')
		case b == '.' && scale == 0 && i > 0 && i < len(text)-1:
			scale = len(text) - 1 - i
		default:
			return 0, 0, false, false
		}
	}
	return n, scale, minus, len(text) > 0 && len(text) <= 19+min(scale, 1)
}

func plainInt(text []byte) (int64, bool) {
	n, scale, minus, ok := plainDigits(text)
	ok = ok && scale == 0 && n <= math.MaxInt64
	if minus {
		return -int64(n), ok
	}
	return int64(n), ok
}

// PlainDecimal is the fast path of column.ParseDecimal. ok is false for a number with more than 19
// digits or with an exponent.
func PlainDecimal(text []byte) (d column.Decimal, ok bool) {
	n, scale, minus, ok := plainDigits(text)
	if d = (column.Decimal{Coef: column.Int128{Lo: n}, Scale: uint8(scale)}); minus {
		d.Coef = d.Coef.Neg()
	}
	return d, ok
}

// plainFloat parses a number that starts with a digit or a minus sign. ok is false for a zero that
// may be an underflow.
func plainFloat(text []byte, bits int) (x float64, ok bool) {
	// If the digits and the power of ten are exact in the type, their quotient is correctly rounded.
	switch n, scale, minus, ok := plainDigits(text); {
	case ok && (bits == 64 && n <= 1<<53 || n <= 1<<24 && scale <= 10):
		if x = float64(n) / pgtype.PowersOfTen[scale]; minus {
			x = -x
		}
		return x, true
	case !ok && (len(text) == 0 || text[0]-'0' > 9 && text[0] != '-' || bytes.ContainsAny(text, "_xX")):
		return 0, false
	}
	x, err := strconv.ParseFloat(unsafe.String(&text[0], len(text)), bits)
	return x, err == nil && (x != 0 || !bytes.ContainsAny(text, "123456789"))
}

var monthDays = [...]int{31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31}

// twoDigits reads two digits; it returns 100 for anything else.
func twoDigits(text []byte, at int) int {
	a, b := text[at]-'0', text[at+1]-'0'
	if a > 9 || b > 9 {
		return 100
	}
	return int(a)*10 + int(b)
}

// plainDate parses YYYY-MM-DD as days since 1970. ok is false for any other form, and for February
// 29, which is left to the general parser.
func plainDate(text []byte) (day int32, ok bool) {
	if len(text) != 10 || text[4] != '-' || text[7] != '-' {
		return 0, false
	}
	century, y, m, d := twoDigits(text, 0), twoDigits(text, 2), twoDigits(text, 5), twoDigits(text, 8)
	if century > 99 || y > 99 || century+y == 0 || m < 1 || m > 12 || d < 1 || d > monthDays[m-1] {
		return 0, false
	}
	// Count years from March, so that the leap day is the last day of a year.
	if y += 100 * century; m <= 2 {
		y, m = y-1, m+12
	}
	return int32(365*y + y/4 - y/100 + y/400 + (153*(m-3)+2)/5 + d - 1 - 719468), true
}

// plainClock parses HH:MM:SS[.fraction] at the start of text, as µs since midnight.
func plainClock(text []byte) (micros int64, rest []byte, ok bool) {
	if len(text) < 8 || text[2] != ':' || text[5] != ':' {
		return 0, nil, false
	}
	hour, minute, sec := twoDigits(text, 0), twoDigits(text, 3), twoDigits(text, 6)
	micros, rest, ok = int64(hour*3600+minute*60+sec)*pgtime.MicrosPerSecond, text[8:], hour < 24 && minute < 60 && sec < 60
	if len(rest) < 2 || rest[0] != '.' || rest[1]-'0' > 9 {
		return micros, rest, ok
	}
	tenths := int64(0) // of a microsecond
	for unit := int64(1_000_000); len(rest) > 1 && rest[1]-'0' <= 9; unit /= 10 {
		tenths, rest = tenths+int64(rest[1]-'0')*unit, rest[1:]
	}
	return micros + (tenths+5)/10, rest[1:], ok
}

// plainTimestamp parses a plainDate and an optional plainClock at the start of text, as µs since 1970.
func plainTimestamp(text []byte) (micros int64, rest []byte, ok bool) {
	day, ok := plainDate(text[:min(len(text), 10)])
	if ok && len(text) > 10 {
		micros, rest, ok = plainClock(text[11:])
		ok = ok && (text[10] == ' ' || text[10] == 'T')
	}
	return int64(day)*pgtime.MicrosPerDay + micros, rest, ok
}

// plainOffset parses Z, ±HH, ±HHMM or ±HH:MM, as µs east of UTC.
func plainOffset(text []byte) (micros int64, ok bool) {
	minutes := 0
	switch {
	case len(text) == 5, len(text) == 6 && text[3] == ':':
		minutes = twoDigits(text, len(text)-2)
	case len(text) != 3:
		return 0, string(text) == "Z"
	}
	hours := twoDigits(text, 1)
	if micros = int64(60*hours+minutes) * pgtime.MicrosPerMinute; text[0] == '-' {
		micros = -micros
	}
	return micros, (text[0] == '+' || text[0] == '-') && hours <= 15 && minutes <= 59
}
