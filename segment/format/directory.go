package format

import (
	"fmt"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/indextype"
	"github.com/alluviumdb/alluvium/segment/shred"
)

// Role identifies the content of a buffer. The numbers are part of the format.
type Role uint8

// Buffer roles. Roles that this version does not write are reserved, so that errors and dumps can
// name them. Pruning indexes declare their roles, such as 8, in their segment.IndexType.
const (
	RoleForward    Role = 1 // values or dictionary ids in document order
	RoleDictionary Role = 2
	RoleNulls      Role = 3 // roaring bitmap of NULL documents
	RoleZones      Role = 4
	RoleInverted   Role = 5
	RoleOffsets    Role = 6 // start position of each list in the element column
	RoleRange      Role = 7
	RoleText       Role = 9
	RoleJSON       Role = 10
	RoleGeo        Role = 11
	RoleTimestamp  Role = 12
	RoleTexts      Role = 13 // a compressed string dictionary, used instead of RoleDictionary
	RoleVector     Role = 14
)

func (r Role) String() string {
	if r == RoleNodes {
		return "nodes"
	}
	names := [...]string{1: "forward", "dictionary", "nulls", "zones", "inverted", "offsets",
		"range", RoleText: "text", "json", "geo", "timestamp", "packed dictionary", "vector"}
	if int(r) < len(names) && names[r] != "" {
		return names[r]
	}
	if t := r.pruningType(); t != nil {
		return t.Name
	}
	return fmt.Sprintf("role(%d)", uint8(r))
}

// known reports whether this version can open a column that has a Required buffer with role r. Most
// index roles are not listed, because index buffers are never marked Required.
func (r Role) known() bool { return r >= RoleForward && r <= RoleOffsets || r == RoleTexts }

// Optional reports whether a reader may ignore buffers of the role. Such buffers speed up queries
// and hold no row data.
func (r Role) Optional() bool {
	return r == RoleZones || r == RoleInverted || r >= RoleRange && r <= RoleTimestamp || r == RoleVector || r.pruningType() != nil
}

// pruningType returns the pruning index type that has the role, or nil.
func (r Role) pruningType() *segment.IndexType {
	for _, t := range indextype.Pruning {
		if Role(t.Pruning.Role) == r {
			return t
		}
	}
	return nil
}

// Buffer locates one contiguous byte range of a column.
type Buffer struct {
	Role Role
	// Required is true if a reader that does not know the role must reject the column rather than
	// ignore the buffer.
	Required bool
	Offset   uint64 // from the start of the file
	Length   uint64
	CRC      uint32 // CRC32C of the bytes
	// Params holds role-specific parameters. For a large RoleForward buffer, it is the stripe
	// directory (see Stripes), and for a large dictionary the block directory (see DictionaryBlocks).
	// For the lookup table of a derived column, it is the id of the base column. Otherwise it is empty.
	Params []byte
}

// Column is the directory entry of one column.
type Column struct {
	Meta    *segment.ColumnMeta
	Buffers []Buffer
	// Const is the value of all rows of an EncodingConst column, nil for NULL.
	Const *column.Value
	// DecimalScale is the common scale of decimals stored as scaled integers. It is valid if
	// HasDecimalScale is set.
	DecimalScale    uint8
	HasDecimalScale bool
	// Child stores the concatenated elements of a list column, one element per row. ChildRows is
	// the total number of elements.
	Child     *Column
	ChildRows uint32

	isChild bool
}

// Buffer returns the buffer with that role, or nil.
func (c *Column) Buffer(role Role) *Buffer {
	for i := range c.Buffers {
		if c.Buffers[i].Role == role {
			return &c.Buffers[i]
		}
	}
	return nil
}

// Flag bits of column directory entries, buffers and entry extensions.
const (
	entrySorted    = 1
	entryHasRange  = 2
	entryTruncated = 4

	bufferRequired = 1

	extensionRequired = 1
)

// The extensions of an entry: type uvarint | flags byte | length uvarint | content.
const (
	extConst        = 1
	extDecimalScale = 2
	extChild        = 3
	extJSONPaths    = 4
)

func appendColumns(f *Footer) []byte {
	var w writer
	w.uvarint(uint64(len(f.Columns)))
	for i := range f.Columns {
		w.bytes(appendEntry(&f.Columns[i]))
	}
	return w.b
}

func appendEntry(c *Column) []byte {
	var w writer
	m := c.Meta
	var flags byte
	if m.Sorted {
		flags |= entrySorted
	}
	if m.HasRange {
		flags |= entryHasRange
	}
	if m.Truncated {
		flags |= entryTruncated
	}
	w.byte(flags)
	w.byte(byte(m.Encoding))
	w.uvarint(uint64(m.ID))
	w.string(m.Name)
	w.b = column.AppendType(w.b, m.Type)
	w.uvarint(uint64(m.Cardinality))
	w.uvarint(uint64(m.Nulls))
	if m.HasRange {
		w.b = column.AppendValueOf(w.b, m.Min)
		w.b = column.AppendValueOf(w.b, m.Max)
	}
	w.uvarint(uint64(len(c.Buffers)))
	for i := range c.Buffers {
		appendBuffer(&w, &c.Buffers[i])
	}
	appendExtensions(&w, c)
	return w.b
}

func appendBuffer(w *writer, b *Buffer) {
	w.byte(byte(b.Role))
	var flags byte
	if b.Required {
		flags = bufferRequired
	}
	w.byte(flags)
	w.uvarint(b.Offset)
	w.uvarint(b.Length)
	w.uint32(b.CRC)
	w.bytes(b.Params)
}

