package decode

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode/jsonscan"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// debezium decodes Debezium's change events: in Avro, or in JSON with an embedded schema, a JSON
// Schema from a registry, or none. An event becomes the source row after the change, or before it for a delete. A TRUNCATE
// becomes a row without values. Events that Debezium has flattened are read as they are.
//
// The decoder does not apply a change. It describes each event in Decoded.Changes, and fills the
// fields __deleted, __op and __source_ts_ms as Debezium's flattening does.
type debezium struct {
	d       *jsonDecoder
	strict  []*target       // columns in which an invalid value rejects the event, except in a delete
	changes []ingest.Change // one entry per record of the current batch
	// schemas caches embedded schemas by their text, which repeats in every event.
	schemas      map[string]*connectType
	schemaValues int            // total size of schemas
	source       sourceInfo     // of the current event
	flattened    *ingest.Change // the latest event of the batch that is a plain row
	text         *Filler        // formats values that are stored inside a JSON array
}

const (
	changeDeleted = "__deleted"
	changeKind    = "__op"
	changeTime    = "__source_ts_ms"

	opSnapshot = "r"
	opMessage  = "m" // a logical decoding message, which changes no row

	maxCachedSchemas = 16
)

// IsChangeField reports whether the Debezium decoder fills a field from an event's metadata
// instead of the source row.
func IsChangeField(f *schema.Field) bool {
	return DescribesOperation(f) || readsKey(f, changeTime)
}

// DescribesOperation reports whether the Debezium decoder fills a field with the event's __deleted
// or __op metadata.
func DescribesOperation(f *schema.Field) bool {
	return readsKey(f, changeDeleted) || readsKey(f, changeKind)
}

func readsKey(f *schema.Field, key string) bool {
	keys, err := PathKeys(f)
	return err == nil && len(keys) == 1 && keys[0] == key
}

// NewDebezium returns a decoder of Debezium's change events for a schema.
func NewDebezium(s *schema.Schema, opt Options) (ingest.Decoder, error) {
	d, err := newDecoder(s, opt)
	if err != nil {
		return nil, err
	}
	dbz := &debezium{d: d, schemas: map[string]*connectType{}}
	d.changes, d.plain = dbz, dbz
	for _, t := range d.targets {
		if !t.lenient {
			dbz.strict = append(dbz.strict, t)
		}
	}
	dbz.text, err = NewFiller(&schema.Field{Name: "element", Type: schema.Text}, Options{})
	return dbz, err
}

// Decode implements ingest.Decoder.
func (dbz *debezium) Decode(records []ingest.Record, out *ingest.Decoded) {
	dbz.changes, dbz.flattened = dbz.changes[:0], nil
	for i := range records {
		change := ingest.Change{Time: records[i].Timestamp}
		if records[i].Value == nil && records[i].RejectReason == "" {
			change.Op, change.KeyOnly = ingest.ChangeTombstone, true
		}
		dbz.changes = append(dbz.changes, change)
	}
	dbz.d.Decode(records, out)
	out.Changes = dbz.changes
}

func (dbz *debezium) current() *ingest.Change { return &dbz.changes[dbz.d.recordIndex] }

// begin starts an event with the given operation code. The caller must have filled in dbz.source, and must
// call end.
func (dbz *debezium) begin(op []byte) ingest.ChangeOp {
	change := dbz.current()
	change.Snapshot = string(op) == opSnapshot
	change.WAL = dbz.source.walPosition(change.Snapshot)
	dbz.source.describeTransaction(change)
	if !change.Snapshot {
		// A snapshot's position can be after changes that it does not include, because their transactions
		// were still open.
		change.Position = dbz.source.position()
	}
	if millis, known := dbz.source.commitMillis(); known {
		change.Time = millis * 1000
	}
	switch string(op) {
	case "c", opSnapshot:
		change.Op = ingest.ChangeInsert
	case "t":
		change.Op = ingest.ChangeTruncate
	case "d":
		// A delete needs only its key. Debezium fills other NOT NULL columns with dummy values,
		// such as "" for a UUID, which must not get the event rejected.
		change.Op = ingest.ChangeDelete
		dbz.setLenient(true)
	}
	return change.Op
}

func (dbz *debezium) end() {
	if dbz.current().Op == ingest.ChangeDelete {
		dbz.setLenient(false)
	}
}

func (dbz *debezium) setLenient(lenient bool) {
	for _, t := range dbz.strict {
		t.lenient = lenient
	}
}

// noRow returns the rejection reason for an event that lacks the row in the given field. A table with a
// key can still apply a delete, by the record's key.
func (dbz *debezium) noRow(field string) (reason string) {
	change := dbz.current()
	change.KeyOnly = change.Op == ingest.ChangeDelete
	if reason = "the change event has no row in field " + field; dbz.source.isMongoDB() && !change.KeyOnly {
		reason += "; set capture.mode=change_streams_update_full on the connector"
	}
	return reason
}

