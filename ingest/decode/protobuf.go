package decode

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"text/scanner"
	"unicode/utf8"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/ingest"
)

// protobufRows decodes the messages of one .proto file. Fields can be unordered and repeated on the
// wire, so they are collected first. Top-level scalars go directly into their columns; other needed
// values are converted to JSON and passed to the JSON decoder.
//
// A missing field without presence tracking has its zero value. Enums decode to their names,
// Timestamp to a timestamp, and wrappers such as Int64Value to the wrapped value.
type protobufRows struct {
	d    *jsonDecoder
	file protoreflect.FileDescriptor
	// fixed is the message type of all records. It is nil if each record selects its type with a
	// message index prefix.
	fixed    protoreflect.MessageDescriptor
	messages map[protoreflect.MessageDescriptor]*protoMessage
	enums    map[protoreflect.EnumDescriptor]map[int32][]byte
	values   []protoValue // stack of the fields of the messages being read
	json     JSONWriter
	copied   int // bytes that merged has copied for the current record
	charged  int // see chargeBuffers
	// err is the first fault of the current record. From then on, all messages are empty.
	err error
	// last caches the latest record's message type, and lastIndex its encoded message index.
	last      *protoMessage
	lastIndex []byte
	// glue is true for records from the AWS Glue serializer. Such a record selects its message type
	// by an index into byName, which lists all message types sorted by full name.
	glue   bool
	byName []protoreflect.MessageDescriptor
}

// protoMessage caches a message descriptor, because protoreflect is slow.
type protoMessage struct {
	fields []protoField // sorted by field number
	known  wellKnown
	// oneofs maps the number of each member of a oneof to the index of that oneof.
	oneofs map[protowire.Number]int
	// wanted lists the fields that columns use. It is computed on first use as a top-level message.
	wanted []wantedField
}

type wantedField struct {
	*protoField
	node *node
	// to is the field's only destination column, if the value can be appended without converting it
	// to JSON. Otherwise it is nil.
	to *target
}

type protoField struct {
	name, key              []byte // the field's name, and its JSON form "name":
	number                 protowire.Number
	kind                   protoreflect.Kind
	wire                   protowire.Type
	list, isMap, mayBeNull bool
	message                *protoMessage
	enum                   map[int32][]byte // enum value -> name
}

// protoValue is one field occurrence in wire format.
type protoValue struct {
	number protowire.Number
	wire   protowire.Type
	x      uint64
	b      []byte
}

// glueMapEntry is a reserved field name that marks a message as a map entry. The AWS Glue
// serializer registers a map as a repeated message with the option map_entry. Protobuf compilers
// reject that option in source text, so it is replaced with this marker.
const glueMapEntry = "__map_entry"

func (d *jsonDecoder) protobufRows(w *ingest.WriterSchema) (valueReader, error) {
	const name = "schema of the records"
	files := maps.Clone(builtinImports)
	if files[name] = w.Text; w.GlueID != "" {
		files[name] = strings.ReplaceAll(w.Text, "option map_entry = true;", `reserved "`+glueMapEntry+`";`)
	}
	for _, i := range w.Imports {
		files[i.Name] = i.Text
	}
	for _, text := range files {
		if err := checkProtoLimits(text); err != nil {
			return nil, err
		}
	}
	c := protocompile.Compiler{MaxParallelism: 1, Resolver: protocompile.WithStandardImports(
		&protocompile.SourceResolver{Accessor: protocompile.SourceAccessorFromMap(files)})}
	out, err := c.Compile(context.Background(), name)
	if err != nil {
		return nil, err
	}
	r := &protobufRows{
		d: d, file: out[0], glue: w.GlueID != "",
		messages: map[protoreflect.MessageDescriptor]*protoMessage{}, enums: map[protoreflect.EnumDescriptor]map[int32][]byte{},
	}
	r.byName = appendMessages(nil, r.file.Messages())
	slices.SortFunc(r.byName, func(a, b protoreflect.MessageDescriptor) int { return cmp.Compare(a.FullName(), b.FullName()) })
	return r, nil
}

