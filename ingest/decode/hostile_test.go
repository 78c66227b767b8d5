package decode

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/avroschema"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil/hostile"
)

// hostileSeed is a valid record and the options that decode it.
type hostileSeed struct {
	opt    Options
	record ingest.Record
}

func hostileSeeds(t *testing.T) map[string][]hostileSeed {
	const envelope = `{"op":"u","before":null,"source":{"ts_ms":77},"after":`
	const connect = `{"schema":{"type":"struct","fields":[{"field":"after","type":"struct","fields":[{"field":"id","type":"int32"},
		{"field":"price","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}},
		{"field":"at","type":"int64","name":"io.debezium.time.MicroTimestamp"}]}]},"payload":` + envelope + `{"id":1,"price":"BNI=","at":1700000000}}}`
	plain := func(text string) ingest.Record { return ingest.Record{Value: []byte(text)} }
	return map[string][]hostileSeed{
		"json":     {{Options{}, plain(orderText)}, {Options{Lenient: true}, plain(orderText)}},
		"debezium": {{Options{}, plain(envelope + orderText + "}")}, {Options{}, plain(connect)}},
		"avro":     {{registered, framed(orderAvro, orderValue)}},
		"protobuf": {{registered, framed(orderProto, orderMessage(t, orderText))}},
		"csv":      {{Options{Format: commas}, plain("id,at,price,tags\n1,2023-11-14 22:13:20,12.34,\"a;b\"\n")}},
	}
}

type hostileRecord ingest.Record

func (r hostileRecord) String() string {
	if r.Schema == nil {
		return hostile.Bytes(r.Value).String()
	}
	return fmt.Sprintf("%v with the schema %.2000q", hostile.Bytes(r.Value), r.Schema.Text)
}

// TestHostileRecords runs every decoder on corrupted records and corrupted writer schemas.
func TestHostileRecords(t *testing.T) {
	seeds, texts := hostileSeeds(t), hostile.Texts()
	fields := slices.DeleteFunc(slices.Clone(orderFields), func(f schema.Field) bool { return f.Name == "ms" })
	hostile.Rounds(t, func(round *hostile.Round) {
		for _, kind := range Kinds() {
			if len(seeds[kind]) == 0 {
				t.Errorf("the decoder %q has no entry in hostileSeeds", kind)
			}
			rng := round.Rand(kind)
			for _, seed := range seeds[kind] {
				d := decoderOf(t, kind, seed.opt, fields...)
				for range 500 {
					record, frame := seed.record, 0
					if record.Schema != nil {
						frame = ingest.FrameBytes // keep the registry header, which the source has already parsed
					}
					switch n := rng.IntN(10); {
					case n == 0:
						record.Value = append(record.Value[:frame:frame], hostile.Pick(rng, texts)...)
					case n == 1 && record.Schema != nil:
						damaged := *record.Schema
						damaged.Text, record.Schema = string(hostile.Mutate(rng, []byte(damaged.Text))), &damaged
					default:
						record.Value = append(record.Value[:frame:frame], hostile.Mutate(rng, record.Value[frame:])...)
					}
					round.Check(kind, hostileRecord(record), 64<<20, func(context.Context) error {
						decodeRecords(d, record)
						return nil
					})
				}
				if out := decodeRecords(d, seed.record); out.Rows.N != 1 {
					t.Errorf("%s: a valid record is not decoded: %v", kind, out.Rejected)
				}
			}
		}
	})
}

func TestOnlyAvroRecordsAreRecursive(t *testing.T) {
	for text, valid := range map[string]bool{
		`{"type":"array","name":"a","items":"a"}`:                                     false,
		`{"type":"map","name":"a","values":["null","a"]}`:                             false,
		`{"type":"array","name":"a","items":"int"}`:                                   true,
		`{"type":"record","name":"a","fields":[{"name":"next","type":["null","a"]}]}`: true,
	} {
		if _, err := avroschema.Parse(text); (err == nil) != valid {
			t.Errorf("%s: error %v, want valid = %t", text, err, valid)
		}
	}
}
