package decode

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/avroschema"
)

// avroRows decodes the records of one Avro schema directly into a decoder's columns. Fields match
// by name, which supports schema evolution: missing fields are NULL and extra fields are skipped.
type avroRows struct {
	d    *jsonDecoder
	in   AvroReader
	root avroStep
	// envelope is the plan for decoding Debezium change events, or nil for plain rows.
	envelope *avroEnvelope
	// addsDefaults is true if the reader schema has fields that the records lack. resolved then holds the
	// current record with their defaults.
	addsDefaults bool
	resolved     []byte
}

// avroStep is the decoding plan for one position in the schema.
type avroStep struct {
	typ  *avroschema.Type
	node *node // path trie node whose columns receive the value; nil skips the value
	// children are the plans for record fields or union branches.
	children []avroStep
}

func (d *jsonDecoder) avroRows(w *ingest.WriterSchema) (valueReader, error) {
	var texts []string
	for _, i := range w.Imports {
		texts = append(texts, i.Text)
	}
	t, err := avroschema.Parse(append(texts, w.Text)...)
	if err != nil {
		return nil, err
	}
	if t.Kind != avroschema.Record && t.Kind != avroschema.Union && t.Kind != avroschema.Map && len(d.root.targets) == 0 {
		return nil, errors.New("the top-level type of the Avro schema is not a record")
	}
	r := &avroRows{d: d, root: avroStep{typ: t}}
	if text := d.avro.ReaderSchema; text != "" {
		reader, err := avroschema.ParseReader(text)
		if err != nil {
			return nil, err
		}
		r.addsDefaults = avroschema.Resolve(t, reader)
	}
	if d.avroPlanSteps = 0; d.changes != nil {
		r.envelope = d.planEnvelope(t)
	}
	if r.envelope == nil {
		r.root = d.planAvro(t, &d.root)
	}
	if d.avroPlanSteps > maxAvroPlanSteps {
		return nil, fmt.Errorf("the table's paths visit more than %d fields and union branches of the Avro schema", maxAvroPlanSteps)
	}
	return r, nil
}

// maxAvroPlanSteps limits the size of a plan. With a union of recursive records, each key of a path multiplies it.
const maxAvroPlanSteps = 1 << 19

// planAvro builds the plan for decoding Avro type t into the columns at and below n. It terminates
// even if t is recursive, because the tree of column paths is finite.
func (d *jsonDecoder) planAvro(t *avroschema.Type, n *node) avroStep {
	s := avroStep{typ: t, node: n}
	if d.avroPlanSteps++; n == nil || d.avroPlanSteps > maxAvroPlanSteps {
		return s
	}
	for _, o := range t.Options {
		s.children = append(s.children, d.planAvro(o, n))
	}
	if len(n.children) == 0 && !d.keepsUnknown(n) {
		return s
	}
	names := make([]string, len(t.Fields))
	for i := range t.Fields {
		names[i] = t.Fields[i].Name
	}
	if d.avro.WriterAliases {
		avroschema.ApplyAliases(t, names, func(name string) *node { return n.find([]byte(name)) })
	}
	for i, kid := range d.matchNames(n, names) {
		s.children = append(s.children, d.planAvro(t.Fields[i].Type, kid))
	}
	return s
}

func (r *avroRows) read(b []byte) (reason string) {
	r.in.growth = &r.d.growth
	if r.in.Reset(b); r.addsDefaults {
		if r.resolved = r.in.appendWithDefaults(r.resolved[:0], r.root.typ, 0); r.in.Err == nil {
			b = append(r.resolved, r.in.b...) // surplus bytes are rejected below
			r.in.Reset(b)
		}
	}
	r.d.root.at.begin()
	row := true
	if r.envelope != nil {
		row, reason = r.change()
	} else if reason = r.value(&r.root, 0); r.d.changes != nil {
		r.d.changes.noteFlattened()
	}
	switch {
	case r.in.Err != nil:
		return "malformed Avro: " + r.in.Err.Error()
	case reason != "" || !row:
		return reason
	case r.in.Remaining() > 0:
		return fmt.Sprintf("malformed Avro: %d unexpected bytes after the record", r.in.Remaining())
	}
	return r.d.endRow(len(b))
}

func (r *avroRows) value(s *avroStep, depth int) (reason string) {
	n, t := s.node, s.typ
	switch {
	case n == nil:
		r.in.skip(t, depth)
		return ""
	case t.Kind == avroschema.Union:
		if i := r.in.index(len(t.Options), "union branch"); i >= 0 {
			return r.value(&s.children[i], depth+1)
		}
		return ""
	case n.items != nil || t.Kind == avroschema.Map && (len(n.children) > 0 || r.d.keepsUnknown(n)):
		return r.document(s, depth)
	}
	at := r.in.b
	for _, to := range n.targets {
		if r.in.b = at; to.keepsNested(n) {
			r.in.skip(t, depth)
		} else if reason = r.in.fill(t, to.beginValue(), depth); reason != "" && r.d.beginMisfit(to) {
			r.in.b = at
			reason = r.unknown(t, depth)
		} else if reason = to.rejection(reason); reason == "" {
			reason = to.addCopy(n)
		}
		if reason != "" {
			return reason
		}
	}
	if len(s.children) == 0 && len(n.targets) > 0 {
		return ""
	}
	if r.in.b = at; len(s.children) == 0 {
		r.in.skip(t, depth)
	}
	for i := 0; i < len(s.children) && reason == "" && r.in.Err == nil; i++ {
		kid := &s.children[i]
		if dbz := r.d.changes; dbz != nil && n == &r.d.root && kid.node != nil && r.atPlaceholder(kid.typ) {
			reason = dbz.noteUnchanged(kid.node)
			r.in.skip(kid.typ, depth+1)
		} else if kid.node == nil && r.d.beginUnknown(n, t.Fields[i].Name) {
			reason = r.unknown(kid.typ, depth+1)
		} else {
			reason = r.value(kid, depth+1)
		}
	}
	return reason
}