// The compiler has no limits on these, and a small schema can make it take gigabytes.
const (
	maxProtoNesting   = 128     // depth of brackets, which includes the values of options
	maxProtoNameBytes = 1 << 10 // of a dotted name, whose parts can also be levels of an option
	// maxProtoFullNameBytes limits the total size of all full names, each of which repeats the names around it.
	maxProtoFullNameBytes = 64 << 20
)

// checkProtoLimits checks the text of a .proto file, whose strings and comments are like Go's.
func checkProtoLimits(text string) error {
	var s scanner.Scanner
	s.Init(strings.NewReader(text))
	s.Mode = scanner.ScanIdents | scanner.ScanChars | scanner.ScanStrings | scanner.ScanComments | scanner.SkipComments
	s.Error = func(*scanner.Scanner, string) {} // the compiler reports errors
	// name is the size of the identifiers and dots since the last separator, so it can include a keyword or a type.
	var depth, name, longestName, enclosedNames int
	for token := s.Scan(); token != scanner.EOF; token = s.Scan() {
		switch token {
		case scanner.Ident, '.':
			name += len(s.TokenText())
			longestName = max(longestName, name)
		case '{', '[', '<':
			depth++
		case '}', ']', '>':
			depth = max(depth-1, 0)
		}
		if strings.ContainsRune(";{}[],=:", token) {
			name = 0
		}
		if token == ';' || token == '{' {
			enclosedNames += depth + 1 // the package is the outermost name
		}
		switch {
		case depth > maxProtoNesting:
			return fmt.Errorf("the schema is nested more than %d levels deep", maxProtoNesting)
		case longestName > maxProtoNameBytes:
			return fmt.Errorf("the schema has a name of more than %d bytes", maxProtoNameBytes)
		case enclosedNames*longestName > maxProtoFullNameBytes:
			return errors.New("the schema has too many declarations for the length of its names")
		}
	}
	return nil
}

// appendMessages appends messages and their nested types, including map entries.
func appendMessages(out []protoreflect.MessageDescriptor, in protoreflect.MessageDescriptors) []protoreflect.MessageDescriptor {
	for i := range in.Len() {
		out = appendMessages(append(out, in.Get(i)), in.Get(i).Messages())
	}
	return out
}

var errMessageIndex = errors.New("the record's message index does not match any message type in the schema")

// selectMessage sets the message type of all records: the first one if name is empty. The name is a
// Protobuf name such as shop.Order.Item, a Java class name such as com.shop.Protos$Order$Item, or
// an unambiguous suffix of either.
func (r *protobufRows) selectMessage(name string) error {
	if name == "" && r.file.Messages().Len() > 0 {
		r.fixed = r.file.Messages().Get(0)
		return nil
	}
	wanted := strings.Split(strings.ReplaceAll(name, "$", "."), ".")
	var best []protoreflect.MessageDescriptor
	bestScore := 1
	for _, m := range appendMessages(nil, r.file.Messages()) {
		nested := strings.TrimPrefix(string(m.FullName()), string(r.file.Package())+".")
		switch score := nameScore(strings.Split(nested, "."), wanted); {
		case string(m.FullName()) == strings.TrimPrefix(name, "."):
			best, bestScore = append(best[:0], m), math.MaxInt
		case score > bestScore:
			best, bestScore = append(best[:0], m), score
		case score == bestScore:
			best = append(best, m)
		}
	}
	switch len(best) {
	case 0:
		return fmt.Errorf("message %s is not defined", wanted[len(wanted)-1])
	case 1:
		r.fixed = best[0]
		return nil
	}
	return fmt.Errorf("message name %s is ambiguous: it matches %s and %s", name, best[0].FullName(), best[1].FullName())
}

// nameScore rates how well the nested name of a message matches the end of a wanted name. More
// matching components win; among equals, a message whose whole name matches wins. 0 is no match.
func nameScore(path, wanted []string) int {
	n := 0
	for n < len(path) && n < len(wanted) && path[len(path)-1-n] == wanted[len(wanted)-1-n] {
		n++
	}
	if n == len(path) {
		return 2*n + 1
	}
	return 2 * n
}