// fillMetadata fills the columns that describe the event.
func (dbz *debezium) fillMetadata(op []byte) (reason string) {
	change := dbz.current()
	removes := change.Op == ingest.ChangeDelete || change.Op == ingest.ChangeTruncate
	if change.Op == ingest.ChangeTruncate && len(dbz.d.levels) > 1 {
		return "TRUNCATE is not supported for a table that unnests arrays into rows"
	}
	fill := func(key string, put func(*Filler) string) {
		for _, t := range dbz.d.root.targetsOf(key) {
			if reason == "" {
				reason = t.rejection(put(t.beginValue()))
			}
		}
	}
	fill(changeDeleted, func(f *Filler) string { return f.Bool(removes) })
	fill(changeKind, func(f *Filler) string { return f.Cell(op) })
	if millis, known := dbz.source.commitMillis(); known {
		fill(changeTime, func(f *Filler) string {
			if f.e.op == opInstant { // the unit is known, so the column's format and the test for plausibility do not apply
				return f.Instant(millis * 1000)
			}
			return f.Int(millis)
		})
	}
	return reason
}

// noteFlattened handles an event that Debezium has flattened to a plain row. It marks the event as
// a delete if the row's __deleted column is true.
func (dbz *debezium) noteFlattened() {
	dbz.flattened = dbz.current()
	for _, t := range dbz.d.root.targetsOf(changeDeleted) {
		if row := t.at.row; t.vec.N > row && t.op == opBool && t.elem == nil && !t.vec.IsNull(row) && t.vec.Bools[row] {
			dbz.current().Op = ingest.ChangeDelete
		}
	}
}

// retryFlattenedDelete decodes a rejected record again as a delete, whose dummy values must not get it rejected
// (see begin), and reports whether it is one. A flattened event says so only in __deleted, after those values.
func (dbz *debezium) retryFlattenedDelete(r *ingest.Record) bool {
	change := dbz.current()
	if dbz.flattened != change || len(dbz.d.root.targetsOf(changeDeleted)) == 0 {
		return false
	}
	before := *change
	dbz.setLenient(true)
	defer dbz.setLenient(false)
	if dbz.d.decodeRecord(r) == "" && change.Op == ingest.ChangeDelete {
		return true
	}
	dbz.d.discardRecord()
	*change = before
	return false
}

// noteUnchanged marks the columns at and below n as unchanged by the current event. It is called
// when Debezium has sent a placeholder instead of the value.
func (dbz *debezium) noteUnchanged(n *node) (reason string) {
	if n.unnests {
		return n.key + ": the event omits this unchanged array, so it cannot be unnested into rows"
	}
	change := dbz.current()
	for _, t := range n.leaves {
		if !slices.Contains(change.Unchanged, t.column) {
			change.Unchanged = append(change.Unchanged, t.column)
		}
	}
	return ""
}

// PostgreSQL does not log a TOASTed value that an UPDATE leaves unchanged. Debezium sends a
// placeholder instead, converted to the type of the column.
const (
	placeholder     = "__debezium_unavailable_value"
	placeholderMap  = `{"` + placeholder + `":"` + placeholder + `"}` // the form used for hstore columns
	placeholderUUID = "b68a35a7-17ad-35b3-af2a-ae46edb4545a"

	maxPlaceholderBytes = 192
)

// placeholderStrings holds the placeholder as text, and as the string forms of binary.handling.mode.
var placeholderStrings = []string{placeholder, base64.StdEncoding.EncodeToString([]byte(placeholder)), hex.EncodeToString([]byte(placeholder))}

// placeholders holds each form of Debezium's placeholder for an unchanged value, as compact JSON.
var placeholders = func() map[string]bool {
	forms := map[string]bool{placeholderMap: true, strconv.Quote(placeholderMap): true, `["` + placeholderUUID + `"]`: true}
	raw := []byte(placeholder)
	for _, s := range placeholderStrings {
		forms[`"`+s+`"`], forms[`["`+s+`"]`] = true, true
	}
	integers := bytes.ReplaceAll(fmt.Append(nil, raw), []byte(" "), []byte(","))
	forms[string(integers)] = true
	return forms
}()

// isPlaceholder reports whether a valid JSON value is Debezium's placeholder for an unchanged
// value.
func isPlaceholder(value []byte) bool {
	if len(value) < len(placeholder) || len(value) > maxPlaceholderBytes {
		return false
	}
	if value[0] != '"' {
		var buf [maxPlaceholderBytes]byte
		value = jsonscan.Compact(buf[:0], value)
	}
	return placeholders[string(value)]
}

// jsonEvent holds the members of a JSON object that matter for a change event.
type jsonEvent struct {
	schema, payload           []byte
	op, before, after, source []byte
	transaction               []byte
	unwrapped                 bool // true if the object has members other than schema and payload
}

