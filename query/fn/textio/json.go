package textio

import (
	"bytes"
	"encoding/json"
	"errors"
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsonb"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// InvalidJSONError returns the error 22P02 for the type named t.
func InvalidJSONError(t string) *sqlerr.Error {
	return sqlerr.New(sqlerr.InvalidText, "invalid input syntax for type %s", t)
}

// syntaxError returns the error for a text that the JSON parser has rejected as input of the type named t.
func syntaxError(t string, text []byte) error {
	if jsontext.TooDeep(text) {
		return fn.JSONDepthError()
	}
	return InvalidJSONError(t).WithDetail("The text is not valid JSON: %.60q.", text)
}

// parseJSON validates JSON and returns an unchanged copy.
func parseJSON(s []byte) ([]byte, error) {
	if !json.Valid(s) {
		return nil, syntaxError("json", s)
	}
	return bytes.Clone(s), nil
}

// ParseJSONB validates JSON and returns its canonical jsonb form. It is for text that derives from
// existing JSON values, and therefore does not apply CheckJSONB.
func ParseJSONB(s []byte) ([]byte, error) {
	doc, err := jsonb.Canonical(s)
	return trimmed(doc), JSONBError(s, err)
}

// parseJSONBInput is the input function of jsonb.
func parseJSONBInput(ctx *fn.Context, s []byte) ([]byte, error) {
	if ctx != nil && ctx.UncheckedJSONB {
		return ParseJSONB(s)
	}
	parser := jsonb.Parser{Memory: ctx.Account()}
	doc, end := parser.AppendPrefix(make([]byte, 0, len(s)+len(s)/8), s, math.MaxInt)
	if end >= 0 && jsontext.SkipSpace(s, end) == len(s) {
		return trimmed(doc), nil
	}
	// A document that the fast path cannot handle is decoded into a tree.
	tree := int64(fn.ParsedBytes(s))
	if err := ctx.Account().Reserve(tree); err != nil {
		return nil, err
	}
	defer ctx.Account().Release(tree)
	doc, err := new(jsonb.Parser).Append(doc[:0], s)
	return trimmed(doc), JSONBError(s, err)
}

// trimmed copies doc if most of its buffer is unused, as when a repeated key has replaced a large
// member. A value is charged only for its length.
func trimmed(doc []byte) []byte {
	if cap(doc) > 2*len(doc)+64 {
		return bytes.Clone(doc)
	}
	return doc
}

// CheckJSONB applies jsonb.Check to a vector of jsonb or jsonb[]. It fails with 22P05 for \u0000 and
// with 22003 for a number beyond the range of numeric.
func CheckJSONB(v *column.Vector) error {
	for i := range v.N {
		var err error
		switch {
		case v.IsNull(i):
		case v.Type.List:
			err = CheckJSONB(v.Value(i).List)
		default:
			doc := v.Value(i).B
			err = JSONBError(doc, jsonb.Check(doc))
		}
		if err != nil || v.Const {
			return err
		}
	}
	return nil
}

// JSONBError attaches a SQLSTATE to the error, which may be nil, that package jsonb has returned for doc.
func JSONBError(doc []byte, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, jsonb.ErrNUL):
		return sqlerr.New("22P05", "unsupported Unicode escape sequence").WithDetail(`\u0000 cannot be converted to text.`)
	case errors.Is(err, jsonb.ErrSurrogate):
		return InvalidJSONError("json").WithDetail("Unicode low surrogate must follow a high surrogate.")
	case errors.Is(err, jsonb.ErrNumberRange):
		return sqlerr.New(sqlerr.NumericOutOfRange, "value overflows numeric format")
	case errors.Is(err, jsonb.ErrGrowth):
		return sqlerr.New("54000", "%w", err)
	case errors.Is(err, jsonb.ErrExponent):
		return sqlerr.New("54000", "jsonb value is too large: %w", err)
	}
	return syntaxError("jsonb", doc)
}

// JSONKind names the kind of a JSON text, as json_typeof does.
func JSONKind(b []byte) string {
	b = bytes.TrimSpace(b)
	if len(b) == 0 {
		return "null"
	}
	switch b[0] {
	case '{':
		return "object"
	case '[':
		return "array"
	case '"':
		return "string"
	case 't', 'f':
		return "boolean"
	case 'n':
		return "null"
	}
	return "number"
}
