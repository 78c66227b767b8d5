package decode

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/ingest/decode/jsonscan"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsonb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// fromText appends a string. raw is its JSON form, which only a JSON column needs.
func (t *target) fromText(s, raw []byte) string {
	if t.scope.canceled(len(s)) {
		return reasonCanceled
	}
	switch t.op {
	case opText:
		return t.putText(s)
	case opRowOperation:
		return t.rowOperationFromText(s, raw)
	case opInstant, opDate:
		return t.timeFromText(s)
	case opJSON:
		return t.putJSONString(s, raw)
	case opBytes:
		if t.pinot {
			return t.fromHex(s)
		}
	}
	return t.parse(s)
}

// maxParsedDigits is far more than a column can store. Parsing a number such as 9e131000 takes milliseconds.
const maxParsedDigits = 400

// parse appends a value in PostgreSQL's text format. There is no session, so the time zone is UTC,
// and input that depends on the clock, such as "now", is invalid.
func (t *target) parse(s []byte) string {
	if t.sampled && t.op == opFloat64 && isLongInteger(s) {
		return fmt.Sprintf("double precision would round %s", clip(s, maxValueBytes))
	}
	if textio.AppendPlain(nil, t.vec, s) {
		return ""
	}
	if array, ok := t.typ.Array(); ok {
		return t.parseNested(s, array.Base())
	}
	if (t.op == opNumeric || t.typ.ID == schema.TypeMoney) && column.WholeDigitsOf(string(s)) > maxParsedDigits {
		return t.outOfRange(s)
	}
	unpadded := t.typ
	if t.typ.IsBits() {
		unpadded.Length = 0
	}
	v, err := textio.ParseText(nil, s, unpadded)
	switch {
	case err != nil:
		return clip(err.Error(), maxReasonBytes)
	case t.typ.IsBits():
		if err := pgtype.CheckLength(v.B, t.typ); err != nil {
			return err.Error()
		}
	case t.op == opNumeric:
		if v = pgtype.RoundWide(v); v.D.IsWide() {
			return t.outOfRange(s)
		}
	}
	t.vec.Append(v)
	return ""
}

// isLongInteger reports whether s is an integer beyond 2^53, up to which float64 is exact.
func isLongInteger(s []byte) bool {
	const minDigits = 16
	if len(s) < minDigits || bytes.ContainsAny(s, ".eE") {
		return false
	}
	n, err := strconv.ParseInt(string(bytes.TrimSpace(s)), 10, 64)
	return errors.Is(err, strconv.ErrRange) || n > 1<<53 || n < -1<<53
}

// parseNested appends the literal of a multidimensional array, whose elements can be far larger than their text.
func (t *target) parseNested(s []byte, elem schema.Type) string {
	if (elem.ID == schema.TypeNumeric || elem.ID == schema.TypeMoney) && hasLargeExponent(s) {
		return t.outOfRange(s)
	}
	ctx := fn.Background(t.scope.context(), fn.Postgres)
	defer ctx.Memory.Close()
	v, err := textio.ParseText(ctx, s, t.typ)
	if err != nil {
		return clip(err.Error(), maxReasonBytes)
	}
	if !t.growth.add(max(len(v.B)-len(s), 0)) {
		return reasonGrowth
	}
	t.vec.Append(v)
	return ""
}

// hasLargeExponent reports whether an exponent in an array literal exceeds maxParsedDigits.
func hasLargeExponent(array []byte) bool {
	exponent, inExponent := 0, false
	for _, c := range array {
		switch {
		case c == 'e' || c == 'E':
			inExponent = true
		case c == ',' || c == '}':
			exponent, inExponent = 0, false
		case inExponent && c-'0' <= 9:
			if exponent = 10*exponent + int(c-'0'); exponent > maxParsedDigits {
				return true
			}
		}
	}
	return false
}

