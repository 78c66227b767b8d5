package jsontext

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
)

// Explain describes an encoding/json error without mentioning Go types.
func Explain(err error) string {
	var syntax *json.SyntaxError
	var typ *json.UnmarshalTypeError
	switch {
	case errors.As(err, &syntax):
		return fmt.Sprintf("invalid JSON at byte %d: %v", syntax.Offset, syntax)
	case errors.As(err, &typ):
		if typ.Field == "" {
			return fmt.Sprintf("the value must be %s, not %s", kindText(typ.Type), typ.Value)
		}
		return fmt.Sprintf("%s must be %s, not %s", typ.Field, kindText(typ.Type), typ.Value)
	}
	return strings.TrimPrefix(err.Error(), "json: ")
}

// kindText describes the kind of JSON value that a Go type accepts.
func kindText(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Pointer:
		return kindText(t.Elem())
	case reflect.String:
		return "a string"
	case reflect.Bool:
		return "true or false"
	case reflect.Slice, reflect.Array:
		return "an array"
	case reflect.Struct, reflect.Map, reflect.Interface:
		return "an object"
	case reflect.Float32, reflect.Float64:
		return "a number"
	}
	return "an integer"
}

// LocateError adds line and column to a syntax error.
func LocateError(b []byte, err error) error {
	var se *json.SyntaxError
	at := len(b)
	switch {
	case errors.As(err, &se):
		at = max(0, min(int(se.Offset)-1, len(b)))
	case !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, io.EOF):
		return fmt.Errorf("invalid JSON: %w", err)
	}
	line := bytes.Count(b[:at], []byte{'\n'}) + 1
	column := at - bytes.LastIndexByte(b[:at], '\n')
	return fmt.Errorf("invalid JSON at line %d, column %d: %w", line, column, err)
}
