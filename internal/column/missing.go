package column

import (
	"encoding/base64"
	"fmt"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// EncodeMissing returns v in the form of schema.Field.Missing: base64 of AppendValue, or "" for
// NULL. Unlike a value's text, this form needs neither a parser nor session settings to read.
func EncodeMissing(v Value) string {
	if v.Null {
		return ""
	}
	return base64.StdEncoding.EncodeToString(AppendValue(nil, v))
}

// DecodeMissing is the inverse of EncodeMissing for a column of type t. The value has type t, or a
// type that widens to t.
func DecodeMissing(encoded string, t schema.Type) (Value, error) {
	if encoded == "" {
		return NullValue(t), nil
	}
	b, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return Value{}, fmt.Errorf("%w: %w", ErrValueCodec, err)
	}
	v, _, err := DecodeValue(b)
	if err == nil && (v.Null || v.Type != t && !schema.Widens(v.Type, t)) {
		err = fmt.Errorf("%w: not a value of type %s", ErrValueCodec, t)
	}
	return v, err
}
