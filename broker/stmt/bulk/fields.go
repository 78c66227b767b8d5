package bulk

import (
	"bytes"
	"slices"
	"strconv"
	"unsafe"

	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// copyField collects the values of one input column. It has fast paths for the common forms of
// numbers, dates, timestamps and strings, and uses textio.ParseText for the rest.
type copyField struct {
	field                   *schema.Field
	v                       *column.Vector
	forceNull, forceNotNull bool
}

func newCopyField(f *schema.Field, o *Options) copyField {
	named := func(list []string) bool { return slices.Contains(list, "*") || slices.Contains(list, f.Name) }
	return copyField{field: f, v: column.New(constraint.UnboundedType(f.Type), 1024), forceNull: named(o.ForceNull), forceNotNull: named(o.ForceNotNull)}
}

// add appends a value in its text form.
func (f *copyField) add(ctx *fn.Context, text []byte) error {
	v := f.v
	if !v.Type.List {
		switch v.Type.ID {
		case schema.TypeText:
			v.AppendBytes(text)
			return nil
		case schema.TypeInt16, schema.TypeInt32, schema.TypeInt64:
			if n, ok := plainInt(text, v.Type.ID); ok {
				if v.Type.ID == schema.TypeInt64 {
					v.Int64s = append(v.Int64s, n)
				} else {
					v.Int32s = append(v.Int32s, int32(n))
				}
				v.N++
				return nil
			}
		case schema.TypeFloat32:
			if x, ok := plainFloat(text, 32); ok {
				v.Float32s = append(v.Float32s, float32(x))
				v.N++
				return nil
			}
		case schema.TypeFloat64:
			if x, ok := plainFloat(text, 64); ok {
				v.Float64s = append(v.Float64s, x)
				v.N++
				return nil
			}
		case schema.TypeNumeric:
			if d, ok := plainDecimal(text); ok {
				x, err := pgtype.FitDecimal(d, v.Type)
				if err == nil {
					v.Append(x)
				}
				return err
			}
		case schema.TypeTimestampTZ:
			if at, ok := plainTimestampTZ(text); ok {
				v.Int64s = append(v.Int64s, at)
				v.N++
				return nil
			}
		case schema.TypeDate:
			if day, ok := plainDate(text); ok {
				v.Int32s = append(v.Int32s, day)
				v.N++
				return nil
			}
		case schema.TypeTimestamp:
			if at, ok := plainTimestamp(text); ok {
				v.Int64s = append(v.Int64s, at)
				v.N++
				return nil
			}
		}
	}
	x, err := textio.ParseText(ctx, text, v.Type)
	if err != nil {
		return err
	}
	v.Append(x)
	return nil
}

// plainInt parses digits with an optional minus sign. ok is false for any other form, and for
// values that might overflow.
func plainInt(text []byte, t schema.TypeID) (n int64, ok bool) {
	most := 18
	switch t {
	case schema.TypeInt32:
		most = 9
	case schema.TypeInt16:
		most = 4
	}
	minus := len(text) > 0 && text[0] == '-'
	if minus {
		text = text[1:]
	}
	if len(text) == 0 || len(text) > most {
		return 0, false
	}
	for _, b := range text {
		if b < '0' || b > '9' {
			return 0, false
		}
		n = 10*n + int64(b-'0')
	}
	if minus {
		n = -n
	}
	return n, true
}

// plainDecimal parses up to 18 digits with an optional minus sign and a decimal point between digits.
func plainDecimal(text []byte) (d column.Decimal, ok bool) {
	text, minus := bytes.CutPrefix(text, []byte("-"))
	if len(text) == 0 || len(text) > 18 {
		return d, false
	}
	var n int64
	for i, b := range text {
		switch {
		case b-'0' <= 9:
			n = 10*n + int64(b-'0')
		case b == '.' && d.Scale == 0 && i > 0 && i < len(text)-1:
			d.Scale = uint8(len(text) - 1 - i)
		default:
			return d, false
		}
	}
	if minus {
		n = -n
	}
	d.Coef = column.Int128From(n)
	return d, true
}

// plainFloat parses a number that starts with a digit or a minus sign. ok is false for a zero that
// may be an underflow.
func plainFloat(text []byte, bits int) (x float64, ok bool) {
	if len(text) == 0 || text[0]-'0' > 9 && text[0] != '-' {
		return 0, false
	}
	x, err := strconv.ParseFloat(unsafe.String(&text[0], len(text)), bits)
	return x, err == nil && bytes.IndexByte(text, '_') < 0 && (x != 0 || !bytes.ContainsAny(text, "123456789"))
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

// plainTimestamp parses YYYY-MM-DD HH:MM:SS[.ffffff] as µs since 1970.
func plainTimestamp(text []byte) (int64, bool) {
	if len(text) < 19 || len(text) == 20 || len(text) > 26 || text[10] != ' ' && text[10] != 'T' || text[13] != ':' || text[16] != ':' {
		return 0, false
	}
	day, ok := plainDate(text[:10])
	hour, minute, sec := twoDigits(text, 11), twoDigits(text, 14), twoDigits(text, 17)
	if !ok || hour > 23 || minute > 59 || sec > 59 {
		return 0, false
	}
	micros := 0
	if len(text) > 19 {
		if text[19] != '.' {
			return 0, false
		}
		scale := 100_000
		for _, b := range text[20:] {
			if b < '0' || b > '9' {
				return 0, false
			}
			micros += int(b-'0') * scale
			scale /= 10
		}
	}
	return (int64(day)*86_400+int64(hour*3600+minute*60+sec))*1_000_000 + int64(micros), true
}

// plainTimestampTZ parses a plainTimestamp that ends with Z, ±HH or ±HH:MM, as µs since 1970 UTC.
func plainTimestampTZ(text []byte) (int64, bool) {
	end, minutes := len(text), 0
	if end < 20 {
		return 0, false
	}
	if text[end-1] == 'Z' {
		return plainTimestamp(text[:end-1])
	}
	if text[end-3] == ':' {
		end, minutes = end-3, twoDigits(text, end-2)
	}
	sign, hours := text[end-3], twoDigits(text, end-2)
	if sign != '+' && sign != '-' || hours > 15 || minutes > 59 {
		return 0, false
	}
	offset := int64(60*hours+minutes) * 60_000_000
	if sign == '-' {
		offset = -offset
	}
	at, ok := plainTimestamp(text[:end-3])
	return at - offset, ok
}