func (r *protobufRows) messageOf(md protoreflect.MessageDescriptor) *protoMessage {
	if m := r.messages[md]; m != nil {
		return m
	}
	m := &protoMessage{known: wellKnownOf(md), oneofs: map[protowire.Number]int{}}
	r.messages[md] = m
	for i := range md.Fields().Len() {
		fd := md.Fields().Get(i)
		m.fields = append(m.fields, r.fieldOf(fd))
		if oneof := fd.ContainingOneof(); oneof != nil && oneof.Fields().Len() > 1 {
			m.oneofs[fd.Number()] = oneof.Index()
		}
	}
	slices.SortFunc(m.fields, func(a, b protoField) int { return cmp.Compare(a.number, b.number) })
	return m
}

func (r *protobufRows) fieldOf(fd protoreflect.FieldDescriptor) protoField {
	f := protoField{name: []byte(fd.Name()), number: fd.Number(), kind: fd.Kind(), list: fd.IsList(), isMap: fd.IsMap(), mayBeNull: fd.HasPresence()}
	f.key = append(AppendQuoted(nil, f.name), ':')
	switch f.kind {
	case protoreflect.MessageKind:
		f.wire, f.message = protowire.BytesType, r.messageOf(fd.Message())
		f.isMap = f.isMap || f.list && len(f.message.fields) == 2 && fd.Message().ReservedNames().Has(glueMapEntry)
	case protoreflect.GroupKind: // also a message with delimited encoding, in editions
		f.wire, f.message = protowire.StartGroupType, r.messageOf(fd.Message())
	case protoreflect.StringKind, protoreflect.BytesKind:
		f.wire = protowire.BytesType
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		f.wire = protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		f.wire = protowire.Fixed64Type
	case protoreflect.EnumKind:
		f.enum = r.namesOf(fd.Enum())
	}
	return f
}

// namesOf returns the names of an enum's values by number. All fields of that type share the result.
func (r *protobufRows) namesOf(enum protoreflect.EnumDescriptor) map[int32][]byte {
	if r.enums[enum] == nil {
		names := map[int32][]byte{}
		for values, i := enum.Values(), enum.Values().Len()-1; i >= 0; i-- {
			// Iterate backward, so that the first name wins if several enum names share a number.
			names[int32(values.Get(i).Number())] = []byte(values.Get(i).Name())
		}
		r.enums[enum] = names
	}
	return r.enums[enum]
}

func (r *protobufRows) read(b []byte) (reason string) {
	m, b, err := r.readMessageIndex(b)
	if r.err, r.d.Typed = err, true; err == nil {
		reason = r.record(m, b)
	}
	if r.err != nil {
		return "malformed Protobuf: " + r.err.Error()
	}
	return reason
}

func (r *protobufRows) fail(err error) { r.err = cmp.Or(r.err, err) }

func (r *protobufRows) record(m *protoMessage, b []byte) (reason string) {
	r.json.Buf, r.values, r.copied, r.charged = r.json.Buf[:0], r.values[:0], 0, 0
	root := &r.d.root
	if len(root.targets) > 0 || root.items != nil || m.known == knownStruct || r.d.keepsUnknown(root) {
		// A column needs the whole record, so convert the message to JSON and decode that.
		r.json.Typed = !root.takesPlainJSON()
		if r.message(m, b, root, 0); r.err != nil {
			return ""
		}
		return r.d.read(r.json.Buf)
	}
	values := r.split(m, b, 0)
	root.at.begin()
	for _, f := range m.wantedBy(r.d) {
		var own []protoValue
		if own, values = valuesOf(f.protoField, values); len(own) == 0 && f.mayBeNull {
			continue
		}
		if reason = r.put(f, own); reason != "" {
			return reason
		}
	}
	return r.d.endRow(max(len(b), len(r.json.Buf)))
}

func (m *protoMessage) wantedBy(d *jsonDecoder) []wantedField {
	if m.wanted != nil {
		return m.wanted
	}
	m.wanted = []wantedField{}
	names := make([]string, len(m.fields))
	for i := range m.fields {
		names[i] = string(m.fields[i].name)
	}
	for i, n := range d.matchNames(&d.root, names) {
		f := wantedField{protoField: &m.fields[i], node: n}
		if f.node == nil {
			continue
		}
		if n := f.node; len(n.targets) == 1 && len(n.children) == 0 && n.items == nil && f.isScalar() {
			f.to = n.targets[0]
		}
		m.wanted = append(m.wanted, f)
	}
	return m.wanted
}

