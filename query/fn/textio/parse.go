package textio

import (
	"bytes"
	"encoding/hex"
	"errors"
	"math"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// ParseText parses the PostgreSQL text format of type t. The result does not alias s. Invalid input
// fails with a SQLSTATE such as 22P02, 22003, 22007 or 22008, and a reg type can also fail its
// catalog lookup. ctx may be nil if neither a time zone nor a session is needed.
func ParseText(ctx *fn.Context, s []byte, t schema.Type) (column.Value, error) {
	if t.Kind() == schema.KindList {
		return ParseList(ctx, string(s), t)
	}
	switch t.ID {
	case schema.TypeBool:
		return parseBool(s)
	case schema.TypeInt16, schema.TypeInt32, schema.TypeInt64:
		x, err := parseInt(s, t)
		return column.IntValue(t, x), err
	case schema.TypeFloat32, schema.TypeFloat64:
		f, err := parseFloat(string(s), t)
		return column.FloatValue(t, f), err
	case schema.TypeNumeric:
		return ParseNumeric(string(s), t)
	case schema.TypeDate, schema.TypeTime, schema.TypeTimestamp, schema.TypeTimestampTZ:
		return parseDateTime(ctx, string(s), t)
	case schema.TypeInterval:
		iv, err := parseInterval(string(s), ctx.TextStyles().Interval)
		return column.Value{Type: t, Iv: iv}, err
	case schema.TypeNested:
		return parseNested(ctx, s, t)
	case schema.TypeJSONB:
		b, err := parseJSONBInput(ctx, s)
		return column.BytesValue(t, b), err
	case schema.TypeJSONPath:
		b, err := parseJSONPath(ctx, string(s))
		return column.BytesValue(t, b), err
	case schema.TypeTimeTZ:
		b, err := parseTimeTZ(ctx, string(s))
		return column.BytesValue(t, b), err
	case schema.TypeMoney, schema.TypeXID, schema.TypeCID, schema.TypeXID8, schema.TypePGLSN, schema.TypeTID:
		x, err := parseNumber(string(s), t)
		return column.IntValue(t, x), err
	}
	if t.IsOID() {
		oid, err := parseReg(ctx, string(s), t)
		return column.IntValue(t, int64(oid)), err
	}
	if padding := int64(t.Length); padding > fn.SmallBytes && (t.ID == schema.TypeChar || t.ID == schema.TypeBit) && ctx != nil {
		// The caller charges the value if it keeps it, but hundreds of statements must not pad at once.
		if err := ctx.Memory.Reserve(padding); err != nil {
			return column.Value{}, err
		}
		defer ctx.Memory.Release(padding)
	}
	b, err := parseBytes(s, t)
	return column.BytesValue(t, b), err
}

// ParseField is like ParseText, but rejects text that does not have the length of type t, as PostgreSQL
// does for the fields of a row. ParseText would truncate it, like an explicit cast.
func ParseField(ctx *fn.Context, s []byte, t schema.Type) (column.Value, error) {
	if t.Length > 0 {
		whole, err := ParseText(ctx, s, pgtype.Unmodified(t))
		if err == nil {
			err = CheckLength(whole, t)
		}
		if err != nil {
			return column.Value{}, err
		}
	}
	return ParseText(ctx, s, t)
}

// CheckLength applies pgtype.CheckLength to v, or to each of its elements.
func CheckLength(v column.Value, t schema.Type) error {
	switch {
	case v.Null:
	case v.List != nil:
		for i := range v.List.N {
			if err := CheckLength(v.List.Value(i), t.Elem()); err != nil {
				return err
			}
		}
	case t.IsBits() || t.ID == schema.TypeVarchar || t.ID == schema.TypeChar: // other types use Length differently
		if err := pgtype.CheckLength(v.B, t); err != nil {
			return err
		}
	}
	return nil
}

// parseBytes parses the types that are stored as bytes.
func parseBytes(s []byte, t schema.Type) ([]byte, error) {
	switch t.ID {
	case schema.TypeBytea:
		return parseBytea(s)
	case schema.TypeUUID:
		return parseUUID(string(s))
	case schema.TypeJSON:
		return parseJSON(s)
	case schema.TypeInet, schema.TypeCIDR:
		return parseInet(string(s), t)
	case schema.TypeMacaddr, schema.TypeMacaddr8:
		return parseMAC(string(s), t)
	case schema.TypeBit, schema.TypeVarbit:
		return parseBits(s, t)
	case schema.TypeRecord:
		return nil, sqlerr.Unsupported("input of anonymous composite types")
	}
	return pgtype.FitText(bytes.Clone(s), t)
}

// invalidInputError returns the error 22P02 for invalid input of type t.
func invalidInputError(t schema.Type, s string) error {
	return sqlerr.New(sqlerr.InvalidText, "invalid input syntax for type %s: %q", pgtype.Unmodified(t), s)
}

// parseNumber parses money and the system types that are stored as integers.
func parseNumber(s string, t schema.Type) (int64, error) {
	switch t.ID {
	case schema.TypeMoney:
		return parseMoney(s)
	case schema.TypeTID:
		return parseTID(s, t)
	case schema.TypePGLSN:
		high, low, ok := strings.Cut(strings.TrimSpace(s), "/")
		h, err := strconv.ParseUint(high, 16, 32)
		l, err2 := strconv.ParseUint(low, 16, 32)
		if !ok || err != nil || err2 != nil {
			return 0, invalidInputError(t, s)
		}
		return int64(h<<32 | l), nil
	}
	bits := 8 * int(t.Size())
	x, err := strconv.ParseUint(strings.TrimSpace(s), 10, bits)
	if errors.Is(err, strconv.ErrRange) {
		return 0, sqlerr.New(sqlerr.NumericOutOfRange, "value %q is out of range for type %s", s, t)
	}
	if err != nil {
		return 0, invalidInputError(t, s)
	}
	return int64(x), nil
}

func parseBool(s []byte) (column.Value, error) {
	low := strings.ToLower(string(bytes.TrimSpace(s)))
	isPrefix := func(word string, least int) bool {
		return len(low) >= least && strings.HasPrefix(word, low)
	}
	switch {
	case isPrefix("true", 1), isPrefix("yes", 1), low == "on", low == "1":
		return column.BoolValue(true), nil
	case isPrefix("false", 1), isPrefix("no", 1), isPrefix("off", 2), low == "0":
		return column.BoolValue(false), nil
	}
	return column.Value{}, invalidInputError(schema.Bool, string(s))
}

func intBits(t schema.Type) int {
	switch t.ID {
	case schema.TypeInt16:
		return 16
	case schema.TypeInt32:
		return 32
	}
	return 64
}

func parseInt(s []byte, t schema.Type) (int64, error) {
	text := string(bytes.TrimSpace(s))
	digits := strings.TrimPrefix(text, "+")
	if digits != text && strings.HasPrefix(digits, "-") {
		return 0, invalidInputError(t, string(s))
	}
	x, err := strconv.ParseInt(digits, 10, intBits(t))
	switch {
	case err == nil:
		return x, nil
	case errors.Is(err, strconv.ErrRange):
		return 0, sqlerr.New(sqlerr.NumericOutOfRange, "value %q is out of range for type %s", string(s), pgtype.Unmodified(t))
	}
	return 0, invalidInputError(t, string(s))
}

func parseFloat(s string, t schema.Type) (float64, error) {
	text := strings.TrimSpace(s)
	switch strings.ToLower(strings.TrimLeft(text, "+-")) {
	case "nan":
		return math.NaN(), nil
	case "inf", "infinity":
		if text[0] == '-' {
			return math.Inf(-1), nil
		}
		return math.Inf(1), nil
	}
	bits := 64
	if t.ID == schema.TypeFloat32 {
		bits = 32
	}
	if text == "" || strings.ContainsAny(text, "_xXpP") {
		return 0, invalidInputError(t, s)
	}
	f, err := strconv.ParseFloat(text, bits)
	switch {
	case errors.Is(err, strconv.ErrRange), err == nil && f == 0 && hasNonZeroDigit(text):
		return 0, sqlerr.New(sqlerr.NumericOutOfRange, "%q is out of range for type %s", text, pgtype.Unmodified(t))
	case err != nil:
		return 0, invalidInputError(t, s)
	}
	return f, nil
}

// hasNonZeroDigit reports whether the mantissa of a float literal is nonzero. If such a literal
// parses as 0, it has underflowed.
func hasNonZeroDigit(s string) bool {
	mant, _, _ := strings.Cut(strings.ToLower(s), "e")
	return strings.ContainsAny(mant, "123456789")
}

// ParseNumeric parses a number and rounds it to the precision and scale of t.
func ParseNumeric(s string, t schema.Type) (column.Value, error) {
	d, err := column.ParseDecimal(s)
	if err == nil {
		return pgtype.FitDecimal(d, t)
	}
	n, err := column.ParseNumeric(s)
	switch {
	case errors.Is(err, column.ErrNumericOverflow):
		return column.Value{}, pgtype.ErrNumericRange
	case err != nil:
		return column.Value{}, invalidInputError(t, s)
	}
	return pgtype.FitNumeric(n, t)
}

func parseBytea(s []byte) ([]byte, error) {
	if rest, ok := bytes.CutPrefix(s, []byte(`\x`)); ok {
		out := make([]byte, 0, hex.DecodedLen(len(rest)))
		for pairs := range bytes.FieldsSeq(rest) { // as in PostgreSQL, no space may split a pair of digits
			var err error
			if out, err = hex.AppendDecode(out, pairs); err != nil {
				return nil, sqlerr.New(sqlerr.InvalidParameter, "invalid hexadecimal data")
			}
		}
		return out, nil
	}
	return ParseEscapedBytea(s)
}

// ParseEscapedBytea parses the escape format of bytea, with \\ and \ooo.
func ParseEscapedBytea(s []byte) ([]byte, error) {
	out := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		if s[i] != '\\' {
			out = append(out, s[i])
			continue
		}
		if i+1 < len(s) && s[i+1] == '\\' {
			out = append(out, '\\')
			i++
			continue
		}
		if i+3 >= len(s) {
			return nil, invalidInputError(schema.Bytea, string(s))
		}
		x, err := strconv.ParseUint(string(s[i+1:i+4]), 8, 8)
		if err != nil {
			return nil, invalidInputError(schema.Bytea, string(s))
		}
		out = append(out, byte(x))
		i += 3
	}
	return out, nil
}