// fromHex appends bytes that are written as hexadecimal digits, with or without PostgreSQL's \x.
func (t *target) fromHex(s []byte) string {
	t.text = append(append(t.text[:0], `\x`...), bytes.TrimPrefix(s, []byte(`\x`))...)
	return t.parse(t.text)
}

// fromCell appends a value from a format that has only text, such as CSV. Text for a JSON column is
// therefore a document. With a Pinot schema, invalid JSON becomes a JSON string.
func (t *target) fromCell(s []byte) string {
	if t.op != opJSON {
		return t.fromText(s, s)
	}
	sub := jsonscan.Scanner{MaxDepth: t.maxDepth}
	switch {
	case t.scope.canceled(len(s)):
		return reasonCanceled
	case sub.Valid(s):
		return t.fromJSON(s)
	case t.pinot:
		t.text = AppendQuoted(t.text[:0], s)
		return t.putJSON(t.text)
	case utf8.Valid(s) && json.Valid(s): // INSERT accepts deeper nesting than the scanner, and unpaired surrogates in json
		return t.putJSON(s)
	}
	return textio.InvalidJSONError(t.typ.String()).Error()
}

// elementsFromCell appends the elements of an array that is given as text. That is an array literal
// such as {a,b}, or else a list with a delimiter. If delimiter is 0, only a Pinot schema has one.
func (t *target) elementsFromCell(s []byte, delimiter byte) (reason string) {
	if t.pinot {
		delimiter = cmp.Or(delimiter, ';')
	}
	if delimiter == 0 || bytes.HasPrefix(s, []byte("{")) {
		list, err := textio.ParseList(nil, string(s), schema.Text.AsList())
		if err == nil {
			return t.putElements(list.List)
		} else if delimiter == 0 {
			return clip(err.Error(), maxReasonBytes)
		}
	}
	for len(s) > 0 && reason == "" {
		if !t.addElement() {
			return reasonManyValues
		}
		var element []byte
		element, s, _ = bytes.Cut(s, []byte{delimiter})
		reason = t.fromCell(element)
	}
	return reason
}

func (t *target) putElements(texts *column.Vector) string {
	if !t.growth.addValues(texts.N * t.width) {
		return reasonManyValues
	}
	for i := range texts.N {
		if texts.IsNull(i) {
			t.vec.AppendNull()
		} else if reason := t.fromCell(texts.Bytes(i)); reason != "" {
			return reason
		}
	}
	return ""
}

// putText appends a string. It truncates to the field's maximum length, as Pinot does by default.
// As in PostgreSQL, it rejects NUL characters, and strings too long for VARCHAR(n) or CHAR(n)
// unless the excess is spaces.
func (t *target) putText(s []byte) string {
	if bytes.IndexByte(s, 0) >= 0 {
		return "text contains the character \\u0000"
	}
	if t.maxLength > 0 && len(s) > t.maxLength {
		s = firstRunes(s, t.maxLength)
	}
	if t.length > 0 {
		return t.putSized(s)
	}
	t.vec.AppendBytes(s)
	return ""
}

// putSized implements putText for VARCHAR(n) and CHAR(n) columns.
func (t *target) putSized(s []byte) string {
	count := utf8.RuneCount(s)
	if count > t.length {
		kept := firstRunes(s, t.length)
		if len(bytes.TrimRight(s[len(kept):], " ")) > 0 {
			return fmt.Sprintf("value of %d characters is too long for %s", count, t.typ)
		}
		s, count = kept, t.length
	}
	if t.padded && !t.growth.add(t.length-count) {
		return reasonGrowth
	}
	v := t.vec
	v.Data = append(v.Data, s...)
	for ; t.padded && count < t.length; count++ {
		v.Data = append(v.Data, ' ')
	}
	v.AppendBytes(nil)
	return ""
}

// firstRunes returns the first n characters of s.
func firstRunes(s []byte, n int) []byte {
	i := 0
	for ; n > 0 && i < len(s); n-- {
		_, size := utf8.DecodeRune(s[i:])
		i += size
	}
	return s[:i]
}

