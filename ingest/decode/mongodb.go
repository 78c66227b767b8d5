package decode

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/alluviumdb/alluvium/ingest/decode/jsonscan"
)

// Debezium's MongoDB connector sends each document as a string in Extended JSON, which wraps the values of
// BSON types in objects such as {"$oid": "…"}. See https://www.mongodb.com/docs/manual/reference/mongodb-extended-json/.

// mongoDocument reads a document in Extended JSON as the row of a change event.
func (dbz *debezium) mongoDocument(text []byte) (reason string) {
	d := dbz.d
	if text = bytes.TrimSpace(text); !isObject(text) || d.Skip(text, 0, 0) != len(text) {
		return "the document in the change event is not a valid JSON object"
	}
	return dbz.value(appendPlainJSON(nil, text), nil, &d.root)
}

// MongoID returns the _id of a document as plain JSON. id is the member "id" of a record key from Debezium's
// MongoDB connector, in valid JSON: a string of Extended JSON, or the plain value if events are flattened.
func MongoID(id []byte) []byte {
	s := &jsonscan.Scanner{MaxDepth: DefaultMaxDepth}
	if text := bytes.TrimSpace(stringOf(id)); len(text) > 0 && s.Skip(text, 0, 0) == len(text) {
		return appendPlainJSON(nil, text)
	}
	return id
}

// stringOf returns the contents of a valid JSON value if it is a string, and otherwise nil.
func stringOf(value []byte) []byte {
	if len(value) == 0 || value[0] != '"' {
		return nil
	}
	return jsonscan.Unescape(nil, value[1:len(value)-1])
}

// appendPlainJSON appends a valid value in Extended JSON without its type wrappers.
func appendPlainJSON(dst, value []byte) []byte {
	// A wrapper has at most two levels. Looking no deeper keeps the time linear.
	s := &jsonscan.Scanner{MaxDepth: 2}
	copied := 0
	for i := 0; i < len(value); i++ {
		switch value[i] {
		case '"':
			i = s.Skip(value, i, 0) - 1
		case '{':
			if end := s.Skip(value, i, 0); end >= 0 {
				if plain := unwrapBSON(s, value[i:end]); plain != nil {
					dst = append(append(dst, value[copied:i]...), plain...)
					copied, i = end, end-1
				}
			}
		}
	}
	return append(dst, value[copied:]...)
}

// unwrapBSON returns the plain form of a type wrapper: a number, an object ID as a string, a date in ISO 8601, a
// UUID in its usual form, or other binary data in hexadecimal. It returns nil for any other object.
func unwrapBSON(s *jsonscan.Scanner, value []byte) (plain []byte) {
	s.Members(value, 0, func(key, member []byte) bool {
		switch string(key) {
		case "$oid":
			plain = member
		case "$numberInt", "$numberLong", "$numberDouble", "$numberDecimal":
			if plain = stringOf(member); !json.Valid(plain) {
				plain = member // NaN or an infinity
			}
		case "$date":
			plain = appendPlainJSON(nil, member)
			if millis, ok := parseInt(plain); ok {
				plain = time.UnixMilli(millis).UTC().AppendFormat(nil, `"2006-01-02T15:04:05.999Z"`)
			}
		case "$binary":
			plain = unwrapBinary(value, member)
		}
		return false // the first key identifies a wrapper
	})
	return plain
}

// unwrapBinary converts {"$binary": {"base64": data, "subType": type}} or its older form
// {"$binary": data, "$type": type}. member is the value of $binary.
func unwrapBinary(value, member []byte) []byte {
	var b struct {
		Base64  []byte
		SubType string
		OldData []byte `json:"$binary"`
		OldType string `json:"$type"`
	}
	if isObject(member) {
		value = member
	}
	if json.Unmarshal(value, &b) != nil {
		return nil
	}
	data := append(b.Base64, b.OldData...)
	if id, err := uuid.FromBytes(data); err == nil && cmp.Or(b.SubType, b.OldType) == "04" {
		return fmt.Appendf(nil, `"%s"`, id)
	}
	return fmt.Appendf(nil, `"%x"`, data)
}
