package decode

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/ingest/avroschema"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// typedValues lists the values that lose their type when a nested Avro or Protobuf value is converted
// to JSON. A timestamp, for example, becomes a number. A column takes such a value in its original
// type, so the result does not depend on where in the record the value is. JSON columns take the JSON.
type typedValues struct {
	values []typedValue // in the order of the JSON text
	avro   []byte       // the Avro input from which the JSON text was made
}

type typedValue struct {
	at int32 // position in the JSON text, which maxTextBytes limits
	// An Avro value has the type avro and starts at the offset x of typedValues.avro. A Protobuf
	// value is a knownTimestamp or a knownDuration of x microseconds.
	known wellKnown
	avro  *avroschema.Type
	x     int64
}

func (tv *typedValues) reset(avro []byte) { tv.values, tv.avro = tv.values[:0], avro }

// losesTypeInJSON reports whether a column could convert the JSON form of an Avro value differently
// from the value itself.
func losesTypeInJSON(t *avroschema.Type) bool {
	switch t.Kind {
	case avroschema.Bytes, avroschema.Fixed, avroschema.Float:
		return true
	case avroschema.Int, avroschema.Long, avroschema.String:
		return t.Logical != "" || t.ConnectName != ""
	}
	return t.ConnectName == connectVariableDecimal
}

// fromOriginal appends to t the value whose JSON form starts at position i. If done is false, the
// caller must convert the JSON form instead.
func (d *jsonDecoder) fromOriginal(i int, t *target) (reason string, done bool) {
	tv := &d.originals
	k, found := slices.BinarySearchFunc(tv.values, i, func(v typedValue, i int) int { return cmp.Compare(int(v.at), i) })
	if !found || t.op == opJSON {
		return "", false
	}
	f := &d.typed
	f.t, f.e, f.ticks = t, t, t.owner.filler.ticks
	switch v := tv.values[k]; {
	case v.avro != nil:
		var in AvroReader
		in.Reset(tv.avro[v.x:])
		reason, err := in.Fill(v.avro, f, 0)
		if err != nil {
			return err.Error(), true
		}
		return reason, true
	case v.known == knownTimestamp:
		return f.Instant(v.x), true
	case t.typ.ID == schema.TypeInterval:
		return f.Text(fmt.Appendf(nil, "%d seconds %d microseconds", v.x/1e6, v.x%1e6)), true
	}
	return "", false
}