func appendExtensions(w *writer, c *Column) {
	ext := func(typ uint64, content []byte) {
		w.uvarint(typ)
		w.byte(extensionRequired)
		w.bytes(content)
	}
	if c.Const != nil {
		ext(extConst, column.AppendValueOf(nil, *c.Const))
	}
	if d, ok := c.Meta.JSON.(*shred.Directory); ok {
		ext(extJSONPaths, appendJSONPaths(d))
	}
	if c.HasDecimalScale {
		ext(extDecimalScale, []byte{c.DecimalScale})
	}
	if c.Child != nil {
		var child writer
		child.uvarint(uint64(c.ChildRows))
		child.b = append(child.b, appendEntry(c.Child)...)
		ext(extChild, child.b)
	}
}

func (f *Footer) readColumns(r *reader, limit uint64) {
	n := r.count(8)
	f.Meta.Columns = make([]segment.ColumnMeta, n)
	f.Columns = make([]Column, n)
	ids := make(map[uint32]*segment.ColumnMeta, n)
	for i := range f.Columns {
		c := &f.Columns[i]
		c.Meta = &f.Meta.Columns[i]
		e := r.sub()
		readEntry(e, c, limit, f.Meta.NumDocs)
		if r.err = e.err; r.err != nil {
			return
		}
		if ids[c.Meta.ID] != nil {
			r.fail("duplicate column id")
		}
		ids[c.Meta.ID] = c.Meta
	}
	for i := range f.Columns {
		if !validSubColumns(f.Columns[i].Meta, ids) {
			r.fail("invalid sub-columns of a jsonb column")
		}
	}
}

// readEntry decodes one column directory entry into c, consuming all of r.
func readEntry(r *reader, c *Column, limit uint64, docs uint32) {
	m := c.Meta
	flags := r.byte()
	m.Sorted, m.HasRange = flags&entrySorted != 0, flags&entryHasRange != 0
	m.Truncated = flags&entryTruncated != 0
	m.Encoding = segment.Encoding(r.byte())
	m.ID, m.Name, m.Type = r.uint32v(), r.string(), r.typ()
	m.Cardinality, m.Nulls = r.uint32v(), r.uint32v()
	if m.HasRange {
		m.Min, m.Max = r.value(m.Type), r.value(m.Type)
	}
	if r.err == nil && (m.Nulls > docs || m.Cardinality > docs) {
		r.fail("the NULL count or cardinality of a column exceeds its row count")
	}
	c.Buffers = make([]Buffer, r.count(9))
	for i := range c.Buffers {
		readBuffer(r, &c.Buffers[i], limit)
		m.Bytes += c.Buffers[i].Length
	}
	for len(r.b) > 0 {
		c.readExtension(r, limit)
	}
	c.SetIndexNames()
}

func readBuffer(r *reader, b *Buffer, limit uint64) {
	b.Role = Role(r.byte())
	b.Required = r.byte()&bufferRequired != 0
	b.Offset, b.Length, b.CRC, b.Params = r.uvarint(), r.uvarint(), r.uint32(), r.bytes()
	if b.Offset < HeaderBytes || b.Offset%Align != 0 || b.Offset > limit || b.Length > limit-b.Offset {
		r.fail("buffer extends beyond the file")
	}
}

func (c *Column) readExtension(r *reader, limit uint64) {
	typ, flags := r.uvarint(), r.byte()
	e := r.sub()
	switch typ {
	case extConst:
		v := e.value(c.Meta.Type)
		c.Const = &v
	case extDecimalScale:
		c.DecimalScale, c.HasDecimalScale = e.byte(), true
	case extJSONPaths:
		c.Meta.JSON = readJSONPaths(e, c.Meta)
	case extChild:
		c.readChild(e, limit)
	default:
		if flags&extensionRequired != 0 && r.err == nil {
			r.b, r.err = nil, segment.Unsupportedf("unknown required extension %d in column %q", typ, c.Meta.Name)
		}
		return
	}
	if r.err = e.err; r.err == nil && len(e.b) != 0 {
		r.fail("trailing bytes after a column metadata extension")
	}
	if r.err != nil {
		r.b = nil
	}
}

func (c *Column) readChild(r *reader, limit uint64) {
	if c.isChild || c.Meta.Type.Kind() != schema.KindList || c.Child != nil {
		r.fail("unexpected list element metadata in a column entry")
		return
	}
	c.ChildRows = r.uint32v()
	child := &Column{Meta: &segment.ColumnMeta{}, isChild: true}
	readEntry(r, child, limit, c.ChildRows)
	if r.err == nil && child.Meta.Type.Kind() == schema.KindList {
		r.fail("a list column contains nested lists")
	}
	c.Child = child
	c.Meta.Bytes += child.Meta.Bytes
}

// SetIndexNames fills in the names of the column's indexes from its buffers.
func (c *Column) SetIndexNames() {
	var names []string
	if c.Meta.Encoding == segment.EncodingSortedRuns {
		names = append(names, "sorted")
	}
	for i := range c.Buffers {
		if r := c.Buffers[i].Role; r == RoleInverted || r > RoleOffsets {
			names = append(names, r.String())
		}
	}
	c.Meta.Indexes = names
}

// Unsupported returns the error for a column that has a required buffer of an
// unknown role, nil if it has none.
func (c *Column) Unsupported() error {
	for i := range c.Buffers {
		if b := &c.Buffers[i]; b.Required && !b.Role.known() {
			return segment.Unsupportedf("unknown required buffer %v in column %q", b.Role, c.Meta.Name)
		}
	}
	if c.Child != nil {
		return c.Child.Unsupported()
	}
	return nil
}