// unknown reads a value and appends it to the row's unknown fields, after its name.
func (r *avroRows) unknown(t *avroschema.Type, depth int) (reason string) {
	text, reason := r.in.toJSON(t, false, depth)
	root := r.d.root.at
	if root.unknown = append(root.unknown, text...); len(root.unknown) > maxTextBytes {
		r.in.fail(errLongText)
	}
	return reason
}

// atPlaceholder reports whether the next value is Debezium's placeholder for an unchanged value.
func (r *avroRows) atPlaceholder(t *avroschema.Type) bool {
	ahead := AvroReader{b: r.in.b[:min(len(r.in.b), maxPlaceholderBytes)], steps: maxPlaceholderBytes, json: r.in.json}
	switch t = ahead.begin(t, 0); t.Kind {
	case avroschema.Array, avroschema.Map:
		text, _ := ahead.toJSON(t, false, 0)
		r.in.json = ahead.json // keep the buffer
		return isPlaceholder(text)
	case avroschema.String, avroschema.Bytes:
		b := ahead.Sized()
		return slices.ContainsFunc(placeholderStrings, func(s string) bool { return s == string(b) }) || string(b) == placeholderMap
	}
	return false
}

// document converts an Avro value to JSON and passes it to the JSON decoder. It is used for maps
// whose keys are columns, and for unnested arrays.
func (r *avroRows) document(s *avroStep, depth int) (reason string) {
	text, reason := r.in.toJSON(s.typ, true, depth)
	if r.d.Typed = true; reason == "" {
		return r.d.readValue(text, s.node)
	}
	return reason
}

// avroEnvelope is the decoding plan for a Debezium change event.
type avroEnvelope struct {
	fields []avroschema.Field
	// Indexes into fields; source and transaction are -1 if absent.
	before, after, op, source, transaction int
	// rows holds the decoding plans of the before and after row images.
	rows [2]avroStep
	// starts holds the start of each field in the current record.
	starts [][]byte
}

// planEnvelope builds the decoding plan for a Debezium change event. It returns nil if the schema
// describes events that Debezium has flattened to plain rows.
func (d *jsonDecoder) planEnvelope(t *avroschema.Type) *avroEnvelope {
	at := func(name string) int {
		return slices.IndexFunc(t.Fields, func(f avroschema.Field) bool { return f.Name == name })
	}
	e := &avroEnvelope{fields: t.Fields, before: at("before"), after: at("after"), op: at("op"), source: at("source"), transaction: at("transaction")}
	if e.before < 0 || e.after < 0 || e.op < 0 || !isAvroText(t.Fields[e.op].Type) {
		return nil
	}
	e.rows = [2]avroStep{d.planAvro(t.Fields[e.before].Type, &d.root), d.planAvro(t.Fields[e.after].Type, &d.root)}
	e.starts = make([][]byte, len(t.Fields))
	return e
}

// isAvroText reports whether t is a string, which may be optional.
func isAvroText(t *avroschema.Type) bool {
	return t.Kind == avroschema.String || slices.ContainsFunc(t.Options, func(o *avroschema.Type) bool { return o.Kind == avroschema.String })
}

// change decodes a Debezium event. row is false if the event produces no row.
func (r *avroRows) change() (row bool, reason string) {
	e := r.envelope
	for i := range e.fields {
		e.starts[i] = r.in.b
		r.in.skip(e.fields[i].Type, 1)
	}
	end := r.in.b
	if r.seek(e.op).Kind != avroschema.String {
		return false, "the change event has no operation"
	}
	op := r.in.Sized()
	if string(op) == opMessage {
		return false, ""
	}
	dbz := r.d.changes
	dbz.source = sourceInfo{}
	r.readBlock(e.source, &dbz.source)
	r.readBlock(e.transaction, &dbz.source)
	kind := dbz.begin(op)
	defer dbz.end()
	body, at := &e.rows[1], e.after
	if kind == ingest.ChangeDelete {
		body, at = &e.rows[0], e.before
	}
	switch t := r.seek(at); {
	case kind == ingest.ChangeTruncate:
	case t.Kind == avroschema.Null:
		reason = dbz.noRow(e.fields[at].Name)
	case t.Kind == avroschema.String:
		reason = dbz.mongoDocument(r.in.Sized())
	default:
		r.in.b = e.starts[at]
		reason = r.value(body, 1)
	}
	if reason != "" {
		return false, reason
	}
	r.in.b = end
	return true, dbz.fillMetadata(op)
}

// seek moves to the value of a field of the current change event, and returns its type.
func (r *avroRows) seek(field int) *avroschema.Type {
	r.in.b = r.envelope.starts[field]
	return r.in.begin(r.envelope.fields[field].Type, 1)
}

// readBlock adds a block of the current change event, which is known to be well-formed, to info.
func (r *avroRows) readBlock(field int, info *sourceInfo) {
	if field < 0 {
		return
	}
	for _, f := range r.seek(field).Fields {
		switch t := r.in.begin(f.Type, 2); t.Kind {
		case avroschema.String:
			info.set(f.Name, r.in.Sized())
		case avroschema.Int, avroschema.Long:
			info.set(f.Name, strconv.AppendInt(nil, r.in.Long(), 10))
		default:
			r.in.skip(t, 2)
		}
	}
}

// targetsOf returns the columns that are filled from the given record key.
func (n *node) targetsOf(key string) []*target {
	if kid := n.find([]byte(key)); kid != nil {
		return kid.targets
	}
	return nil
}