// isScalar reports whether the field has a single value that fill can append.
func (f *protoField) isScalar() bool {
	return !f.list && !f.isMap && (f.message == nil || f.message.known == knownTimestamp)
}

// put appends a top-level field to its columns.
func (r *protobufRows) put(f wantedField, values []protoValue) (reason string) {
	if f.to != nil {
		if v := r.merged(f.protoField, values); v.wire == f.wire {
			return f.to.rejection(r.fill(f.protoField, v, f.to.beginValue()))
		}
	}
	from := len(r.json.Buf)
	r.json.Typed = f.message == nil || !f.node.takesPlainJSON()
	if r.field(f.protoField, values, f.node, 0); r.err == nil {
		reason = r.d.readValue(r.json.Buf[from:], f.node)
	}
	return reason
}

// fill appends v, which is a scalar or a Timestamp of the field's wire type.
func (r *protobufRows) fill(f *protoField, v protoValue, to Scalars) (reason string) {
	switch f.kind {
	case protoreflect.StringKind:
		if !utf8.Valid(v.b) {
			r.fail(fmt.Errorf("%s is not valid UTF-8", f.name))
			return ""
		}
		return to.Text(v.b)
	case protoreflect.BytesKind:
		return to.Binary(v.b)
	case protoreflect.BoolKind:
		return to.Bool(v.x != 0)
	case protoreflect.FloatKind:
		return to.Float(float64(math.Float32frombits(uint32(v.x))), 32)
	case protoreflect.DoubleKind:
		return to.Float(math.Float64frombits(v.x), 64)
	case protoreflect.Int64Kind, protoreflect.Sfixed64Kind:
		return to.Int(int64(v.x))
	case protoreflect.Sint32Kind:
		return to.Int(protowire.DecodeZigZag(v.x & math.MaxUint32))
	case protoreflect.Sint64Kind:
		return to.Int(protowire.DecodeZigZag(v.x))
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		return to.Int(int64(uint32(v.x)))
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return PutUnsigned(to, v.x)
	case protoreflect.EnumKind:
		if name := f.enum[int32(v.x)]; name != nil {
			return to.Text(name)
		}
	case protoreflect.MessageKind, protoreflect.GroupKind:
		values := r.split(f.message, v.b, 1)
		r.values = r.values[:len(r.values)-len(values)]
		return r.putTimestamp(f.message, values, to)
	}
	return to.Int(int64(int32(v.x)))
}

// readMessageIndex returns the record's message type. Schema registry serializers prefix the
// payload with a path of indexes into the file's nested messages.
func (r *protobufRows) readMessageIndex(b []byte) (m *protoMessage, rest []byte, err error) {
	if r.fixed != nil {
		return r.messageOf(r.fixed), b, nil
	}
	if r.glue {
		at, n := binary.Uvarint(b)
		if n <= 0 || at >= uint64(len(r.byName)) {
			return nil, nil, errMessageIndex
		}
		return r.messageOf(r.byName[at]), b[n:], nil
	}
	if r.last != nil && bytes.HasPrefix(b, r.lastIndex) {
		return r.last, b[len(r.lastIndex):], nil
	}
	var md protoreflect.MessageDescriptor
	prefix := AvroReader{b: b} // the indexes are encoded like the integers of Avro
	in, steps := r.file.Messages(), prefix.Long()
	for k := int64(0); k < max(steps, 1); k++ {
		at := steps // with zero indexes in the prefix, select the file's first message type
		if steps > 0 {
			at = prefix.Long()
		}
		if at < 0 || at >= int64(in.Len()) || prefix.Err != nil {
			return nil, nil, errMessageIndex
		}
		md = in.Get(int(at))
		in = md.Messages()
	}
	r.last, r.lastIndex = r.messageOf(md), append(r.lastIndex[:0], b[:len(b)-len(prefix.b)]...)
	return r.last, prefix.b, nil
}

// consume reads one value of wire type v.wire. It returns the length, or a negative number on
// error.
func (v *protoValue) consume(b []byte) (n int) {
	switch v.wire {
	case protowire.VarintType:
		v.x, n = protowire.ConsumeVarint(b)
	case protowire.Fixed64Type:
		v.x, n = protowire.ConsumeFixed64(b)
	case protowire.Fixed32Type:
		var x uint32
		x, n = protowire.ConsumeFixed32(b)
		v.x = uint64(x)
	case protowire.BytesType:
		v.b, n = protowire.ConsumeBytes(b)
	case protowire.StartGroupType:
		v.b, n = protowire.ConsumeGroup(v.number, b)
	default:
		n = protowire.ConsumeFieldValue(v.number, v.wire, b)
	}
	return n
}