func parseUUID(s string) ([]byte, error) {
	text := s
	if strings.HasPrefix(text, "{") && strings.HasSuffix(text, "}") {
		text = text[1 : len(text)-1]
	}
	out := make([]byte, 0, 16)
	for i := 0; i < len(text); {
		if text[i] == '-' && len(out) > 0 && len(out)%2 == 0 && i+1 < len(text) {
			i++
			continue
		}
		if i+2 > len(text) {
			return nil, invalidInputError(schema.UUID, s)
		}
		b, err := strconv.ParseUint(text[i:i+2], 16, 8)
		if err != nil || len(out) == 16 {
			return nil, invalidInputError(schema.UUID, s)
		}
		out = append(out, byte(b))
		i += 2
	}
	if len(out) != 16 {
		return nil, invalidInputError(schema.UUID, s)
	}
	return out, nil
}

// parseReg parses an OID, or resolves an object name in the catalog.
func parseReg(ctx *fn.Context, s string, t schema.Type) (uint32, error) {
	text := strings.TrimSpace(s)
	if n, err := strconv.ParseUint(text, 10, 32); err == nil {
		return uint32(n), nil
	}
	if t.ID == schema.TypeOID {
		return parseNegativeOID(text, s)
	}
	if text == "-" {
		return 0, nil
	}
	return LookupReg(ctx, text, t.ID)
}

