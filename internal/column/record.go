package column

import "encoding/binary"

// RecordField is a field of a composite (record) value.
type RecordField struct {
	Name  string
	Value Value
}

// A record is encoded as a sequence of fields: uvarint name length, name, AppendValue encoding. It
// is self-describing because the record type has no field list.

// AppendRecord appends one field to an encoded record.
func AppendRecord(dst []byte, name string, v Value) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(name)))
	dst = append(dst, name...)
	return AppendValue(dst, v)
}

// Record decodes the fields of a composite value that was encoded with AppendRecord.
func Record(src []byte) ([]RecordField, error) {
	var out []RecordField
	for len(src) > 0 {
		size, n := binary.Uvarint(src)
		if n <= 0 || size > uint64(len(src)-n) {
			return nil, ErrValueCodec
		}
		name := string(src[n : n+int(size)])
		src = src[n+int(size):]
		v, n, err := DecodeValue(src)
		if err != nil {
			return nil, err
		}
		out = append(out, RecordField{name, v})
		src = src[n:]
	}
	return out, nil
}
