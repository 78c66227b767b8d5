package api

import (
	"strings"

	"google.golang.org/grpc/encoding"
	grpcproto "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// proseFields names the string fields that hold text for people. An error can quote any bytes, but protobuf
// encodes only valid UTF-8, so the failure would never be reported. Other strings, such as names, must not change.
var proseFields = map[protoreflect.Name]bool{
	"error": true, "message": true, "hint": true, "reason": true, "end_reason": true, "note": true, "warnings": true, "health": true,
}

// Marshal is like proto.Marshal, but replaces invalid UTF-8 in proseFields. It does not modify m. gRPC calls do the same.
func Marshal(m proto.Message) ([]byte, error) {
	raw, err := proto.Marshal(m)
	if err != nil {
		return proto.Marshal(withValidProse(m))
	}
	return raw, nil
}

// proseCodec makes gRPC's protobuf codec encode like Marshal.
type proseCodec struct{ encoding.CodecV2 }

// Only an init function may replace a codec.
func init() { encoding.RegisterCodecV2(proseCodec{encoding.GetCodecV2(grpcproto.Name)}) }

// Marshal implements encoding.CodecV2.
func (c proseCodec) Marshal(v any) (mem.BufferSlice, error) {
	data, err := c.CodecV2.Marshal(v)
	if m, ok := v.(proto.Message); ok && err != nil {
		return c.CodecV2.Marshal(withValidProse(m))
	}
	return data, err
}

func withValidProse(m proto.Message) proto.Message {
	m = proto.Clone(m)
	repairProse(m.ProtoReflect())
	return m
}

func repairProse(m protoreflect.Message) {
	for field, value := range m.Range {
		repair := func(v protoreflect.Value) protoreflect.Value {
			switch x := v.Interface().(type) {
			case protoreflect.Message:
				repairProse(x)
			case string:
				if proseFields[field.Name()] {
					return protoreflect.ValueOfString(strings.ToValidUTF8(x, "\uFFFD"))
				}
			}
			return v
		}
		switch {
		case field.IsList():
			for i := range value.List().Len() {
				value.List().Set(i, repair(value.List().Get(i)))
			}
		case field.IsMap():
			for key, v := range value.Map().Range {
				value.Map().Set(key, repair(v))
			}
		default:
			m.Set(field, repair(value))
		}
	}
}