// parseNegativeOID wraps a negative number around, as PostgreSQL's oid input does.
func parseNegativeOID(text, s string) (uint32, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	switch {
	case errors.Is(err, strconv.ErrRange), err == nil && (n < math.MinInt32 || n > math.MaxUint32):
		return 0, sqlerr.New(sqlerr.NumericOutOfRange, "value %q is out of range for type oid", s)
	case err != nil:
		return 0, invalidInputError(schema.OID, s)
	}
	return uint32(n), nil
}

// LookupReg resolves an object name to its OID. id is the OID alias type, such as regclass. Without
// a session, LookupReg only finds built-in types.
func LookupReg(ctx *fn.Context, name string, id schema.TypeID) (uint32, error) {
	const maxNameBytes = 32 << 10 // enough for a function with the types of all its arguments
	if len(name) > maxNameBytes {
		return 0, sqlerr.New("54000", "the name of an object cannot be longer than %d bytes", maxNameBytes)
	}
	if id == schema.TypeRegtype {
		if oid, ok := pgtype.NamedType(name); ok {
			return oid, nil
		}
	}
	if ctx == nil || ctx.Session == nil {
		if id == schema.TypeRegtype {
			return 0, sqlerr.New(sqlerr.UndefinedObject, "type %q does not exist", name)
		}
		return 0, sqlerr.Unsupported("looking up " + strconv.Quote(name) + " in the catalog in this context")
	}
	var oid uint32
	var ok bool
	code, what := sqlerr.UndefinedTable, "relation"
	switch id {
	case schema.TypeRegclass:
		oid, ok = ctx.Session.LookupRegclass(name)
	case schema.TypeRegtype:
		oid, ok = ctx.Session.LookupRegtype(name)
		code, what = sqlerr.UndefinedObject, "type"
	case schema.TypeRegrole:
		oid, ok = LookupRole(ctx, name)
		code, what = sqlerr.UndefinedObject, "role"
	case schema.TypeRegoper, schema.TypeRegoperator, schema.TypeRegcollation, schema.TypeRegconfig, schema.TypeRegdictionary:
		return 0, sqlerr.Unsupported("looking up " + strconv.Quote(name) + " as " + schema.Type{ID: id}.String())
	case schema.TypeRegproc, schema.TypeRegprocedure:
		oid, ok = ctx.Session.LookupRegproc(name)
		code, what = sqlerr.UndefinedFunction, "function"
	case schema.TypeRegnamespace:
		oid, ok = ctx.Session.LookupRegnamespace(name)
		code, what = sqlerr.InvalidSchemaName, "schema"
	}
	if !ok {
		return 0, sqlerr.New(code, "%s %q does not exist", what, name)
	}
	return oid, nil
}

