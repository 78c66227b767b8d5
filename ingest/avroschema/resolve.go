package avroschema

import (
	"encoding/binary"
	"errors"
	"slices"
)

// ApplyAliases maps Avro fields to columns through their aliases. names holds the field names of
// record t and is updated in place: a name that matches no column is replaced with the field's
// first alias that matches an unused column. column looks up a column by name and returns nil if
// there is none.
func ApplyAliases[C any](t *Type, names []string, column func(name string) *C) {
	used := map[*C]bool{nil: true}
	for _, name := range names {
		used[column(name)] = true
	}
	for i, f := range t.Fields {
		for _, alias := range f.aliases {
			if c := column(alias); !used[c] && column(names[i]) == nil {
				names[i], used[c] = alias, true
			}
		}
	}
}

// Resolve modifies writer according to a schema from ParseReader, as in "Schema Resolution" of the
// Avro specification: fields are renamed by the reader's aliases, and the reader's missing fields
// are appended if they have defaults. Unlike in the specification, no field is dropped or converted,
// because the table's columns decide that.
//
// Records must pass through the returned Defaulter to match the modified type.
func Resolve(writer, reader *Type) *Defaulter {
	records := map[*Type]bool{}
	resolve(writer, reader, records)
	for t := range records {
		if t.added > 0 {
			return &Defaulter{root: writer}
		}
	}
	return nil
}

func resolve(w, r *Type, seen map[*Type]bool) {
	for _, option := range w.Options {
		resolve(option, r, seen)
	}
	if r = matchingBranch(w, r); r == nil || seen[w] {
		return
	}
	if w.Items != nil {
		resolve(w.Items, r.Items, seen)
	}
	if w.Kind != Record {
		return
	}
	seen[w] = true
	position := map[string]int{}
	for i, f := range w.Fields {
		position[f.Name] = i
	}
	taken := map[string]bool{} // An exact name takes precedence over an alias.
	for _, f := range r.Fields {
		taken[f.Name] = true
	}
	for _, f := range r.Fields {
		at, found := position[f.Name]
		for _, alias := range f.aliases {
			if i, ok := position[alias]; ok && !found && !taken[alias] {
				at, found, taken[alias] = i, true, true
			}
		}
		if found {
			w.Fields[at].Name = f.Name
			resolve(w.Fields[at].Type, f.Type, seen)
		} else if f.hasDefault {
			w.Fields = append(w.Fields, f)
			w.added++
		}
	}
}

// matchingBranch returns r, or the branch of r, that reads values of type w. It returns nil if there
// is none. Records match by unqualified name or alias.
func matchingBranch(w, r *Type) *Type {
	for _, t := range append([]*Type{r}, r.Options...) {
		if t.Kind == w.Kind && (w.Kind != Record || slices.ContainsFunc(t.names, func(n string) bool { return slices.Contains(w.names, n) })) {
			return t
		}
	}
	return nil
}

// Defaulter inserts the defaults of a reader schema into encoded values. Rewriting the bytes makes
// defaults apply at any depth, including inside JSON columns. It is not safe for concurrent use.
type Defaulter struct {
	root    *Type
	in, out []byte
	// steps is how many more values may be copied. The input size alone does not bound the work,
	// because some Avro values occupy no bytes.
	steps int
	err   error
}

// maxResolvedBytes limits the encoded size of an Avro value after the reader schema's defaults have
// been inserted.
const maxResolvedBytes = 64 << 20

var errTruncated = errors.New("a value is truncated")

// Apply returns b with the defaults inserted. The result is valid until the next call. A nil
// Defaulter returns b.
func (d *Defaulter) Apply(b []byte) ([]byte, error) {
	if d == nil {
		return b, nil
	}
	d.in, d.out, d.steps, d.err = b, d.out[:0], 16*len(b)+4096, nil
	d.copyValue(d.root, 0)
	return append(d.out, d.in...), d.err // The caller rejects trailing bytes.
}

func (d *Defaulter) copyValue(t *Type, depth int) {
	if d.steps--; d.steps < 0 || depth > MaxDepth || len(d.out) > maxResolvedBytes {
		d.err = errors.New("the record has too many values or is nested too deeply")
	}
	if d.err != nil {
		return
	}
	switch t.Kind {
	case Null:
	case Bool:
		d.copyBytes(1)
	case Float:
		d.copyBytes(4)
	case Double:
		d.copyBytes(8)
	case Fixed:
		d.copyBytes(int64(t.Size))
	case Int, Long, Enum:
		d.copyLong()
	case Bytes, String:
		d.copyBytes(d.copyLong())
	case Union:
		if i := d.copyLong(); i >= 0 && i < int64(len(t.Options)) {
			d.copyValue(t.Options[i], depth+1)
		} else {
			d.err = errors.New("a union branch index is out of range")
		}
	case Array, Map:
		d.copyBlocks(t, depth)
	case Record:
		for i := range t.Fields {
			if f := &t.Fields[i]; i < len(t.Fields)-t.added {
				d.copyValue(f.Type, depth+1)
			} else {
				d.out = append(d.out, f.defaultBytes...)
			}
		}
	}
}

func (d *Defaulter) copyBlocks(t *Type, depth int) {
	for d.err == nil {
		n := d.readLong()
		if n < 0 {
			// A negative count is followed by the block's size in bytes. Drop the size, because
			// inserting defaults can change it.
			n = -n
			d.readLong()
		}
		if n < 0 {
			d.err = errors.New("an Avro array or map block has an invalid length")
		}
		if d.out = binary.AppendVarint(d.out, n); n == 0 {
			return
		}
		for ; n > 0 && d.err == nil; n-- {
			if t.Kind == Map {
				d.copyBytes(d.copyLong())
			}
			d.copyValue(t.Items, depth+1)
		}
	}
}

func (d *Defaulter) readLong() int64 {
	v, n := binary.Varint(d.in)
	if n <= 0 {
		d.err = errTruncated
		return 0
	}
	d.in = d.in[n:]
	return v
}

func (d *Defaulter) copyLong() int64 {
	v := d.readLong()
	d.out = binary.AppendVarint(d.out, v)
	return v
}

func (d *Defaulter) copyBytes(n int64) {
	if n < 0 || n > int64(len(d.in)) {
		d.err = errTruncated
		return
	}
	d.out, d.in = append(d.out, d.in[:n]...), d.in[n:]
}
