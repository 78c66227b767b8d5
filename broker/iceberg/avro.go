package iceberg

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/avro"
)

// Manifests are uncompressed Avro container files. The header and blocks are encoded as the records
// that the Avro specification defines for them. Encoding them directly, without the Avro library's
// ocf package, lets readAvro recognize another program's file without parsing its schema.
var (
	// The Avro specification defines the header's metadata as a map. An array of pairs has the same
	// binary encoding and, unlike a Go map, keeps the entries in order.
	headerCodec = lazyCodec(`{"type":"record","name":"header","fields":[
	{"name":"Meta","type":{"type":"array","items":{"type":"record","name":"pair","fields":[
		{"name":"key","type":"string"},{"name":"value","type":"string"}]}}},
	{"name":"Sync","type":{"type":"fixed","name":"sync","size":16}}]}`)
	blockCodec = lazyCodec(`{"type":"record","name":"block","fields":[
	{"name":"Count","type":"long"},{"name":"Data","type":"bytes"},
	{"name":"Sync","type":{"type":"fixed","name":"sync","size":16}}]}`)
)

func lazyCodec(schema string) func() *avro.Schema {
	return sync.OnceValue(func() *avro.Schema { return avro.MustParse(schema) })
}

const avroMagic = "Obj\x01"

// errForeign is returned for a file that another program wrote.
var errForeign = errors.New("unexpected Avro schema")

type pair[K, V any] struct {
	Key   K `avro:"key"`
	Value V `avro:"value"`
}

type headerEntry = pair[string, string]

type avroHeader struct {
	Meta []headerEntry
	Sync [16]byte
}

type avroBlock struct {
	Count int64
	Data  []byte
	Sync  [16]byte
}

// avroFile builds an Avro container file whose header declares schema. The records are encoded with
// codec, which must have the same binary encoding as schema. meta holds additional header entries.
func avroFile[T any](schema string, codec *avro.Schema, meta []headerEntry, records []T) (data []byte, err error) {
	block := avroBlock{Count: int64(len(records))}
	for i := range records {
		if block.Data, err = codec.AppendEncode(block.Data, &records[i]); err != nil {
			return nil, err
		}
	}
	header := avroHeader{Meta: append([]headerEntry{{"avro.schema", schema}, {"avro.codec", "null"}}, meta...)}
	if data, err = headerCodec().AppendEncode([]byte(avroMagic), &header); err != nil {
		return nil, err
	}
	// An Avro header ends with a sync marker, which is usually random. Derive it from a hash of the
	// content instead, so that the file is deterministic.
	data = data[:len(data)-len(header.Sync)]
	sum := sha256.Sum256(slices.Concat(data, block.Data))
	copy(block.Sync[:], sum[:])
	if data = append(data, block.Sync[:]...); len(records) == 0 {
		return data, nil
	}
	return blockCodec().AppendEncode(data, &block)
}

// readAvro calls f for each record. It returns errForeign if the file has another schema or is
// compressed. The schema in the file is never parsed.
func readAvro[T any](data []byte, schema string, codec *avro.Schema, f func(*T)) error {
	data, ok := bytes.CutPrefix(data, []byte(avroMagic))
	if !ok {
		return errForeign
	}
	var header avroHeader
	data, err := headerCodec().Decode(data, &header)
	if err == nil && (!slices.Contains(header.Meta, headerEntry{"avro.schema", schema}) || !slices.Contains(header.Meta, headerEntry{"avro.codec", "null"})) {
		return errForeign
	}
	for len(data) > 0 && err == nil {
		var block avroBlock
		if data, err = blockCodec().Decode(data, &block, avro.AliasInput()); err == nil && block.Sync != header.Sync {
			err = errors.New("sync marker mismatch")
		}
		for ; block.Count > 0 && err == nil; block.Count-- {
			var record T
			if block.Data, err = codec.Decode(block.Data, &record); err == nil {
				f(&record)
			}
		}
	}
	if err != nil {
		return fmt.Errorf("invalid Avro file: %w", err)
	}
	return nil
}
