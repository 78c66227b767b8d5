package file

import (
	"cmp"
	"fmt"

	"github.com/apache/arrow/go/v17/parquet"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// schemaElement is a SchemaElement of parquet.thrift.
type schemaElement struct {
	name       string
	repetition parquet.Repetition
	children   int
	physical   parquet.Type // Undefined for a group
	length     int
	annotation
}

// annotation is the logical type of an element. The zero value means that it has none.
type annotation struct {
	logical     logicalType
	shape       nodeKind // listNode or mapNode, if the element is annotated as one
	unsupported string   // the name of a type that cannot be read
}

func readSchemaElement(r *thriftReader) schemaElement {
	e := schemaElement{physical: parquet.Types.Undefined}
	converted, annotated := -1, false
	var scale, precision int64
	r.readStruct(func(id int64) {
		switch id {
		case 1:
			e.physical = parquet.Type(r.readCount())
		case 2:
			e.length = int(int32(r.readInt()))
		case 3:
			e.repetition = parquet.Repetition(r.readInt())
		case 4:
			e.name = string(r.readBytes())
		case 5:
			e.children = r.readCount()
		case 6:
			converted = int(r.readInt())
		case 7:
			scale = r.readInt()
		case 8:
			precision = r.readInt()
		case 10:
			e.annotation, annotated = readLogicalType(r), true
		}
	})
	if !annotated {
		e.annotation = convertedType(converted, precision, scale)
	}
	return e
}

// unsupportedTypes names members of the LogicalType union by field id.
var unsupportedTypes = map[int64]string{15: "FLOAT16", 16: "VARIANT", 17: "GEOMETRY", 18: "GEOGRAPHY"}

// readLogicalType reads the LogicalType union.
func readLogicalType(r *thriftReader) (a annotation) {
	r.readStruct(func(id int64) {
		switch id {
		case 1, 4: // STRING, ENUM
			a.logical.Kind = logicalText
		case 2:
			a.shape = mapNode
		case 3:
			a.shape = listNode
		case 5:
			var scale, precision int64
			readPair(r, func() { scale = r.readInt() }, func() { precision = r.readInt() })
			a = decimalType(precision, scale)
		case 6:
			a.logical.Kind = logicalDate
		case 7:
			a = readTimeType(r, logicalTime)
		case 8:
			a = readTimeType(r, logicalTimestamp)
		case 10:
			a.logical.Kind = logicalInt
			readPair(r, func() { a.logical.Bits = int(r.readInt()) }, func() {
				if !r.readBool() {
					a.logical.Kind = logicalUnsigned
				}
			})
		case 11, 13: // UNKNOWN (always NULL) and BSON are read as their physical type.
		case 12:
			a.logical.Kind = logicalJSON
		case 14:
			a.logical.Kind = logicalUUID
		default:
			a.unsupported = cmp.Or(unsupportedTypes[id], fmt.Sprintf("number %d", id))
		}
	})
	return a
}

// readPair reads a struct with the fields 1 and 2.
func readPair(r *thriftReader, first, second func()) {
	r.readStruct(func(id int64) {
		switch id {
		case 1:
			first()
		case 2:
			second()
		}
	})
}

// tickNanos maps the field IDs of Parquet's TimeUnit union to the unit's duration in nanoseconds.
var tickNanos = map[int64]int64{1: 1_000_000, 2: 1000, 3: 1}

func readTimeType(r *thriftReader, kind logicalKind) annotation {
	l := logicalType{Kind: kind}
	readPair(r, func() { l.UTC = r.readBool() }, func() { r.readStruct(func(unit int64) { l.Nanos = tickNanos[unit] }) })
	if l.Nanos == 0 {
		return annotation{unsupported: "TIME or TIMESTAMP with an unknown unit"}
	}
	return annotation{logical: l}
}

func decimalType(precision, scale int64) annotation {
	if scale < 0 || scale > schema.MaxPrecision || precision < 1 || precision > schema.MaxPrecision {
		return annotation{unsupported: fmt.Sprintf("DECIMAL(%d,%d)", precision, scale)}
	}
	return annotation{logical: logicalType{Kind: logicalDecimal, Scale: uint8(scale), Precision: uint8(precision)}}
}

// convertedType translates the ConvertedType enum, which older writers use. -1 means none.
func convertedType(t int, precision, scale int64) (a annotation) {
	switch t {
	case 0, 4: // UTF8, ENUM
		a.logical.Kind = logicalText
	case 1, 2: // MAP, MAP_KEY_VALUE
		a.shape = mapNode
	case 3:
		a.shape = listNode
	case 5:
		return decimalType(precision, scale)
	case 6:
		a.logical.Kind = logicalDate
	case 7, 8: // TIME_MILLIS, TIME_MICROS
		a.logical = logicalType{Kind: logicalTime, Nanos: tickNanos[int64(t-6)]}
	case 9, 10: // TIMESTAMP_MILLIS, TIMESTAMP_MICROS
		a.logical = logicalType{Kind: logicalTimestamp, Nanos: tickNanos[int64(t-8)], UTC: true}
	case 11, 12, 13, 14: // UINT_8 to UINT_64
		a.logical = logicalType{Kind: logicalUnsigned, Bits: 8 << (t - 11)}
	case 15, 16, 17, 18: // INT_8 to INT_64
		a.logical = logicalType{Kind: logicalInt, Bits: 8 << (t - 15)}
	case 19:
		a.logical.Kind = logicalJSON
	case 21:
		a.unsupported = "INTERVAL"
	}
	return a
}

// annotates reports whether the logical type can be stored as the physical type.
func (l logicalType) annotates(t parquet.Type, length int) bool {
	integer := t == parquet.Types.Int32 || t == parquet.Types.Int64
	bytes := t == parquet.Types.ByteArray || t == parquet.Types.FixedLenByteArray
	switch l.Kind {
	case logicalText, logicalJSON:
		return bytes
	case logicalUUID:
		return t == parquet.Types.FixedLenByteArray && length == 16
	case logicalDecimal:
		return integer || bytes
	case logicalTimestamp:
		return t == parquet.Types.Int64
	}
	return integer
}

// nodeKind is the shape of a parquetNode.
type nodeKind uint8

// The kinds of nodes.
const (
	structNode nodeKind = iota
	listNode
	mapNode
	scalarNode
)

// parquetNode is a value in a row. The wrapper groups in which Parquet encodes lists and maps have
// no node of their own.
type parquetNode struct {
	name string
	Kind nodeKind
	// Def is the lowest Parquet definition level at which the value is not NULL. For a list or map,
	// a higher level means that it is not empty, and rep is the repetition level that marks its
	// second and later entries.
	Def, rep int
	// Children are the fields of a struct, the element of a list, or the key and value of a map.
	Children []*parquetNode
	leaf     *parquetLeaf // set only for a scalar
	// Unsupported is set if the value cannot be read. A struct can be read in part as long as one
	// of its fields can.
	Unsupported error
}

// parquetLeaf describes a primitive column of the schema. Each row group has one column chunk per
// parquetLeaf.
type parquetLeaf struct {
	index          int // position among the chunks of a row group
	Physical       parquet.Type
	length         int // value size, for fixed-length byte arrays
	Logical        logicalType
	MaxDef, maxRep int
}

const (
	// maxSchemaDepth bounds the nesting of groups.
	maxSchemaDepth = 100
	// maxPathBytes bounds the total length of the dotted names of all columns.
	maxPathBytes = 32 << 20
)

// schemaBuilder turns the elements of a footer into nodes.
type schemaBuilder struct {
	rest      []schemaElement
	leaves    int
	pathBytes int
	err       error
}

// position is an element's location in the schema.
type position struct{ def, rep, depth, pathBytes int }

// below returns the position of e as a child of the element at p.
func (p position) below(e *schemaElement) position {
	p.depth++
	p.pathBytes += len(e.name) + 1
	if e.repetition != parquet.Repetitions.Required {
		p.def++
	}
	if e.repetition == parquet.Repetitions.Repeated {
		p.rep++
	}
	return p
}

// buildSchema returns the root struct of the schema and its number of leaves.
func buildSchema(elements []schemaElement) (*parquetNode, int, error) {
	b := &schemaBuilder{rest: elements}
	root := b.structOf(b.take(), position{})
	if b.err == nil && len(b.rest) > 0 {
		b.err = corruptf("schema has %d elements that are not descendants of the root element", len(b.rest))
	}
	return root, b.leaves, b.err
}

func (b *schemaBuilder) take() *schemaElement {
	if len(b.rest) == 0 {
		b.err = cmp.Or(b.err, corruptf("schema has fewer elements than it declares"))
		return &schemaElement{}
	}
	e := &b.rest[0]
	b.rest = b.rest[1:]
	return e
}

// field consumes the next schema element and returns its node, a child of parent. A repeated
// element becomes a list.
func (b *schemaBuilder) field(parent position) *parquetNode {
	e := b.take()
	n := b.value(e, parent.below(e))
	if e.repetition == parquet.Repetitions.Repeated {
		n = container(listNode, parent, n)
	}
	n.name = e.name
	return n
}

// value builds the node for a single value of schema element e, ignoring whether e is repeated.
func (b *schemaBuilder) value(e *schemaElement, at position) (n *parquetNode) {
	if b.pathBytes += at.pathBytes; at.depth > maxSchemaDepth {
		b.err = cmp.Or(b.err, fmt.Errorf("%w: schema nested more than %d levels deep", ErrUnsupported, maxSchemaDepth))
	} else if b.pathBytes > maxPathBytes {
		b.err = cmp.Or(b.err, tooLarge("the schema", maxPathBytes))
	}
	switch {
	case b.err != nil:
		return &parquetNode{}
	case e.children == 0 && e.physical != parquet.Types.Undefined:
		n = b.scalar(e, at)
	case e.shape != structNode && e.children == 1 && len(b.rest) > 0 && b.rest[0].repetition == parquet.Repetitions.Repeated:
		n = b.wrapped(e, at)
	default:
		n = b.structOf(e, at)
	}
	if e.unsupported != "" {
		n.Unsupported = fmt.Errorf("%w: Parquet type %s", ErrUnsupported, e.unsupported)
	}
	return n
}

func (b *schemaBuilder) scalar(e *schemaElement, at position) *parquetNode {
	l := &parquetLeaf{index: b.leaves, Physical: e.physical, length: e.length, Logical: e.logical, MaxDef: at.def, maxRep: at.rep}
	n := &parquetNode{Kind: scalarNode, Def: at.def, leaf: l}
	b.leaves++
	switch {
	case e.physical > parquet.Types.FixedLenByteArray:
		n.Unsupported = fmt.Errorf("%w: Parquet physical type number %d", ErrUnsupported, e.physical)
	case l.Logical.Kind == logicalUnknown:
		l.Logical = physicalLogical(e.physical)
	case !l.Logical.annotates(e.physical, e.length):
		n.Unsupported = fmt.Errorf("%w: the column's logical type is incompatible with its Parquet physical type %v", ErrUnsupported, e.physical)
	}
	return n
}

func (b *schemaBuilder) structOf(e *schemaElement, at position) *parquetNode {
	n := &parquetNode{Kind: structNode, Def: at.def}
	readable := false
	for i := 0; i < e.children && b.err == nil; i++ {
		child := b.field(at)
		n.Children = append(n.Children, child)
		readable = readable || child.Unsupported == nil
	}
	if !readable {
		n.Unsupported = cmp.Or(n.FirstUnsupported(), fmt.Errorf("%w: Parquet group without columns", ErrUnsupported))
	}
	return n
}

// wrapped builds a group annotated as LIST or MAP, whose only child is repeated. It follows the
// backward-compatibility rules in the format's LogicalTypes.md.
func (b *schemaBuilder) wrapped(e *schemaElement, at position) *parquetNode {
	entry := b.take()
	inside := at.below(entry)
	if e.shape == mapNode && entry.children == 2 {
		return container(mapNode, at, b.field(inside), b.field(inside))
	}
	isElement := entry.children != 1 || entry.name == "array" || entry.name == e.name+"_tuple" ||
		len(b.rest) > 0 && b.rest[0].repetition == parquet.Repetitions.Repeated
	if isElement {
		return container(listNode, at, b.value(entry, inside))
	}
	return container(listNode, at, b.field(inside))
}

func container(kind nodeKind, at position, children ...*parquetNode) *parquetNode {
	n := &parquetNode{Kind: kind, Def: at.def, rep: at.rep + 1, Children: children}
	n.Unsupported = n.FirstUnsupported()
	return n
}

// FirstUnsupported returns why the value cannot be read in full, or nil if it can.
func (n *parquetNode) FirstUnsupported() error {
	err := n.Unsupported
	for i := 0; i < len(n.Children) && err == nil; i++ {
		err = n.Children[i].FirstUnsupported()
	}
	return err
}

// ColumnLeaf returns the leaf of a scalar or of a list of scalars, and nil for any other value.
// Such a value is decoded from its pages straight into a vector.
func (n *parquetNode) ColumnLeaf() *parquetLeaf {
	if n.Kind == listNode {
		return n.Children[0].leaf
	}
	return n.leaf
}

// Walk calls f for each field of a struct, with its path, and descends into the fields that are
// structs if f returns true.
func (n *parquetNode) Walk(path []string, f func(n *parquetNode, path []string) bool) {
	for _, child := range n.Children {
		keys := append(path[:len(path):len(path)], child.name)
		if f(child, keys) && child.Kind == structNode {
			child.Walk(keys, f)
		}
	}
}
