package transform

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"unicode"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// keyParser turns the key of a stream record into a record value that has the table's primary key. Producers
// choose the format of keys independently of that of values, so the parser recognizes it in each key:
//
//   - a JSON object, or a record of a schema registry, with the fields of the primary key;
//   - a single value in JSON, in plain text or in a schema registry's format;
//   - either of these in Kafka Connect's envelope of a schema and a payload.
type keyParser struct {
	// path leads to the field of the primary key. It is nil if the key has several columns.
	path []string
	// toJSON converts the formats of a schema registry to JSON.
	toJSON ingest.Decoder
	out    ingest.Decoded
}

func newKeyParser(s *schema.Schema, key []int, format schema.RecordFormat) (p *keyParser, err error) {
	p = &keyParser{}
	if len(key) == 1 {
		if p.path, err = decode.PathKeys(&s.Fields[key[0]]); err != nil {
			return nil, err
		}
	}
	whole := &schema.Schema{Name: "key", Fields: []schema.Field{{Name: "key", Path: "$", Type: schema.JSON, NotNull: true}}}
	p.toJSON, err = decode.New("json", whole, decode.Options{Format: format})
	return p, err
}

// asValue returns a copy of r whose value holds its key, or the reason why it cannot. The reason never
// quotes the key, which may be personal data.
func (p *keyParser) asValue(r *ingest.Record) (_ ingest.Record, reason string) {
	record, text := *r, r.Key
	record.Value, record.Schema = r.Key, r.KeySchema
	switch {
	case r.Key == nil:
		return record, "the record has no key"
	case len(p.path) == 1 && schema.IsRecordPart(p.path[0]): // the pipeline reads the column from the record itself
		record.Value, record.Schema = []byte("{}"), nil
		return record, ""
	case r.KeySchema != nil:
		if p.toJSON.Decode([]ingest.Record{record}, &p.out); p.out.Rows.N != 1 {
			return record, "the record's key does not match schema " + r.KeySchema.Name()
		}
		text = p.out.Rows.Cols[0].Bytes(0)
	}
	object, isJSON := membersOf(text), r.KeySchema != nil || json.Valid(text) && text[0] == '"'
	if payload := object["payload"]; len(object) == 2 && payload != nil && object["schema"] != nil {
		text, object, isJSON = payload, membersOf(payload), true
	}
	switch {
	case len(object) == 1 && object["id"] != nil && slices.Equal(p.path, []string{"_id"}):
		text = decode.MongoID(object["id"])
	case object != nil:
		return record, ""
	case p.path == nil:
		return record, "the primary key has several columns, but the record's key is not an object"
	case isJSON:
	case !utf8.Valid(text) || bytes.ContainsFunc(text, unicode.IsControl) || bytes.HasPrefix(text, []byte("Struct{")):
		return record, "the record's key must be JSON, plain text, or in a format of the table's schema registry"
	default:
		text = decode.AppendQuoted(nil, text)
	}
	for _, name := range slices.Backward(p.path) {
		text = fmt.Appendf(nil, "{%s:%s}", decode.AppendQuoted(nil, []byte(name)), text)
	}
	record.Value, record.Schema = text, nil
	return record, ""
}

// membersOf returns the members of a JSON object, or nil if text is not one.
func membersOf(text []byte) (members map[string]json.RawMessage) {
	if json.Unmarshal(text, &members) != nil {
		return nil
	}
	return members
}