// parse splits a JSON object into its members. It returns false unless b is exactly one well-formed
// object.
func (e *jsonEvent) parse(s *jsonscan.Scanner, b []byte) bool {
	*e = jsonEvent{}
	end := s.Members(b, jsontext.SkipSpace(b, 0), func(key, value []byte) bool {
		switch string(key) {
		case "schema":
			e.schema = value
			return true
		case "payload":
			e.payload = value
			return true
		case "op":
			e.op = value
		case "before":
			e.before = value
		case "after":
			e.after = value
		case "source":
			e.source = value
		case "transaction":
			e.transaction = value
		}
		e.unwrapped = true
		return true
	})
	return end >= 0 && jsontext.SkipSpace(b, end) == len(b)
}

// isEnvelope distinguishes a change event from a flattened row that has a column named op.
func (e *jsonEvent) isEnvelope() bool {
	return len(e.op) == 3 && e.op[0] == '"' && (isObject(e.before) || isObject(e.after) || isObject(e.source))
}

func isObject(value []byte) bool { return len(value) > 0 && value[0] == '{' }

// read implements valueReader, for events in JSON.
func (dbz *debezium) read(b []byte) string { return dbz.readTyped(b, nil) }

// typedEvents reads events in JSON whose schema is in a registry.
type typedEvents struct {
	dbz *debezium
	typ *connectType
}

func (r typedEvents) read(b []byte) string { return r.dbz.readTyped(b, r.typ) }

// readTyped reads an event in JSON. typ is its schema, or nil if the event has to bring its own.
func (dbz *debezium) readTyped(b []byte, typ *connectType) (reason string) {
	var e jsonEvent
	size := len(b)
	if !e.parse(&dbz.d.Scanner, b) {
		if reason = dbz.d.read(b); reason == "" && (e.payload != nil || e.isEnvelope()) {
			return "record contains more than one change event"
		}
		return reason
	}
	if !e.unwrapped && string(e.payload) == "null" {
		dbz.current().Op, dbz.current().KeyOnly = ingest.ChangeTombstone, true // old converters wrap a tombstone
		return ""
	}
	if !e.unwrapped && isObject(e.payload) {
		if typ, reason = dbz.schemaOf(e.schema); reason != "" {
			return reason
		}
		b = e.payload
		e.parse(&dbz.d.Scanner, b)
	}
	dbz.d.root.at.begin()
	switch {
	case !e.isEnvelope():
		reason = dbz.value(bytes.TrimSpace(b), typ, &dbz.d.root)
		dbz.noteFlattened()
	case string(e.op[1:2]) == opMessage:
		return ""
	default:
		reason = dbz.envelope(&e, typ)
	}
	if reason == "" {
		reason = dbz.d.endRow(size)
	}
	return reason
}

// readBlock adds the source block or the transaction block of an event, if present, to dbz.source.
func (dbz *debezium) readBlock(block []byte) {
	if !isObject(block) {
		return
	}
	dbz.d.Members(block, 0, func(key, value []byte) bool {
		if value[0] != 'n' {
			dbz.source.set(string(key), bytes.Trim(value, `"`))
		}
		return true
	})
}

func (dbz *debezium) envelope(e *jsonEvent, typ *connectType) (reason string) {
	dbz.source = sourceInfo{}
	dbz.readBlock(e.source)
	dbz.readBlock(e.transaction)
	op := e.op[1:2]
	kind := dbz.begin(op)
	defer dbz.end()
	name, row := "after", e.after
	if kind == ingest.ChangeDelete {
		name, row = "before", e.before
	}
	switch {
	case kind == ingest.ChangeTruncate:
	case isObject(row):
		reason = dbz.value(row, typ.field([]byte(name)), &dbz.d.root)
	case len(row) > 0 && row[0] == '"':
		reason = dbz.mongoDocument(jsonscan.Unescape(nil, row[1:len(row)-1]))
	default:
		reason = dbz.noRow(name)
	}
	if reason != "" {
		return reason
	}
	return dbz.fillMetadata(op)
}

func (dbz *debezium) schemaOf(text []byte) (typ *connectType, reason string) {
	if !isObject(text) {
		return nil, ""
	}
	if typ = dbz.schemas[string(text)]; typ != nil {
		return typ, ""
	}
	values := countSchemaValues(text)
	if values > maxSchemaValues {
		return nil, errLargeSchema.Error()
	}
	typ = &connectType{}
	if err := json.Unmarshal(text, typ); err != nil {
		return nil, "malformed schema in the change event: " + err.Error()
	}
	typ.index()
	if dbz.schemaValues += values; len(dbz.schemas) == maxCachedSchemas || dbz.schemaValues > maxSchemaValues {
		dbz.schemaValues = values
		clear(dbz.schemas)
	}
	dbz.schemas[string(text)] = typ
	return typ, ""
}

