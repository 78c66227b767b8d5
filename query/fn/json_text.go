package fn

import (
	"bytes"
	"encoding/json"

	"github.com/alluviumdb/alluvium/internal/jsonb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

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

// parseJSONB validates JSON and returns its canonical jsonb form.
func parseJSONB(s []byte) ([]byte, error) {
	doc, err := jsonb.Canonical(s)
	if err != nil {
		return nil, InvalidJSONError("jsonb").WithDetail("The text is not valid JSON: %.60q.", s)
	}
	return doc, nil
}

// castJSONScalar converts a jsonb number or boolean.
func castJSONScalar(c *castArgs) error {
	return c.each(func(i int) error {
		b := c.v.Bytes(i)
		isBool := string(b) == "true" || string(b) == "false"
		isNumber := len(b) > 0 && (b[0] == '-' || b[0] >= '0' && b[0] <= '9')
		if isBool != (c.to.ID == schema.TypeBool) || !isBool && !isNumber {
			return sqlerr.New(sqlerr.InvalidParameter, "cannot cast jsonb %s to type %s", jsonKind(b), Unmodified(c.to))
		}
		v, err := ParseText(c.ctx, b, schema.Numeric)
		if isBool {
			v, err = ParseText(c.ctx, b, schema.Bool)
		}
		if err == nil {
			v, err = CastValue(c.ctx, v, c.to)
		}
		if err != nil {
			return err
		}
		c.out.Append(v)
		return nil
	})
}

// jsonKind names the kind of a JSON text, as json_typeof does.
func jsonKind(b []byte) string {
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
