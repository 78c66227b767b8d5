// Package fragcodec implements the versioned wire format of plan.Fragment. The encoding is
// canonical, so servers also use parts of it as cache keys. Decoding validates its input and
// resolves functions by name.
package fragcodec

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// FragmentVersion is the version of the wire format, and the first byte of a fragment. A server
// rejects any other version. A new expression, operator or aggregate does not need a new version:
// it gets a new tag, name or ID, which a server rejects if it does not know it. A change to the
// format of the response needs a new version, because an older broker could misread the response.
const FragmentVersion = 4

// ErrFragment reports a malformed fragment or an unsupported version.
var ErrFragment = errors.New("malformed query fragment")

// Encode serializes a fragment: the version, the dialect, the length-prefixed leaf, and
// then the other fields. Maps are sorted by key, so equal fragments yield equal bytes.
func Encode(f *plan.Fragment) ([]byte, error) {
	var leaf encoder
	if f.Stage == nil {
		if leaf.leaf(f.Leaf); leaf.err != nil {
			return nil, leaf.err
		}
	}
	enc := encoder{dst: make([]byte, 0, len(leaf.dst)+64+24*len(f.Segments))}
	enc.byte(FragmentVersion)
	enc.byte(byte(f.Dialect))
	enc.uvarint(uint64(len(leaf.dst)))
	enc.dst = append(enc.dst, leaf.dst...)
	enc.strings(f.Segments)
	enc.strings(f.Consuming)
	enc.marks(f.ReadWatermarks)
	enc.varint(f.NowMicros)
	enc.string(f.Zone)
	enc.string(f.User)
	enc.settings(f.Settings)
	enc.bool(f.Trace)
	enc.varint(f.MemoryLimit)
	enc.varint(f.TimeoutMicros)
	enc.marks(f.Snapshot)
	enc.bool(f.Pushdown != nil)
	if f.Pushdown != nil {
		enc.pushdown(f.Pushdown)
	}
	enc.exchange(f)
	enc.inputs(f)
	return enc.dst, enc.err
}

// Decode reads what Encode wrote.
func Decode(src []byte) (*plan.Fragment, error) {
	d := decoder{src: src}
	if version := d.byte(); version != FragmentVersion {
		return nil, fmt.Errorf("%w: got version %d, but this release supports version %d", ErrFragment, version, FragmentVersion)
	}
	d.dialect = fn.Dialect(d.byte())
	if d.dialect > fn.Pinot {
		d.fail("unknown dialect %d", d.dialect)
	}
	f := &plan.Fragment{Dialect: d.dialect}
	if raw := d.take(d.length(1)); len(raw) > 0 {
		leaf := decoder{src: raw, dialect: d.dialect}
		f.Leaf = leaf.leaf()
		d.finishPart(&leaf)
	}
	f.Segments = d.strings()
	f.Consuming = d.strings()
	f.ReadWatermarks = d.marks()
	f.NowMicros = d.varint()
	f.Zone, f.User = d.string(), d.string()
	f.Settings = d.settings()
	f.Trace = d.bool()
	f.MemoryLimit, f.TimeoutMicros = d.varint(), d.varint()
	f.Snapshot = d.marks()
	if d.bool() && d.err == nil {
		if f.Leaf == nil {
			d.fail("top-N pushdown requires a table scan")
			return nil, d.err
		}
		f.Pushdown = d.pushdown(f.Leaf)
	}
	d.exchange(f)
	if d.err == nil {
		d.inputs(f)
	}
	if len(d.src) != 0 {
		d.fail("%d trailing bytes", len(d.src))
	}
	if d.err != nil {
		return nil, d.err
	}
	return f, nil
}

// finishPart checks that a nested decoder consumed its input, and adopts its error.
func (d *decoder) finishPart(part *decoder) {
	if part.err == nil && len(part.src) != 0 {
		part.fail("%d trailing bytes after the leaf", len(part.src))
	}
	if part.err != nil && d.err == nil {
		d.err = part.err
	}
}

func (enc *encoder) settings(m map[string]string) {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	enc.uvarint(uint64(len(keys)))
	for _, k := range keys {
		enc.string(k)
		enc.string(m[k])
	}
}

func (d *decoder) settings() map[string]string {
	n := d.length(2)
	if n == 0 {
		return nil
	}
	m := make(map[string]string, n)
	prev := ""
	for i := range n {
		k := d.string()
		if i > 0 && k <= prev {
			d.fail("settings are not sorted by name")
		}
		prev = k
		m[k] = d.string()
	}
	return m
}

func (enc *encoder) marks(list []plan.SnapshotMark) {
	enc.uvarint(uint64(len(list)))
	for _, m := range list {
		enc.uvarint(uint64(m.Partition))
		enc.uvarint(m.Seq)
	}
}

func (d *decoder) marks() (out []plan.SnapshotMark) {
	for range d.length(2) {
		out = append(out, plan.SnapshotMark{Partition: d.uint32(), Seq: d.uvarint()})
	}
	return out
}

func (enc *encoder) strings(list []string) {
	enc.uvarint(uint64(len(list)))
	for _, s := range list {
		enc.string(s)
	}
}

func (d *decoder) strings() []string {
	n := d.length(1)
	if n == 0 {
		return nil
	}
	out := make([]string, 0, n)
	for range n {
		out = append(out, d.string())
	}
	return out
}

func (enc *encoder) byte(b byte)      { enc.dst = append(enc.dst, b) }
func (enc *encoder) uvarint(x uint64) { enc.dst = binary.AppendUvarint(enc.dst, x) }
func (enc *encoder) varint(x int64)   { enc.dst = binary.AppendVarint(enc.dst, x) }
func (enc *encoder) string(s string)  { enc.uvarint(uint64(len(s))); enc.dst = append(enc.dst, s...) }
func (enc *encoder) bool(b bool) {
	if b {
		enc.byte(1)
	} else {
		enc.byte(0)
	}
}