// putJSONString appends a string to a JSON column. A string that contains a JSON object or array is
// unwrapped, because events often embed JSON that way.
func (t *target) putJSONString(s, raw []byte) string {
	if inner := t.embeddedJSON(s); inner != nil {
		return t.fromJSON(inner)
	}
	return t.putJSON(raw)
}

// embeddedJSON returns the JSON object or array that the string s contains, or nil.
func (t *target) embeddedJSON(s []byte) []byte {
	inner := bytes.TrimSpace(s)
	if len(inner) > 0 && (inner[0] == '{' || inner[0] == '[') {
		sub := jsonscan.Scanner{MaxDepth: t.maxDepth}
		if end := sub.Skip(inner, 0, 0); end == len(inner) {
			// Keep the surrounding whitespace only if it consists of the characters that JSON
			// allows.
			if (t.verbatim || t.typ.ID == schema.TypeNested) && len(bytes.Trim(s, " \t\r\n")) == len(inner) {
				inner = s
			}
			return inner
		}
	}
	return nil
}

// putJSON appends a JSON value: verbatim to a json column, and in canonical form to a jsonb column.
func (t *target) putJSON(raw []byte) string {
	if t.typ.ID == schema.TypeJSON {
		t.vec.Data = append(t.vec.Data, raw...)
		t.vec.AppendBytes(nil)
		return ""
	}
	parser := t.parser
	if parser == nil {
		parser = new(t.scope.newParser(len(raw)))
		parser.Unchecked = t.unchecked
		defer parser.Memory.Close()
	}
	data, err := parser.Append(t.vec.Data, raw)
	if err != nil {
		return err.Error()
	}
	if t.parser == nil && parser.Expanded() && !t.growth.add(max(len(data)-len(t.vec.Data)-len(raw), 0)) {
		return reasonGrowth
	}
	t.vec.Data = data
	t.vec.AppendBytes(nil)
	return ""
}

const (
	// minChargedJSONBytes is the size from which an input pays for sorting the keys of its objects, which can take ten times as much.
	minChargedJSONBytes = 64 << 10
	// maxSlowJSONBytes is a size for which every server can afford the parser's slow path. A record that never gets
	// its memory would block its partition, and replicas must agree on the records that they reject.
	maxSlowJSONBytes = 256 << 10
)

// newParser returns a parser for n bytes of input. The caller must close the parser's Memory.
func (s *scope) newParser(n int) jsonb.Parser {
	p := jsonb.Parser{MaxSlowBytes: maxSlowJSONBytes}
	if n >= minChargedJSONBytes {
		p.Memory = resource.OpenScoped(s.context(), 0)
	}
	return p
}

// fromJSON appends a JSON object or array, which the caller has validated, as JSON text.
func (t *target) fromJSON(raw []byte) string {
	if t.typ.ID == schema.TypeJSONB || t.verbatim {
		return t.putJSON(raw)
	}
	if t.typ.ID == schema.TypeNested && raw[0] == '[' {
		return t.fromText(t.appendArrayLiteral(nil, raw, 0), nil)
	}
	if t.op != opText && t.op != opJSON {
		what := "object"
		if raw[0] == '[' {
			what = "array"
		}
		return t.cannotConvert(what, raw)
	}
	v := t.vec
	start := len(v.Data)
	v.Data = jsonscan.Compact(v.Data, raw)
	if t.op == opJSON {
		v.AppendBytes(nil)
		return ""
	}
	text := v.Data[start:]
	v.Data = v.Data[:start]
	// text still sits just past the end of v.Data, so putText copies it onto itself.
	return t.putText(text)
}

var literalEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// appendArrayLiteral appends a valid JSON value as an array literal, such as {{1,2},{3,4}}, or as an
// element of one. depth is the number of enclosing arrays.
func (t *target) appendArrayLiteral(dst, value []byte, depth int) []byte {
	array, _ := t.typ.Array()
	// An element of a JSON array type is a document, which can itself be a string or an array.
	document := (array.ID == schema.TypeJSON || array.ID == schema.TypeJSONB) && depth > int(array.More)
	var tag byte
	if jsonscan.IsTag(value[0]) {
		tag, value = value[0], value[1:]
	}
	switch {
	case value[0] == 'n':
		return append(dst, "NULL"...)
	case value[0] == '[' && !document && depth >= schema.MaxDimensions:
		return append(dst, "{}"...) // already invalid, and each further level would scan the value again
	case value[0] == '[' && !document:
		dst = append(dst, '{')
		first := len(dst)
		(&jsonscan.Scanner{MaxDepth: t.maxDepth, Typed: true}).EachElement(value, func(element []byte) string {
			dst = t.appendArrayLiteral(AppendComma(dst, len(dst) > first), element, depth+1)
			return ""
		})
		return append(dst, '}')
	case value[0] == '"':
		if s := jsonscan.Unescape(nil, value[1:len(value)-1]); !document || tag == tagDocument {
			value = s
		} else if inner := t.embeddedJSON(s); inner != nil {
			value = inner
		}
	case slices.ContainsFunc(value, jsonscan.IsTag):
		value = (&jsonDecoder{Scanner: jsonscan.Scanner{MaxDepth: t.maxDepth, Typed: true}}).untag(value)
	}
	return append(append(append(dst, '"'), literalEscapes.Replace(string(value))...), '"')
}

// fromNumber appends a JSON number. Text columns store it verbatim.
func (t *target) fromNumber(raw []byte) string {
	if t.scope.canceled(len(raw)) {
		return reasonCanceled
	}
	switch t.op {
	case opText:
		return t.putText(raw)
	case opJSON:
		return t.putJSON(raw)
	case opFloat32, opFloat64, opNumeric:
		return t.parse(raw)
	case opDate, opInstant:
		return t.timeFromNumber(raw)
	case opInt, opBool:
		return t.fromWholeNumber(raw)
	}
	return t.cannotConvert("number", raw)
}

// fromWholeNumber appends a number to an integer or boolean column. JSON has a single number type, so
// 12.0 and 1e3 are integers. 12.5 is rejected instead of being rounded.
func (t *target) fromWholeNumber(raw []byte) string {
	d, ok := parseDecimal(raw)
	if !ok {
		return t.outOfRange(raw)
	}
	whole, err := d.Rescale(0)
	switch v := int64(whole.Coef.Lo); {
	case err != nil || whole.Cmp(d) != 0:
	case t.op == opInt && (!whole.Coef.IsInt64() || !t.putInt(v)):
		return t.outOfRange(raw)
	case t.op == opInt:
		return ""
	case whole.Coef.IsInt64() && (v == 0 || v == 1):
		t.putBool(v == 1)
		return ""
	}
	return t.cannotConvert("number", raw)
}

// parseDecimal parses a finite number of up to 38 digits.
func parseDecimal(b []byte) (column.Decimal, bool) {
	if d, ok := textio.PlainDecimal(b); ok {
		return d, true
	}
	d, err := column.ParseDecimal(string(b))
	return d, err == nil && !d.IsSpecial()
}

// fromBool appends a boolean, given as the JSON literal true or false.
func (t *target) fromBool(word string) string {
	switch t.op {
	case opBool:
		t.putBool(word == "true")
	case opText:
		return t.putText([]byte(word))
	case opJSON:
		t.vec.AppendString(word)
	case opInt, opFloat32, opFloat64, opNumeric:
		if word == "true" {
			return t.parse([]byte("1"))
		}
		return t.parse([]byte("0"))
	default:
		return t.cannotConvert("boolean", []byte(word))
	}
	return ""
}