// maxProtoValues limits r.values, in which a field of 2 bytes takes 40. A packed list is one field.
const maxProtoValues = 1 << 21

// chargeBuffers charges the growth of the record's fields and JSON form, and reports whether decoding may continue.
func (r *protobufRows) chargeBuffers() bool {
	const protoValueBytes = 40
	return r.d.growth.chargeBuffer(&r.charged, len(r.json.Buf)+protoValueBytes*len(r.values))
}

// split pushes a message's fields onto r.values and returns them sorted by field number.
func (r *protobufRows) split(m *protoMessage, b []byte, depth int) []protoValue {
	if depth > r.d.MaxDepth {
		r.fail(errors.New("a message is nested too deeply"))
	}
	if r.d.scope.canceled(len(b) + len(m.fields)) {
		r.fail(errCanceled)
	}
	from, sorted := len(r.values), true
	for len(b) > 0 && r.err == nil {
		var v protoValue
		var n int
		if v.number, v.wire, n = protowire.ConsumeTag(b); n >= 0 {
			b = b[n:]
			n = v.consume(b)
		}
		if n < 0 {
			r.fail(errors.New("a field is truncated or has an invalid wire type"))
			break
		}
		if len(r.values) == maxProtoValues {
			r.fail(fmt.Errorf("a message and its parents have more than %d fields", maxProtoValues))
			return nil
		}
		if len(r.values)%1024 == 1023 && !r.chargeBuffers() {
			r.fail(errCanceled)
		}
		sorted = sorted && (len(r.values) == from || r.values[len(r.values)-1].number <= v.number)
		r.values, b = append(r.values, v), b[n:]
	}
	if len(m.oneofs) > 0 {
		r.values = r.values[:from+len(m.dropReplaced(r.values[from:]))]
	}
	own := r.values[from:]
	if !sorted {
		slices.SortStableFunc(own, func(a, b protoValue) int { return cmp.Compare(a.number, b.number) })
	}
	return own
}

// dropReplaced removes the values of a oneof that a later value of another member replaces, as in
// concatenated messages. values must be in wire order.
func (m *protoMessage) dropReplaced(values []protoValue) []protoValue {
	// For each oneof, the member that occurs last, and the position from which only it occurs.
	type winner struct {
		number protowire.Number
		from   int
	}
	winners := map[int]winner{}
	for i, v := range values {
		if oneof, ok := m.oneofs[v.number]; ok && winners[oneof].number != v.number {
			winners[oneof] = winner{v.number, i}
		}
	}
	kept := values[:0]
	for i, v := range values {
		if oneof, ok := m.oneofs[v.number]; !ok || i >= winners[oneof].from {
			kept = append(kept, v)
		}
	}
	return kept
}

// valuesOf returns the occurrences of f in the sorted slice all, and the values after them.
func valuesOf(f *protoField, all []protoValue) (own, rest []protoValue) {
	for len(all) > 0 && all[0].number < f.number {
		all = all[1:]
	}
	n := 0
	for n < len(all) && all[n].number == f.number {
		n++
	}
	return all[:n], all[n:]
}

// message appends a Protobuf message to r.json.Buf as JSON. It includes only the fields that columns at
// or below n use, or all fields if n is nil.
func (r *protobufRows) message(m *protoMessage, b []byte, n *node, depth int) {
	values := r.split(m, b, depth)
	defer func(before int) { r.values = r.values[:before] }(len(r.values) - len(values))
	parts := n != nil && len(n.children) > 0
	if r.err != nil || m.known != notKnown && (!parts || m.known.isJSON()) && r.wellKnown(m, values, depth) {
		return
	}
	r.json.Buf = append(r.json.Buf, '{')
	for i := range m.fields {
		f := &m.fields[i]
		var own []protoValue
		var kid *node
		own, values = valuesOf(f, values)
		if parts && len(n.targets) == 0 {
			if kid = r.d.lookup(n, f.name); kid != nil && kid.foreign {
				kid = kid.aliasOf
			}
			if kid == nil && !r.d.keepsUnknown(n) {
				continue
			}
		}
		if len(own) == 0 && f.mayBeNull {
			continue
		}
		r.json.Buf = append(r.json.Buf, f.key...)
		r.field(f, own, kid, depth)
		r.json.Buf = append(r.json.Buf, ',')
	}
	r.close('}')
}

