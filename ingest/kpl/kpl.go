// Package kpl encodes and decodes the aggregated record format of the Kinesis Producer Library
// (KPL), which packs several user records into one Kinesis record.
//
// An aggregate consists of four magic bytes, the following Protobuf message, and the message's MD5:
//
//	1 repeated string   partition keys
//	2 repeated string   explicit hash keys
//	3 repeated message  user records:
//	    1 uint64  partition key index
//	    2 uint64  explicit hash key index (optional)
//	    3 bytes   data
//	    4         tags (ignored)
package kpl

import (
	"bytes"
	"crypto/md5"
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
)

const magic = "\xf3\x89\x9a\xc2"

// Protobuf field numbers of the aggregate and of a user record.
const (
	fieldKey, fieldHashKey, fieldRecord         = 1, 2, 3
	fieldKeyIndex, fieldHashKeyIndex, fieldData = 1, 2, 3
)

// Record is a user record. HashKey is a decimal number, or nil if the MD5 of Key selects the shard.
type Record struct{ Key, HashKey, Data []byte }

// Is reports whether data starts with the magic bytes of an aggregate.
func Is(data []byte) bool { return bytes.HasPrefix(data, []byte(magic)) }

// Unpack appends an aggregate's user records to dst. The records alias data. On error it returns
// dst unchanged.
func Unpack(dst []Record, data []byte) ([]Record, error) {
	if !Is(data) || len(data) < len(magic)+md5.Size {
		return dst, errors.New("record is too short")
	}
	message, sum := data[len(magic):len(data)-md5.Size], data[len(data)-md5.Size:]
	if md5.Sum(message) != [md5.Size]byte(sum) {
		return dst, errors.New("checksum mismatch")
	}
	// Use two passes, because the key tables may follow the records.
	var t tables
	if err := eachField(message, t.take); err != nil {
		return dst, err
	}
	out := dst
	err := eachField(message, func(f field) error {
		if !f.is(fieldRecord, protowire.BytesType) {
			return nil
		}
		r, err := t.record(f.bytes)
		out = append(out, r)
		return err
	})
	if err != nil {
		return dst, err
	}
	return out, nil
}

// tables holds an aggregate's partition keys and explicit hash keys, which its user records refer
// to by index.
type tables struct{ keys, hashKeys [][]byte }

func (t *tables) take(f field) error {
	switch {
	case f.is(fieldKey, protowire.BytesType):
		t.keys = append(t.keys, f.bytes)
	case f.is(fieldHashKey, protowire.BytesType):
		t.hashKeys = append(t.hashKeys, f.bytes)
	}
	return nil
}

func (t *tables) record(message []byte) (Record, error) {
	var r Record
	err := eachField(message, func(f field) (err error) {
		switch {
		case f.is(fieldKeyIndex, protowire.VarintType):
			r.Key, err = entry(t.keys, f.number)
		case f.is(fieldHashKeyIndex, protowire.VarintType):
			r.HashKey, err = entry(t.hashKeys, f.number)
		case f.is(fieldData, protowire.BytesType):
			r.Data = f.bytes
		}
		return err
	})
	if err == nil && (r.Key == nil || r.Data == nil) {
		err = errors.New("a KPL subrecord is missing its partition key or its data")
	}
	return r, err
}

func entry(table [][]byte, i uint64) ([]byte, error) {
	if i >= uint64(len(table)) {
		return nil, fmt.Errorf("a subrecord's key index %d is out of range for %d keys", i, len(table))
	}
	return table[i], nil
}

// field is a decoded Protobuf field. Depending on the wire type typ, its value is in either the
// number or the bytes member.
type field struct {
	id     protowire.Number
	typ    protowire.Type
	number uint64
	bytes  []byte
}

func (f field) is(id protowire.Number, typ protowire.Type) bool { return f.id == id && f.typ == typ }

var errMalformed = errors.New("not a valid Protobuf message")

func eachField(message []byte, visit func(field) error) error {
	for len(message) > 0 {
		var f field
		var n int
		if f.id, f.typ, n = protowire.ConsumeTag(message); n < 0 {
			return errMalformed
		}
		switch message = message[n:]; f.typ {
		case protowire.VarintType:
			f.number, n = protowire.ConsumeVarint(message)
		case protowire.BytesType:
			f.bytes, n = protowire.ConsumeBytes(message)
		default:
			n = protowire.ConsumeFieldValue(f.id, f.typ, message)
		}
		if n < 0 {
			return errMalformed
		}
		if err := visit(f); err != nil {
			return err
		}
		message = message[n:]
	}
	return nil
}

// Pack returns an aggregate of records.
func Pack(records []Record) []byte {
	out := []byte(magic)
	var one []byte
	indexes := map[protowire.Number]map[string]uint64{fieldKey: {}, fieldHashKey: {}}
	refer := func(table, by protowire.Number, key []byte) {
		i, known := indexes[table][string(key)]
		if !known {
			i = uint64(len(indexes[table]))
			indexes[table][string(key)] = i
			out = appendBytes(out, table, key)
		}
		one = protowire.AppendVarint(protowire.AppendTag(one, by, protowire.VarintType), i)
	}
	var packed []byte // the key tables precede the records
	for _, r := range records {
		one = one[:0]
		refer(fieldKey, fieldKeyIndex, r.Key)
		if r.HashKey != nil {
			refer(fieldHashKey, fieldHashKeyIndex, r.HashKey)
		}
		one = appendBytes(one, fieldData, r.Data)
		packed = appendBytes(packed, fieldRecord, one)
	}
	out = append(out, packed...)
	sum := md5.Sum(out[len(magic):])
	return append(out, sum[:]...)
}

func appendBytes(b []byte, id protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, id, protowire.BytesType), value)
}