// LookupRole returns the OID of a role, whose name may be quoted.
func LookupRole(ctx *fn.Context, name string) (uint32, bool) {
	if ctx.Session == nil {
		return 0, false
	}
	return ctx.Session.LookupRole(strings.Trim(name, `"`))
}

// parseBits parses a bit string in binary (0101 or b0101) or hexadecimal (x1f) notation.
func parseBits(s []byte, t schema.Type) ([]byte, error) {
	text := bytes.TrimSpace(s)
	if len(text) > 0 && (text[0] == 'x' || text[0] == 'X') {
		out := make([]byte, 0, 4*len(text))
		for _, c := range text[1:] {
			n, err := strconv.ParseUint(string(c), 16, 8)
			if err != nil {
				return nil, sqlerr.New(sqlerr.InvalidText, "%q is not a valid hexadecimal digit", string(c))
			}
			for k := 3; k >= 0; k-- {
				out = append(out, '0'+byte(n>>k&1))
			}
		}
		return pgtype.FitBits(out, t), nil
	}
	if len(text) > 0 && (text[0] == 'b' || text[0] == 'B') {
		text = text[1:]
	}
	for _, c := range text {
		if c != '0' && c != '1' {
			return nil, sqlerr.New(sqlerr.InvalidText, "%q is not a valid binary digit", string(c))
		}
	}
	return pgtype.FitBits(bytes.Clone(text), t), nil
}

// parseTID parses (block,offset).
func parseTID(s string, t schema.Type) (int64, error) {
	// As in PostgreSQL, whatever surrounds the parentheses is ignored. DuckDB sends quotes there.
	_, inner, open := strings.Cut(s, "(")
	inner, _, closed := strings.Cut(inner, ")")
	block, offset, two := strings.Cut(inner, ",")
	b, err := strconv.ParseUint(strings.TrimSpace(block), 10, 32)
	o, err2 := strconv.ParseUint(strings.TrimSpace(offset), 10, 16)
	if !open || !closed || !two || err != nil || err2 != nil {
		return 0, invalidInputError(t, s)
	}
	return int64(b<<16 | o), nil
}
