package decode

import (
	"cmp"
	"fmt"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/hive"
)

// fileBinding is an ingest.FileInfo resolved against the columns of a decoder.
type fileBinding struct {
	info       *ingest.FileInfo
	partitions []boundPartition
	own        []*target // the columns that read the file's column of their name instead of their path
	unreadable error     // if set, a column needs an unreadable value
	invalid    error     // if set, every record is rejected: unreadable, or an ambiguous header
}

// boundPartition holds the columns that take their value from a Hive-style partition directory,
// such as year=2024, if a record lacks the key.
type boundPartition struct {
	targets []*target
	value   []byte
}

// bindFile prepares the decoder for the records of a file. info is nil for records that do not come
// from a file.
func (d *jsonDecoder) bindFile(info *ingest.FileInfo) {
	if d.file = (fileBinding{info: info}); info == nil {
		return
	}
	for _, n := range d.root.children {
		if p, ok := hive.Lookup(info.Partitions, n.key); ok {
			d.file.partitions = append(d.file.partitions, boundPartition{n.targets, p.Value})
		}
	}
	if info.Row != nil {
		var names []string
		for _, f := range info.Row.Fields {
			names = append(names, f.Name)
		}
		d.file.bind(&d.root, info.Row)
		d.bindOwnColumns(info.Row)
		d.file.invalid = cmp.Or(d.file.unreadable, d.root.checkHeader(names))
	}
}

// scalar returns the element target if t is a list column, and t otherwise.
func (t *target) scalar() *target {
	if t.elem != nil {
		return t.elem
	}
	return t
}

// bind notes whether a column at or below n needs a part of typ that the file reader cannot read.
func (b *fileBinding) bind(n *node, typ *ingest.ValueType) {
	if typ.Unreadable != nil && (len(n.children) > 0 || n.items != nil) {
		b.unreadable = fmt.Errorf("%s: %w", n.key, typ.Unreadable)
	}
	if err := firstUnreadable(typ); err != nil && len(n.targets) > 0 {
		b.unreadable = fmt.Errorf("%s: %w", n.targets[0].name, err)
	}
	if n.items != nil {
		b.bind(n.items, cmp.Or(typ.Elem, typ)) // A non-list value is treated as a one-element list.
	}
	for i := 0; i < len(n.children) && typ.Values != nil; i++ {
		b.bind(n.children[i], typ.Values)
	}
	// A field whose name matches exactly wins over one that differs in case.
	fields, exact := map[*node]*ingest.ValueType{}, map[*node]bool{}
	for _, f := range typ.Fields {
		if kid := n.find([]byte(f.Name)); kid != nil && !exact[kid] {
			fields[kid], exact[kid] = f.Type, kid.key == f.Name
		}
	}
	for _, kid := range n.children {
		if fields[kid] != nil {
			b.bind(kid, fields[kid])
		}
	}
}

// firstUnreadable returns the error for the first part of a type that the file reader cannot read,
// or nil. Lists and maps are unreadable only as a whole.
func firstUnreadable(typ *ingest.ValueType) error {
	err := typ.Unreadable
	for i := 0; i < len(typ.Fields) && err == nil; i++ {
		err = firstUnreadable(typ.Fields[i].Type)
	}
	return err
}

// fillPartitions fills the columns that the current row lacks with the values of the file's
// Hive-style partition directories. An explicit null in the row is not overridden.
func (d *jsonDecoder) fillPartitions() bool {
	for _, p := range d.file.partitions {
		for _, t := range p.targets {
			if t.vec.N > t.at.row {
				continue
			}
			if reason := t.filler.Tolerate(t.filler.Partition(p.value)); reason != "" {
				d.reject(t, "partition directory: "+reason)
				return false
			}
			t.at.filled++
		}
	}
	return true
}

// Partition appends the value of a Hive-style partition directory, which is nil for NULL.
func (f *Filler) Partition(value []byte) string {
	switch {
	case value == nil:
		return f.Null()
	case f.List() && !f.takesLiteral():
		return "an array cannot be a partition key"
	}
	return f.Cell(value)
}
