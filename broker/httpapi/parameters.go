package httpapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// parameters converts the request's JSON parameters to the statement's parameter types. Errors
// refer to a parameter by its name, or by its number if names is nil.
func parameters(ctx *fn.Context, p *stmt.Prepared, given []json.RawMessage, names []string) ([]column.Value, error) {
	if len(given) != len(p.ParamTypes) {
		return nil, sqlerr.New(sqlerr.UndefinedParameter, "the statement requires %d parameters, but the request supplies %d", len(p.ParamTypes), len(given))
	}
	label := func(i int) string {
		if names != nil {
			return strconv.Quote(names[i])
		}
		return "$" + strconv.Itoa(i+1)
	}
	out := make([]column.Value, len(given))
	for i, raw := range given {
		// The check comes first, because canceled requests are not throttled, and hundreds can arrive at once.
		if err := ctx.Canceled(); err != nil {
			return nil, err
		}
		t := p.ParamTypes[i]
		text := bytes.TrimSpace(raw)
		switch {
		case !utf8.Valid(text): // decoding would silently replace the invalid bytes
			return nil, &optionError{fmt.Sprintf("parameter %s is not valid UTF-8", label(i))}
		case string(text) == "null":
			out[i] = column.NullValue(t)
			continue
		case len(text) > 0 && text[0] == '"':
			var s string
			if err := json.Unmarshal(text, &s); err != nil {
				return nil, &optionError{fmt.Sprintf("invalid value for parameter %s: %v", label(i), err)}
			}
			text = []byte(s)
		case len(text) > 0 && text[0] == '[' && t.List:
			list, err := appendListText(nil, text, schema.MaxDimensions)
			if err != nil {
				return nil, &optionError{fmt.Sprintf("invalid value for parameter %s: %v", label(i), err)}
			}
			text = list
		}
		v, err := textio.ParseText(ctx, text, t)
		if err = cmp.Or(pgtype.CheckText(text), err, ctx.Memory.Reserve(int64(fn.ValueBytes(v)))); err != nil {
			return nil, sqlerr.New(sqlerr.Code(err), "invalid value for parameter %s: %w", label(i), err)
		}
		out[i] = v
	}
	return out, nil
}

// appendListText converts a valid JSON array to a PostgreSQL array literal, for example [1,null] to {"1",NULL}.
// It fails if the array has more than the given number of dimensions.
func appendListText(dst, raw []byte, dimensions int) (_ []byte, err error) {
	if dimensions == 0 {
		return nil, fmt.Errorf("an array can have at most %d dimensions", schema.MaxDimensions)
	}
	dst = append(dst, '{')
	start := len(dst)
	jsontext.EachItem(raw, func(item []byte) bool {
		if len(dst) > start {
			dst = append(dst, ',')
		}
		switch item[0] {
		case 'n':
			dst = append(dst, "NULL"...)
		case '[':
			dst, err = appendListText(dst, item, dimensions-1)
		default:
			dst, err = appendListElement(dst, item)
		}
		return err == nil
	})
	return append(dst, '}'), err
}

func appendListElement(dst, item []byte) ([]byte, error) {
	text, err := scalarText(item)
	if err != nil {
		return nil, errors.New("array elements must be strings, numbers, Booleans or null")
	}
	dst = append(dst, '"')
	for _, c := range []byte(text) {
		if c == '"' || c == '\\' {
			dst = append(dst, '\\')
		}
		dst = append(dst, c)
	}
	return append(dst, '"'), nil
}

// readParameters parses the URL parameter "parameters" of a GET request, which is a JSON array.
func readParameters(text string) (out []json.RawMessage, err error) {
	if text == "" {
		return nil, nil
	}
	if err := json.Unmarshal([]byte(text), &out); err != nil {
		return nil, errors.New(`"parameters" must be a JSON array: ` + strconv.Quote(text))
	}
	return out, nil
}
