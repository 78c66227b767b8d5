package textio

import (
	"bytes"
	"encoding/json"
	"strconv"

	"github.com/theory/sqljson/path"

	"github.com/alluviumdb/alluvium/internal/json/jsonb"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// InvalidJSONError returns the error 22P02 for the type named t.
func InvalidJSONError(t string) *sqlerr.Error {
	return sqlerr.New(sqlerr.InvalidText, "invalid input syntax for type %s", t)
}

// parseJSON validates JSON and returns an unchanged copy.
func parseJSON(s []byte) ([]byte, error) {
	if !json.Valid(s) {
		return nil, InvalidJSONError("json").WithDetail("The text is not valid JSON: %.60q.", s)
	}
	return bytes.Clone(s), nil
}

// ParseJSONB validates JSON and returns its canonical jsonb form.
func ParseJSONB(s []byte) ([]byte, error) {
	doc, err := jsonb.Canonical(s)
	if err != nil {
		return nil, InvalidJSONError("jsonb").WithDetail("The text is not valid JSON: %.60q.", s)
	}
	return doc, nil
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

// parseJSONPath checks a path and writes it in its canonical form.
func parseJSONPath(s string) ([]byte, error) {
	p, err := CompileJSONPath(s)
	if err != nil {
		return nil, err
	}
	return []byte(p.String()), nil
}

// MaxJSONPathBytes bounds the text of a jsonpath. The library prints and evaluates a path
// recursively and has no depth limit of its own; a path is never deeper than it is long.
const MaxJSONPathBytes = 32 << 10

// CompileJSONPath parses a jsonpath. It fails with 54001 if the path is too long and with 42601
// if the path is malformed.
func CompileJSONPath(s string) (_ *path.Path, err error) {
	defer RecoverNumberRange(&err)
	if len(s) > MaxJSONPathBytes {
		return nil, sqlerr.New(sqlerr.StatementTooComplex, "jsonpath expression is too long").
			WithDetail("A jsonpath expression can have at most %d bytes.", MaxJSONPathBytes)
	}
	p, err := path.Parse(s)
	if err != nil {
		return nil, sqlerr.New(sqlerr.SyntaxError, "invalid input syntax for type jsonpath: %q", s).WithDetail("%v", err)
	}
	return p, nil
}

// ErrPathNumberRange returns the error for a number that the jsonpath library cannot represent.
func ErrPathNumberRange() error {
	return sqlerr.Unsupported("a number in a jsonpath that exceeds the range of bigint or double precision")
}

// RecoverNumberRange turns the library's panic for a number beyond int64 or float64 into an error.
// It must be deferred.
func RecoverNumberRange(err *error) {
	switch p := recover().(type) {
	case nil:
	case *strconv.NumError:
		*err = ErrPathNumberRange()
	default:
		panic(p)
	}
}
