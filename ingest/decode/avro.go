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
	if d.changes != nil {
		r.envelope = d.planEnvelope(t)
	}
	if r.envelope == nil {
		r.root = d.planAvro(t, &d.root)
	}
	return r, nil
}

// planAvro builds the plan for decoding Avro type t into the columns at and below n. It terminates
// even if t is recursive, because the tree of column paths is finite.
func (d *jsonDecoder) planAvro(t *avroschema.Type, n *node) avroStep {
	s := avroStep{typ: t, node: n}
	if n == nil {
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
	var err error
	if r.addsDefaults {
		r.in.Reset(b)
		if r.resolved, err = r.in.appendWithDefaults(r.resolved[:0], r.root.typ, 0); err != nil {
			return "malformed Avro: " + err.Error()
		}
		b = append(r.resolved, r.in.b...) // surplus bytes are rejected below
	}
	r.in.Reset(b)
	r.d.root.at.begin()
	row := true
	if r.envelope != nil {
		row, reason, err = r.change()
	} else if reason, err = r.value(&r.root, 0); r.d.changes != nil {
		r.d.changes.noteFlattened()
	}
	switch {
	case err != nil:
		return "malformed Avro: " + err.Error()
	case reason != "" || !row:
		return reason
	case r.in.Remaining() > 0:
		return fmt.Sprintf("malformed Avro: %d unexpected bytes after the record", r.in.Remaining())
	}
	if reason := r.d.endRow(); reason != "" {
		return reason
	}
	return r.d.checkExpansion(len(b))
}

func (r *avroRows) value(s *avroStep, depth int) (reason string, err error) {
	n, t := s.node, s.typ
	switch {
	case n == nil:
		return "", r.in.Skip(t, depth)
	case t.Kind == avroschema.Union:
		i, err := r.in.Branch(t)
		if err != nil {
			return "", err
		}
		return r.value(&s.children[i], depth+1)
	case n.items != nil || t.Kind == avroschema.Map && (len(n.children) > 0 || r.d.keepsUnknown(n)):
		return r.document(s, depth)
	}
	at := r.in.b
	for _, to := range n.targets {
		if r.in.b = at; to.keepsNested(n) {
			if err := r.in.Skip(t, depth); err != nil {
				return "", err
			}
			continue
		}
		if reason, err = r.in.Fill(t, to.beginValue(), depth); err != nil {
			return "", err
		}
		if reason != "" && r.d.beginMisfit(to) {
			r.in.b = at
			reason, err = r.unknown(t, depth)
		} else {
			reason = to.rejection(reason)
		}
		if reason != "" || err != nil {
			return reason, err
		}
	}
	if len(s.children) == 0 && len(n.targets) > 0 {
		return "", nil
	}
	if r.in.b = at; len(s.children) == 0 {
		return "", r.in.Skip(t, depth)
	}
	for i := 0; i < len(s.children) && reason == "" && err == nil; i++ {
		kid := &s.children[i]
		if dbz := r.d.changes; dbz != nil && n == &r.d.root && kid.node != nil && r.atPlaceholder(kid.typ) {
			reason, err = dbz.noteUnchanged(kid.node), r.in.Skip(kid.typ, depth+1)
		} else if kid.node == nil && r.d.beginUnknown(n, t.Fields[i].Name) {
			reason, err = r.unknown(kid.typ, depth+1)
		} else {
			reason, err = r.value(kid, depth+1)
		}
	}
	return reason, err
}

// unknown reads a value and appends it to the row's unknown fields, after its name.
func (r *avroRows) unknown(t *avroschema.Type, depth int) (reason string, err error) {
	text, reason, err := r.in.toJSON(t, false, depth)
	root := r.d.root.at
	if root.unknown = append(root.unknown, text...); len(root.unknown) > maxTextBytes {
		return "", errLongText
	}
	return reason, err
}

// atPlaceholder reports whether the next value is Debezium's placeholder for an unchanged value.
func (r *avroRows) atPlaceholder(t *avroschema.Type) bool {
	var ahead AvroReader
	ahead.Reset(r.in.b[:min(len(r.in.b), maxPlaceholderBytes)])
	if t.Kind == avroschema.Union {
		i, err := ahead.Branch(t)
		if err != nil {
			return false
		}
		t = t.Options[i]
	}
	if t.Kind == avroschema.Array || t.Kind == avroschema.Map {
		ahead.steps, ahead.json = maxPlaceholderBytes, r.in.json
		text, _, err := ahead.toJSON(t, false, 0)
		r.in.json = ahead.json // keep the buffer
		return err == nil && isPlaceholder(text)
	}
	if t.Kind != avroschema.String && t.Kind != avroschema.Bytes {
		return false
	}
	b, err := ahead.sized()
	return err == nil && (string(b) == placeholder || string(b) == placeholderMap)
}

// document converts an Avro value to JSON and passes it to the JSON decoder. It is used for maps
// whose keys are columns, and for unnested arrays.
func (r *avroRows) document(s *avroStep, depth int) (reason string, err error) {
	text, reason, err := r.in.toJSON(s.typ, true, depth)
	if reason != "" || err != nil {
		return reason, err
	}
	if r.d.Typed = true; r.d.member(text, 0, s.node, 0) < 0 {
		return r.d.reason(), nil
	}
	return "", nil
}

// avroEnvelope is the decoding plan for a Debezium change event.
type avroEnvelope struct {
	fields []avroschema.Field
	// Indexes into fields; source is -1 if absent.
	before, after, op, source int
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
	e := &avroEnvelope{fields: t.Fields, before: at("before"), after: at("after"), op: at("op"), source: at("source")}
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
func (r *avroRows) change() (row bool, reason string, err error) {
	e := r.envelope
	for i := range e.fields {
		e.starts[i] = r.in.b
		if err := r.in.Skip(e.fields[i].Type, 1); err != nil {
			return false, "", err
		}
	}
	end := r.in.b
	if r.in.b = e.starts[e.op]; r.in.resolve(e.fields[e.op].Type).Kind != avroschema.String {
		return false, "the change event has no operation", nil
	}
	op, err := r.in.sized()
	if err != nil || string(op) == opMessage {
		return false, "", err
	}
	dbz := r.d.changes
	dbz.source = r.sourceInfo()
	kind := dbz.begin(op)
	defer dbz.end()
	body, at := &e.rows[1], e.after
	if kind == ingest.ChangeDelete {
		body, at = &e.rows[0], e.before
	}
	if kind != ingest.ChangeTruncate {
		ahead := AvroReader{b: e.starts[at]}
		switch r.in.b = ahead.b; ahead.resolve(body.typ).Kind {
		case avroschema.Null:
			reason = dbz.noRow(e.fields[at].Name)
		case avroschema.String:
			var document []byte
			if document, err = ahead.sized(); err == nil {
				reason = dbz.mongoDocument(document)
			}
		default:
			reason, err = r.value(body, 1)
		}
		if reason != "" || err != nil {
			return false, reason, err
		}
	}
	r.in.b = end
	return true, dbz.fillMetadata(op), nil
}

// sourceInfo reads the source block of the current change event, which is known to be well-formed.
func (r *avroRows) sourceInfo() (info sourceInfo) {
	e := r.envelope
	if e.source < 0 {
		return info
	}
	var in AvroReader
	in.Reset(e.starts[e.source])
	for _, f := range in.resolve(e.fields[e.source].Type).Fields {
		var text []byte
		var err error
		switch t := in.resolve(f.Type); t.Kind {
		case avroschema.String:
			text, err = in.sized()
		case avroschema.Int, avroschema.Long:
			var v int64
			v, err = in.long()
			text = strconv.AppendInt(nil, v, 10)
		default:
			err = in.Skip(t, 1)
		}
		if err != nil {
			break
		}
		if text != nil {
			info.set(f.Name, text)
		}
	}
	return info
}

// resolve returns the type of the next value. If t is a union, it reads the branch.
func (a *AvroReader) resolve(t *avroschema.Type) *avroschema.Type {
	if t.Kind != avroschema.Union {
		return t
	}
	if i, err := a.Branch(t); err == nil {
		return t.Options[i]
	}
	return t
}

// targetsOf returns the columns that are filled from the given record key.
func (n *node) targetsOf(key string) []*target {
	if kid := n.find([]byte(key)); kid != nil {
		return kid.targets
	}
	return nil
}
