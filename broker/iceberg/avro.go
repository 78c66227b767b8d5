package iceberg

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"
)

// Manifests are Avro container files. This package reads only the schemas that it writes, so it
// needs only a small subset of Avro.

var avroMagic = []byte("Obj\x01")

// errForeign is returned for a file that another program wrote.
var errForeign = errors.New("unexpected Avro schema")

// encoder appends values in Avro's binary form.
type encoder []byte

func (e *encoder) long(v int64) { *e = binary.AppendVarint(*e, v) }

func (e *encoder) bytes(b []byte) {
	e.long(int64(len(b)))
	*e = append(*e, b...)
}

func (e *encoder) text(s string) { e.bytes([]byte(s)) }

// missing and present choose the branch of a union of null and a type.
func (e *encoder) missing() { e.long(0) }
func (e *encoder) present() { e.long(1) }

// entries writes an optional integer-keyed map as an array of pairs.
func entries[V any](e *encoder, m map[int32]V, value func(V)) {
	if m == nil {
		e.missing()
		return
	}
	e.present()
	keys := make([]int32, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	if len(keys) > 0 {
		e.long(int64(len(keys)))
	}
	for _, k := range keys {
		e.long(int64(k))
		value(m[k])
	}
	e.long(0)
}

// avroFile builds an uncompressed container file. meta holds additional header entries.
func avroFile(schema string, meta [][2]string, records []encoder) []byte {
	e := encoder(bytes.Clone(avroMagic))
	meta = append([][2]string{{"avro.schema", schema}, {"avro.codec", "null"}}, meta...)
	e.long(int64(len(meta)))
	for _, m := range meta {
		e.text(m[0])
		e.text(m[1])
	}
	e.long(0)
	body := slices.Concat(records...)
	mark := sha256.Sum256(slices.Concat(e, body))
	e = append(e, mark[:16]...)
	if len(records) > 0 {
		e.long(int64(len(records)))
		e.bytes(body)
		e = append(e, mark[:16]...)
	}
	return e
}

// decoder reads Avro's binary encoding. The first error is sticky, and later reads return zero
// values.
type decoder struct {
	b   []byte
	err error
}

func (d *decoder) long() int64 {
	v, n := binary.Varint(d.b)
	if n <= 0 {
		d.fail()
		return 0
	}
	d.b = d.b[n:]
	return v
}

func (d *decoder) fail() {
	if d.err == nil {
		d.err = errors.New("unexpected end of Avro file")
	}
	d.b = nil
}

func (d *decoder) take(n int64) []byte {
	if n < 0 || n > int64(len(d.b)) {
		d.fail()
		return nil
	}
	b := d.b[:n]
	d.b = d.b[n:]
	return b
}

func (d *decoder) bytes() []byte { return d.take(d.long()) }
func (d *decoder) text() string  { return string(d.bytes()) }
func (d *decoder) present() bool { return d.long() == 1 }

func readEntries[V any](d *decoder, value func() V) map[int32]V {
	if !d.present() {
		return nil
	}
	m := map[int32]V{}
	for n := d.long(); n > 0; n = d.long() {
		for ; n > 0 && d.err == nil; n-- {
			k := int32(d.long())
			m[k] = value()
		}
	}
	return m
}

// readAvro calls f for each record. It returns errForeign if the file has another schema or is
// compressed.
func readAvro(data []byte, schema string, f func(d *decoder)) error {
	d := &decoder{b: data}
	if !bytes.Equal(d.take(int64(len(avroMagic))), avroMagic) {
		return errForeign
	}
	meta := map[string]string{}
	for n := d.long(); n > 0; n = d.long() {
		for ; n > 0 && d.err == nil; n-- {
			k := d.text()
			meta[k] = d.text()
		}
	}
	if d.err == nil && (meta["avro.schema"] != schema || meta["avro.codec"] != "null") {
		return errForeign
	}
	mark := d.take(16)
	for len(d.b) > 0 && d.err == nil {
		n := d.long()
		block := &decoder{b: d.bytes()}
		for ; n > 0 && block.err == nil; n-- {
			f(block)
		}
		if d.err == nil {
			d.err = block.err
		}
		if !bytes.Equal(d.take(16), mark) {
			d.fail()
		}
	}
	return d.err
}
