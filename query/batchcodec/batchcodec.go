// Package batchcodec encodes a batch as an Arrow IPC stream with one record batch. It is the format
// of rows and partial aggregates on the wire and in spill files.
//
// The logical type is stored in the field's metadata under "alluvium.type" (id, precision, scale,
// list, length). Vector kinds map to Arrow types as follows:
//
//	bool              Bool
//	int32, int64      Int32, Int64
//	float32, float64  Float32, Float64
//	bytes             Binary
//	decimal           FixedSizeBinary(17): coefficient (16 bytes, little-endian), scale
//	interval          FixedSizeBinary(16): months, days (int32), microseconds (int64)
//	list              List of the element's Arrow type
//
// A column that contains numerics of more than 38 digits is followed by an auxiliary Binary column,
// whose first value is the buffer with their digits (column.Vector.Data).
package batchcodec

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"
	"github.com/apache/arrow/go/v17/arrow/ipc"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// ErrMalformed is returned, possibly wrapped, by Decode for invalid input.
var ErrMalformed = errors.New("malformed batch")

// ErrTooLarge is returned (wrapped) by Encode for a column of more than 2 GiB.
var ErrTooLarge = errors.New("batch is too large to encode")

const typeKey = "alluvium.type"

// digitsType is the type tag of an auxiliary column that holds the digits of the preceding column's
// numerics with more than 38 digits.
const digitsType = "digits"

// Widths of the kinds that Arrow has no type for.
const (
	decimalBytes  = 17
	intervalBytes = 16
)

// Encode returns b as an Arrow IPC stream. It does not retain b.
func Encode(b *column.Batch) ([]byte, error) {
	fields := make([]arrow.Field, 0, len(b.Cols))
	cols := make([]arrow.Array, 0, len(b.Cols))
	for i, v := range b.Cols {
		t, err := arrowType(v.Type)
		if err != nil {
			return nil, err
		}
		meta := arrow.NewMetadata([]string{typeKey}, []string{typeText(v.Type)})
		fields = append(fields, arrow.Field{Name: strconv.Itoa(i), Type: t, Nullable: true, Metadata: meta})
		v = v.Flatten()
		data, err := encodeVector(v, t)
		if err != nil {
			return nil, err
		}
		cols = append(cols, array.MakeFromData(data))
		if d := digitsOf(v); len(d) > math.MaxInt32 {
			return nil, fmt.Errorf("%w: a decimal column of %d bytes exceeds the limit of 2 GiB", ErrTooLarge, len(d))
		} else if len(d) > 0 && b.N > 0 {
			meta := arrow.NewMetadata([]string{typeKey}, []string{digitsType})
			fields = append(fields, arrow.Field{Name: strconv.Itoa(i), Type: arrow.BinaryTypes.Binary, Metadata: meta})
			cols = append(cols, array.MakeFromData(encodeDigits(d, b.N)))
		}
	}
	s := arrow.NewSchema(fields, nil)
	var out bytes.Buffer
	out.Grow(encodedBytes(cols))
	w := ipc.NewWriter(&out, ipc.WithSchema(s))
	if err := w.Write(array.NewRecord(s, cols, int64(b.N))); err != nil {
		return nil, fmt.Errorf("could not encode batch: %w", err)
	}
	if err := w.Close(); err != nil {
		return nil, fmt.Errorf("could not encode batch: %w", err)
	}
	return out.Bytes(), nil
}

// encodedBytes estimates the encoded size, for preallocation.
func encodedBytes(cols []arrow.Array) int {
	n := 1 << 10
	for _, c := range cols {
		n += 1 << 8
		for _, b := range c.Data().Buffers() {
			if b != nil {
				n += b.Len() + 64
			}
		}
	}
	return n
}

// digitsOf returns the digit buffer of numerics with more than 38 digits, looking inside lists.
func digitsOf(v *column.Vector) []byte {
	if v.Kind() == schema.KindList {
		return digitsOf(v.Elems)
	}
	if !v.Wide() {
		return nil
	}
	return v.Data
}

// arrowType returns the Arrow type that holds values of t.
func arrowType(t schema.Type) (arrow.DataType, error) {
	switch t.Kind() {
	case schema.KindBool:
		return arrow.FixedWidthTypes.Boolean, nil
	case schema.KindInt32:
		return arrow.PrimitiveTypes.Int32, nil
	case schema.KindInt64:
		return arrow.PrimitiveTypes.Int64, nil
	case schema.KindFloat32:
		return arrow.PrimitiveTypes.Float32, nil
	case schema.KindFloat64:
		return arrow.PrimitiveTypes.Float64, nil
	case schema.KindBytes:
		return arrow.BinaryTypes.Binary, nil
	case schema.KindDecimal:
		return &arrow.FixedSizeBinaryType{ByteWidth: decimalBytes}, nil
	case schema.KindInterval:
		return &arrow.FixedSizeBinaryType{ByteWidth: intervalBytes}, nil
	case schema.KindList:
		elem, err := arrowType(t.Elem())
		if err != nil {
			return nil, err
		}
		return arrow.ListOf(elem), nil
	}
	return nil, fmt.Errorf("could not encode batch: no encoding for type %s", t)
}

// maxExtraDimensions is the maximum number of array dimensions beyond the first.
const maxExtraDimensions = 5

// typeText encodes a logical type as a string for the metadata of an Arrow field.
func typeText(t schema.Type) string {
	list := 0
	if t.List {
		list = 1 + int(t.More)
	}
	return fmt.Sprintf("%d,%d,%d,%d,%d", t.ID, t.Precision, t.Scale, list, t.Length)
}

// parseType is the inverse of typeText.
func parseType(s string) (schema.Type, error) {
	parts := strings.Split(s, ",")
	if len(parts) != 5 {
		return schema.Type{}, fmt.Errorf("%w: invalid type %q", ErrMalformed, s)
	}
	var n [5]int64
	for i, p := range parts {
		x, err := strconv.ParseInt(p, 10, 32)
		if err != nil || x < 0 || i < 4 && x > math.MaxUint8 {
			return schema.Type{}, fmt.Errorf("%w: invalid type %q", ErrMalformed, s)
		}
		n[i] = x
	}
	t := schema.Type{ID: schema.TypeID(n[0]), Precision: uint8(n[1]), Scale: uint8(n[2]), List: n[3] != 0, Length: int32(n[4])}
	if t.List {
		t.More = uint8(n[3] - 1)
	}
	if t.More > maxExtraDimensions || t.Kind() == schema.KindInvalid || t.Kind() == schema.KindList && t.Elem().Kind() == schema.KindInvalid {
		return schema.Type{}, fmt.Errorf("%w: invalid type %q", ErrMalformed, s)
	}
	return t, nil
}
