// Package ndjson writes json and jsonb values into newline-delimited JSON, so that ingestion reads the
// same values back. Ingestion reads null as SQL NULL, parses a string that contains an object or an
// array, and ignores whitespace around a value. Some values therefore need an annotation.
package ndjson

import (
	"bytes"
	"encoding/json"
	"errors"

	"github.com/alluviumdb/alluvium/internal/json/jsonb"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
)

// AnnotationPrefix begins a row that ingestion would otherwise misread. The annotation is an object whose keys
// are column names. true makes a column read the row's member of its own name, whatever the column's path
// is. A string is the column's value in PostgreSQL's text format.
const AnnotationPrefix = `{"` + AnnotationKey + `":{`

// AnnotationKey is the name of the member that holds the annotation.
const AnnotationKey = "$alluvium"

// The errors describe values that need an annotation.
var (
	ErrNull       = errors.New("a JSON null would be loaded as SQL NULL")
	ErrEmbedded   = errors.New("a JSON string that contains an object or array would be loaded as that object or array")
	ErrWhitespace = errors.New("the whitespace around a JSON scalar would be lost")
	ErrSurrogate  = errors.New("a JSON string with an unpaired Unicode surrogate could not be loaded")
	ErrNotObject  = errors.New("a document that is not a JSON object could not be loaded as a record")
	ErrAnnotation = errors.New("a document that begins with the member " + AnnotationKey + " would be loaded without it")
)

// AppendValue appends the valid JSON text doc as the value of a field or as an array element. An object
// or array becomes a string if that is the only way to keep its whitespace.
func AppendValue(dst, doc []byte) ([]byte, error) {
	value := bytes.TrimSpace(doc)
	switch {
	case string(value) == "null":
		return dst, ErrNull
	case bytes.Contains(value, []byte(`\u`)) && errors.Is(jsonb.Check(value), jsonb.ErrSurrogate):
		return dst, ErrSurrogate
	case value[0] == '"':
		if inner := bytes.TrimSpace(jsontext.Unquote(value)); isContainer(inner) && json.Valid(inner) {
			return dst, ErrEmbedded
		}
	}
	switch {
	case len(value) == len(doc) && !bytes.ContainsAny(doc, "\r\n"):
		return append(dst, doc...), nil
	case !isContainer(value):
		return dst, ErrWhitespace
	}
	quoted, err := json.Marshal(string(doc))
	return append(dst, quoted...), err
}

// LoadsUnchanged reports whether ingestion stores the valid JSON text doc if a line embeds it as it is.
func LoadsUnchanged(doc []byte) bool {
	out, err := AppendValue(nil, doc)
	return err == nil && bytes.Equal(out, doc)
}

// AppendRecord appends the jsonb value doc as a whole line, without the line break, for a table that
// stores each record in a document column.
func AppendRecord(dst, doc []byte) ([]byte, error) {
	if !bytes.HasPrefix(doc, []byte("{")) {
		return dst, ErrNotObject
	}
	if bytes.HasPrefix(doc, []byte(AnnotationPrefix)) {
		return dst, ErrAnnotation
	}
	return append(dst, doc...), nil
}

func isContainer(value []byte) bool { return len(value) > 0 && (value[0] == '{' || value[0] == '[') }