// value reads a valid JSON value into the columns at and below n. typ is nil without a schema.
func (dbz *debezium) value(b []byte, typ *connectType, n *node) (reason string) {
	d := dbz.d
	hasPaths := len(n.children) > 0 || n.items != nil
	switch {
	case n != &d.root && (typ == nil || !typ.logical || b[0] == 'n'):
		return d.readValue(b, n)
	case hasPaths && b[0] == '"' && typ.Name == connectJSON:
		doc := bytes.TrimSpace(jsonscan.Unescape(nil, b[1:len(b)-1]))
		if d.Skip(doc, 0, 0) != len(doc) {
			return n.key + ": the value is not valid JSON"
		}
		return d.readValue(doc, n)
	case b[0] == '{' && (len(n.children) > 0 || n == &d.root):
		reason = dbz.fields(b, typ, n)
	case b[0] == '[' && n.items != nil:
		reason = d.EachElement(b, func(element []byte) string {
			n.items.at.begin()
			reason := dbz.value(element, typ.Items, n.items)
			if n.items.at.filled = 0; reason == "" && !d.end(n.items.at) {
				return d.reason()
			}
			return reason
		})
	}
	for _, t := range n.targets {
		if reason == "" {
			reason = cmp.Or(t.rejection(dbz.fill(t.beginValue(), b, typ)), t.addCopy(n))
		}
	}
	return reason
}

// fields reads the members of an object.
func (dbz *debezium) fields(b []byte, typ *connectType, n *node) (reason string) {
	d := dbz.d
	d.objects++
	object, members := d.objects, 0
	d.Members(b, 0, func(key, value []byte) bool {
		members++
		kid := d.lookup(n, key)
		if kid != nil {
			if kid.exactIn = object; kid.foreign {
				kid = d.aliased(n, kid, object, b, 0)
			}
		}
		switch {
		case kid == nil:
		case n == &d.root && isPlaceholder(value):
			reason = dbz.noteUnchanged(kid)
		default:
			reason = dbz.value(value, typ.field(key), kid)
		}
		return reason == ""
	})
	if reason == "" && n == &d.root && typ != nil && members < len(typ.Fields) {
		return dbz.fillOmitted(b, typ, object)
	}
	return reason
}

// fillOmitted reads null for the fields that the schema of a row declares and the row b lacks. The
// converter of the AWS Glue Schema Registry omits null fields, whose columns must not get their DEFAULT.
func (dbz *debezium) fillOmitted(b []byte, typ *connectType, object uint64) string {
	d := dbz.d
	for _, f := range typ.Fields {
		if f == nil {
			continue
		}
		kid := d.lookup(&d.root, []byte(f.Field))
		if kid == nil || kid.exactIn == object {
			continue
		}
		if kid.foreign {
			kid = d.aliased(&d.root, kid, object, b, 0)
		}
		if kid != nil && len(kid.targets) > 0 {
			if reason := d.readValue(jsonNull, kid); reason != "" {
				return reason
			}
		}
	}
	return ""
}

var jsonNull = []byte("null")

// fill appends a valid JSON value to a column, converted according to its type.
func (dbz *debezium) fill(f *Filler, b []byte, typ *connectType) string {
	switch {
	case b[0] == 'n':
		return f.Null()
	case typ == nil || !typ.logical:
		return f.Document(b)
	case b[0] == '[' && f.List() && !f.inList:
		f.BeginList()
		return f.EndList(dbz.d.EachElement(b, func(element []byte) string {
			if !f.e.addElement() {
				return reasonManyValues
			}
			return dbz.fill(f, element, typ.Items)
		}))
	case b[0] == '[' && f != dbz.text:
		return dbz.fillArrayAsJSON(f, b, typ.Items)
	}
	return typ.fillScalar(f, b)
}

// fillArrayAsJSON stores an array of a logical type in a column that is not an array.
func (dbz *debezium) fillArrayAsJSON(f *Filler, b []byte, items *connectType) string {
	doc := []byte{'['}
	reason := dbz.d.EachElement(b, func(element []byte) string {
		doc = AppendComma(doc, len(doc) > 1)
		dbz.text.Reset()
		if reason := dbz.fill(dbz.text, element, items); reason != "" {
			return reason
		}
		switch v := dbz.text.Finish(); {
		case v.IsNull(0):
			doc = append(doc, "null"...)
		case items != nil && (items.Name == connectJSON || items.Name == connectDecimal || items.Name == connectVariableDecimal):
			doc = append(doc, v.Bytes(0)...)
		default:
			doc = AppendQuoted(doc, v.Bytes(0))
		}
		return ""
	})
	if reason != "" {
		return reason
	}
	return f.Document(append(doc, ']'))
}