// close removes a trailing comma and appends the closing bracket.
func (r *protobufRows) close(bracket byte) {
	if last := len(r.json.Buf) - 1; r.json.Buf[last] == ',' {
		r.json.Buf = r.json.Buf[:last]
	}
	r.json.Buf = append(r.json.Buf, bracket)
}

func (r *protobufRows) field(f *protoField, values []protoValue, n *node, depth int) {
	switch {
	case f.isMap:
		r.entries(f, values, depth)
	case !f.list:
		r.value(f, r.merged(f, values), n, depth)
	case n != nil && len(n.targets) == 0:
		r.list(f, values, n.items, depth)
	default:
		r.list(f, values, nil, depth)
	}
}

// merged returns the value of a non-repeated field. The last scalar wins, and occurrences of a message
// are merged.
func (r *protobufRows) merged(f *protoField, values []protoValue) protoValue {
	v := protoValue{wire: f.wire}
	if len(values) > 0 {
		v = values[len(values)-1]
	}
	if f.message != nil && len(values) > 1 {
		v.b = nil
		for _, piece := range values {
			if piece.wire != f.wire {
				v.wire = piece.wire // the caller rejects the value
			}
			if r.copied += len(piece.b); r.copied > ingest.MaxRepeatedBytes { // each level of nesting makes another copy
				r.fail(fmt.Errorf("merging the occurrences of its messages would take more than %d MB", ingest.MaxRepeatedBytes>>20))
				break
			}
			v.b = append(v.b, piece.b...)
		}
	}
	return v
}

func (r *protobufRows) list(f *protoField, values []protoValue, n *node, depth int) {
	r.json.Buf = append(r.json.Buf, '[')
	for _, v := range values {
		packed, b := v.wire == protowire.BytesType && f.wire != protowire.BytesType && f.message == nil, v.b
		for more := !packed || len(b) > 0; more; more = packed && len(b) > 0 {
			if packed {
				v.wire = f.wire
				size := v.consume(b)
				if size < 0 {
					r.fail(fmt.Errorf("%s is truncated", f.name))
					return
				}
				b = b[size:]
			}
			r.value(f, v, n, depth)
			r.json.Buf = append(r.json.Buf, ',')
		}
	}
	r.close(']')
}

// entries appends the entries of a Protobuf map to r.json.Buf as a JSON object.
func (r *protobufRows) entries(f *protoField, entries []protoValue, depth int) {
	key, value := &f.message.fields[0], &f.message.fields[1]
	r.json.Buf = append(r.json.Buf, '{')
	for _, e := range entries {
		values := r.split(f.message, e.b, depth+1)
		k, rest := valuesOf(key, values)
		v, _ := valuesOf(value, rest)
		quote := ""
		if key.kind != protoreflect.StringKind {
			quote = `"`
		}
		r.json.Buf = append(r.json.Buf, quote...)
		r.value(key, r.merged(key, k), nil, depth)
		r.json.Buf = append(append(r.json.Buf, quote...), ':')
		r.value(value, r.merged(value, v), nil, depth+1)
		r.json.Buf, r.values = append(r.json.Buf, ','), r.values[:len(r.values)-len(values)]
	}
	r.close('}')
}

func (r *protobufRows) value(f *protoField, v protoValue, n *node, depth int) {
	switch {
	case r.err != nil:
	case len(r.json.Buf) > maxTextBytes:
		r.fail(errLongText)
	case !r.chargeBuffers():
		r.fail(errCanceled)
	case v.wire != f.wire:
		r.fail(fmt.Errorf("the wire type of field %s does not match its declared type %v", f.name, f.kind))
	case f.message != nil:
		r.message(f.message, v.b, n, depth+1)
	default:
		r.fill(f, v, &r.json) // a JSONWriter rejects no value
	}
}
