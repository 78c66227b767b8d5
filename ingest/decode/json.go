package decode

import (
	"bytes"
	"cmp"
	"fmt"
	"strconv"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode/jsonscan"
	"github.com/alluviumdb/alluvium/ingest/payload"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsonb"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/json/ndjson"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// jsonDecoder decodes JSON records directly into column vectors. The other formats reuse its
// columns and path tree through valueReader.
//
// A record is a sequence of objects or arrays of objects, and each object is a row. Records are
// atomic: one invalid row rejects the whole record. The last duplicate key wins, as in PostgreSQL's
// jsonb. Unknown keys are skipped, but the whole record must be well-formed JSON (RFC 8259) in
// valid UTF-8, without unpaired surrogates.
//
// A path with [*] unnests an array into one row per element. The columns of each array depth form a
// level.
//
// INVARIANT: while an element is being read, each column of its level has level.row values, or one
// more if its value has been seen. The end method pads the shorter columns.
type jsonDecoder struct {
	jsonscan.Scanner
	schema   *schema.Schema
	root     node
	targets  []*target
	cols     []*column.Vector
	variable []*column.Vector // variable-size vectors of cols: strings and list elements
	maxBytes int
	unknown  func(key []byte)
	// requireMatch rejects a row in which no field matches a column (Options.RequireMatch).
	requireMatch bool
	exported     bool // Options.Exported
	alwaysTyped  bool // Options.Typed

	// Name matching state (see name_matching.go).
	objects     uint64 // counts the JSON objects read
	foreignKeys int
	unmatched   []string
	usedAlias   bool // a key of the current record matched only case-insensitively
	lookAhead   bool

	levels      []*level // the top level, then one per unnested array
	record      *ingest.Record
	recordIndex int // index of the current record in its batch
	// failed is the column whose value was rejected, or nil for malformed JSON.
	failed *target
	// value holds the unescaped form of the string being read.
	value   []byte
	rowsPer []uint32
	filled  []bool
	runs    []column.Encoded // output columns for Decoded.Runs; nil unless Options.Runs is set

	// plain decodes records that carry no schema registry ID. It is nil if those records are JSON.
	// readers caches a reader for each schema from the registry.
	plain       valueReader
	readers     map[*ingest.WriterSchema]valueReader
	readerBytes int // the total cachedBytes of the schemas in readers
	// changes decodes Debezium change events. It is nil for other record formats.
	changes *debezium
	avro    schema.AvroResolution
	// avroPlanSteps is the size of the plan that planAvro is building.
	avroPlanSteps int

	assigned []assignedValue // see splitRow
	file     fileBinding     // describes the file that the current record comes from
	parser   jsonb.Parser    // converts jsonb values; its growth limit is reset for each record
	scope    *scope
	growth   growth

	// Scratch space for typed JSON (see json_writer.go).
	typed      Filler
	typedValue column.Vector
	untagged   []byte
}

// NewJSON returns a JSON decoder for a schema. It fails on unsupported column types and paths.
func NewJSON(s *schema.Schema, opt Options) (ingest.Decoder, error) {
	d, err := newDecoder(s, opt)
	if err != nil {
		return nil, err
	}
	return d, nil
}

func newDecoder(s *schema.Schema, opt Options) (*jsonDecoder, error) {
	d := &jsonDecoder{maxBytes: opt.MaxRecordBytes, unknown: opt.Unknown, avro: opt.Avro, exported: opt.Exported, levels: []*level{{}}}
	d.schema, d.root.at, d.alwaysTyped = s, d.levels[0], opt.Typed
	d.growth.reserve, d.scope = opt.Reserve, newScope(&opt)
	d.MaxDepth = cmp.Or(opt.MaxDepth, DefaultMaxDepth)
	if opt.TimeColumn != "" && s.Index(opt.TimeColumn) < 0 {
		return nil, fmt.Errorf("time column %q is not in the schema", opt.TimeColumn)
	}
	for i := range s.Fields {
		if err := d.addField(&s.Fields[i], opt); err != nil {
			return nil, fmt.Errorf("field %q: %w", s.Fields[i].Name, err)
		}
	}
	d.root.seal()
	d.requireMatch = opt.RequireMatch && len(d.root.children) > 0
	if opt.Runs {
		d.runs = make([]column.Encoded, len(d.cols))
	}
	return d, nil
}

func (d *jsonDecoder) addField(f *schema.Field, opt Options) error {
	t, err := newTarget(f, opt)
	if err != nil {
		return err
	}
	t.column = len(d.cols)
	t.growth, t.scalar().growth, t.scalar().scope = &d.growth, &d.growth, d.scope
	if e := t.scalar(); e.typ.ID == schema.TypeJSONB && !e.unchecked {
		e.parser = &d.parser
	}
	d.targets = append(d.targets, t)
	d.cols = append(d.cols, t.vec)
	if t.elem != nil || t.vec.Kind() == schema.KindBytes {
		d.variable = append(d.variable, t.scalar().vec)
	}
	n := &d.root
	if f.Path == schema.UnknownFieldsPath {
		n.at.unknownColumn = t
	} else if !f.FromArrival {
		if n, err = d.addPath(f); err != nil {
			return err
		}
		n.targets = append(n.targets, t)
		if keys, err := PathKeys(f); err == nil {
			d.root.addFlatKey(t, keys, &opt)
		}
	}
	t.at = n.at
	t.at.targets = append(t.at.targets, t)
	t.at.width += int(column.RowWidth(t.typ))
	return nil
}

// addPath adds f's path to the tree and returns its last node.
func (d *jsonDecoder) addPath(f *schema.Field) (*node, error) {
	steps, err := pathSteps(f)
	if err != nil {
		return nil, err
	}
	n := &d.root
	for i, keys := range steps {
		if i > 0 {
			if n, err = d.items(n); err != nil {
				return nil, err
			}
		}
		for _, k := range keys {
			n = n.child(k)
		}
	}
	return n, nil
}

// Decode implements ingest.Decoder.
func (d *jsonDecoder) Decode(records []ingest.Record, out *ingest.Decoded) {
	for _, t := range d.targets {
		t.reset()
	}
	out.Rejected = out.Rejected[:0]
	d.rowsPer, d.growth.batch, d.growth.unreserved = d.rowsPer[:0], 0, 0
	for _, l := range d.levels {
		l.reset()
	}
	rows := d.levels[len(d.levels)-1]
	uneven := false
	for i := range records {
		d.recordIndex, d.usedAlias = i, false
		if reason := d.decodeRecord(&records[i]); reason != "" {
			if reason = d.retry(&records[i], reason); reason != "" {
				out.Rejected = append(out.Rejected, ingest.Rejected{Record: i, Reason: reason, Unreadable: d.file.unreadable})
			}
		}
		uneven = uneven || rows.row != rows.mark+1
		d.rowsPer = append(d.rowsPer, uint32(rows.row-rows.mark))
		for _, l := range d.levels {
			l.mark = l.row
		}
		if len(records) > 1 && d.overflows(&records[i], rows.row) {
			out.TooLarge = true
			return
		}
	}
	repeated := d.repeatedBytes(false)
	if out.TooLarge = len(records) > 1 && repeated > ingest.MaxRepeatedBytes || !d.growth.charge(repeated); out.TooLarge {
		return
	}
	d.filled = d.filled[:0]
	for _, t := range d.targets {
		NormalizeNulls(t.vec)
		d.filled = append(d.filled, t.vec.N > t.absent)
	}
	out.Filled, out.Unmatched = d.filled, d.unmatched
	for i := range d.runs {
		d.runs[i] = column.Encoded{N: rows.row, Values: d.cols[i]}
	}
	d.repeatOuterValues()
	out.Rows, out.Runs = column.Batch{N: rows.row, Cols: d.cols}, d.runs
	if d.runs != nil {
		out.Rows.Cols = nil
	}
	out.RecordRows = nil
	if uneven {
		out.RecordRows = d.rowsPer
	}
}

// retry discards the rows of a record that failed to decode. If one of its keys matched only
// case-insensitively, retry decodes the record again, giving exact matches precedence. It returns
// the rejection reason, or "" if the record is now accepted.
func (d *jsonDecoder) retry(r *ingest.Record, reason string) string {
	d.discardRecord()
	if d.changes != nil && d.changes.retryFlattenedDelete(r) {
		return ""
	}
	if !d.usedAlias {
		return reason
	}
	d.lookAhead = true
	reason = d.decodeRecord(r)
	if d.lookAhead = false; reason != "" {
		d.discardRecord()
	}
	return reason
}

func (d *jsonDecoder) discardRecord() {
	for _, l := range d.levels {
		l.truncate(l.mark)
	}
}

// readValue reads a JSON value within a record of another format into the columns at and below n.
func (d *jsonDecoder) readValue(b []byte, n *node) (reason string) {
	if d.member(b, 0, n, 1) < 0 {
		return d.reason()
	}
	return ""
}

// decodeRecord appends a record's rows. It returns a rejection reason, or "" on success.
func (d *jsonDecoder) decodeRecord(r *ingest.Record) string {
	if r.File != d.file.info {
		d.bindFile(r.File)
	}
	if d.file.invalid != nil {
		return d.file.invalid.Error()
	}
	b := r.Value
	if r.RejectReason != "" {
		return r.RejectReason
	}
	if b == nil {
		return "" // a tombstone (nil value) produces no row
	}
	if d.maxBytes > 0 && len(b) > d.maxBytes {
		return fmt.Sprintf("record of %d bytes exceeds the limit of %d bytes", len(b), d.maxBytes)
	}
	if d.growth.beginRecord(); !d.growth.charge(len(b)) {
		return reasonCanceled
	}
	d.record, d.failed, d.parser = r, nil, d.scope.newParser(len(b))
	if d.parser.Memory != nil {
		defer d.parser.Memory.Close()
	}
	d.Typed = d.alwaysTyped || r.File != nil && r.File.Row != nil
	switch {
	case r.Schema != nil && r.Schema.GlueID != "":
		// Package payload has already stripped the AWS Glue Schema Registry header.
		return d.readerOf(r.Schema).read(b)
	case r.Schema != nil:
		return d.readerOf(r.Schema).read(b[ingest.FrameBytes:])
	case d.plain != nil:
		return d.plain.read(b)
	}
	return d.read(b)
}

// read implements valueReader, for JSON.
func (d *jsonDecoder) read(b []byte) string {
	i := jsontext.SkipSpace(b, 0)
	if i == len(b) {
		return "record is empty"
	}
	for i < len(b) {
		if b[i] == '[' && len(d.root.targets) == 0 {
			i = d.Elements(b, i+1, 1, func(i int) int { return d.oneRow(b, i, 1) })
		} else {
			i = d.oneRow(b, i, 0)
		}
		if i < 0 {
			if reason := ingest.EnvelopeReason(b); reason != "" {
				return reason
			}
			if codec := payload.Detect(b); codec != "" {
				return "the record is compressed with " + codec + "; create the table with stream.compression = auto"
			}
			return d.reason()
		}
		i = jsontext.SkipSpace(b, i)
	}
	return d.checkExpansion(len(b))
}

// reason formats the recorded error after a parsing method has returned -1.
func (d *jsonDecoder) reason() string {
	switch d.failed {
	case nil:
		return fmt.Sprintf("malformed JSON at byte %d: %s", d.ErrPos, d.ErrMsg)
	case wholeRecord:
		return d.ErrMsg
	}
	return d.failed.name + ": " + d.ErrMsg
}

// reject records a conversion error for t and returns -1.
func (d *jsonDecoder) reject(t *target, msg string) int {
	d.failed, d.ErrMsg = t, msg
	return -1
}

// converted returns end, the position after a value of t, unless there is a reason to reject the value.
func (d *jsonDecoder) converted(t *target, end int, reason string) int {
	if reason != "" {
		return d.reject(t, reason)
	}
	return end
}

// oneRow reads the value of one row, which is an object unless a field takes
// the whole record (path "$").
func (d *jsonDecoder) oneRow(b []byte, i, depth int) int {
	if (i >= len(b) || b[i] != '{') && len(d.root.targets) == 0 {
		return d.Unexpected(b, i, "an object")
	}
	d.root.at.begin()
	switch {
	case bytes.HasPrefix(b[i:], []byte(ndjson.AnnotationPrefix)) && !d.Typed:
		i = d.annotatedRow(b, i, depth)
	case len(d.file.own) > 0:
		i = d.rowWithOwnColumns(b, i, depth)
	default:
		i = d.rowValue(b, i, depth)
	}
	if i < 0 || len(d.file.partitions) > 0 && !d.fillPartitions() || !d.end(d.root.at) {
		return -1
	}
	return i
}

// rowValue passes the value of a row to the columns.
func (d *jsonDecoder) rowValue(b []byte, i, depth int) int {
	switch {
	case len(d.root.targets) == 0:
		return d.object(b, i+1, &d.root, depth+1)
	// The whole record goes into a single jsonb column. Bypass d.branch, which would scan the
	// record twice.
	case len(d.targets) == 1 && d.targets[0].parser != nil:
		return d.member(b, i, &d.root, depth)
	}
	return d.branch(b, i, &d.root, depth)
}

// fillMissing appends NULL, the default or the arrival time to the columns that have no value for
// the current element. It returns false if the record must be rejected.
func (d *jsonDecoder) fillMissing(l *level) bool {
	matched := !d.needsValue(l)
	for _, t := range l.targets {
		switch {
		case t.vec.N > l.row:
			matched = true
		case t.fromArrival:
			if !t.appendArrival(d.record.Timestamp) {
				d.reject(t, "the record's timestamp is out of range")
				return false
			}
		default:
			if reason := t.replace(&t.omitted); reason != "" {
				d.reject(t, reason)
				return false
			}
		}
	}
	if !matched {
		d.reject(wholeRecord, "no field of the record matches a column")
	}
	return matched
}

// needsValue reports whether the current element of l matches the table only if a column of l has a value.
func (d *jsonDecoder) needsValue(l *level) bool {
	switch {
	case !d.requireMatch || l != d.root.at:
		return false
	case d.changes != nil: // a TRUNCATE event has no values, and a delete event may lack the unnested array
		return l.next == nil && d.changes.current().Op != ingest.ChangeTruncate
	}
	return l.next == nil || l.next.array.row != l.stamp // the unnested array is a match, even if it is empty
}

// wholeRecord stands for the failed column if a well-formed record is rejected as a whole.
var wholeRecord = &target{}

// object reads the members of an object after its opening brace.
func (d *jsonDecoder) object(b []byte, i int, n *node, depth int) int {
	if depth > d.MaxDepth {
		return d.TooDeep(i)
	}
	start := i - 1
	if i = jsontext.SkipSpace(b, i); i < len(b) && b[i] == '}' {
		return i + 1
	}
	d.objects++
	guess, object := &n.first, d.objects
	for {
		if i >= len(b) || b[i] != '"' {
			return d.Unexpected(b, i, "a key")
		}
		member := i
		i++
		kid := *guess
		if kid != nil && kid.quoted != "" && len(b)-i >= len(kid.quoted) && string(b[i:i+len(kid.quoted)]) == kid.quoted {
			i += len(kid.quoted)
		} else if key, end := d.unquote(b, member); end >= 0 { // the key differs from the predicted one
			kid, i = d.lookup(n, key), end
		} else {
			return -1
		}
		if i = d.Colon(b, i); i < 0 {
			return -1
		}
		entry := kid
		if kid != nil {
			*guess = kid
			guess = &kid.next
			if kid.exactIn = object; kid.foreign {
				kid = d.aliased(n, kid, object, b, start)
			}
		}
		if kid == nil {
			if i = d.Skip(b, i, depth); i >= 0 && d.keepsUnknown(n) && (entry == nil || entry.aliasOf == nil) {
				n.at.unknown = append(append(n.at.unknown, ','), b[member:i]...)
			}
		} else {
			i = d.member(b, i, kid, depth)
		}
		if i < 0 {
			return -1
		}
		// Fast path: handle the common separator without a call.
		if i < len(b) && b[i] == ',' {
			i = jsontext.SkipSpace(b, i+1)
			continue
		}
		var last bool
		if i, last = d.Comma(b, i, '}'); i < 0 || last {
			return i
		}
	}
}

// member reads the JSON value that corresponds to a node of the path trie.
func (d *jsonDecoder) member(b []byte, i int, n *node, depth int) int {
	if i >= len(b) {
		return d.Unexpected(b, i, "a value")
	}
	if len(n.targets) == 1 && len(n.children) == 0 && n.items == nil && !n.flat {
		return d.field(b, i, n.targets[0], depth)
	}
	return d.branch(b, i, n, depth)
}

// branch reads the JSON value for a node that has nested paths below it, or whose value goes into
// several columns.
func (d *jsonDecoder) branch(b []byte, i int, n *node, depth int) int {
	if d.scope.canceled(len(d.targets)) { // a duplicate key can reset every column
		return d.reject(wholeRecord, reasonCanceled)
	}
	duplicate := n.row == n.at.stamp
	if (len(n.children) > 0 || n.items != nil) && duplicate {
		d.discardDuplicate(n)
	}
	n.row = n.at.stamp
	var end int
	switch {
	case (len(n.children) > 0 || d.keepsUnknown(n)) && b[i] == '{':
		end = d.object(b, i+1, n, depth+1)
	case n.items != nil:
		end = d.unnest(b, i, n.items, depth)
	default:
		end = d.Skip(b, i, depth)
	}
	for _, t := range n.targets {
		if end < 0 {
			return -1
		}
		if duplicate || !t.keepsNested(n) {
			if (t != n.targets[0] || len(n.children) > 0) && !d.growth.add(t.copyBytes(b[i:end])) {
				return d.reject(t, reasonGrowth)
			}
			end = d.field(b, i, t, depth)
		}
	}
	return end
}

// discardDuplicate removes the values that an earlier occurrence of n's key added to the row.
func (d *jsonDecoder) discardDuplicate(n *node) {
	for _, t := range n.leaves {
		if t.vec.N > n.at.row {
			truncate(t.vec, n.at.row)
			n.at.filled--
		}
	}
	if n.unnests {
		n.at.next.drop()
	}
}

// field reads the value of a field into its column.
func (d *jsonDecoder) field(b []byte, i int, t *target, depth int) int {
	if t.vec.N > t.at.row {
		truncate(t.vec, t.at.row)
		t.at.filled--
	}
	t.at.filled++
	if t.probe {
		t.putBool(b[i] == 'n')
		return d.Skip(b, i, depth)
	}
	var end int
	if t.elem == nil {
		end = d.scalar(b, i, t, depth)
	} else {
		end = d.list(b, i, t, depth)
	}
	if end >= 0 || d.failed == nil {
		return end
	}
	misfit := d.beginMisfit(t)
	if !misfit && !t.tolerate() {
		return -1
	}
	d.failed = nil
	if end = d.Skip(b, i, depth); end >= 0 && misfit {
		t.at.unknown = append(t.at.unknown, d.untag(b[i:end])...) // an annotated value has a tag even in plain JSON
	}
	return end
}

// list reads a JSON array into a multi-value column. A scalar is treated as a one-element array,
// unless it is the text of a whole array.
func (d *jsonDecoder) list(b []byte, i int, t *target, depth int) int {
	switch {
	case b[i] == 'n':
		return d.null(b, i, t)
	case b[i] == '"' && !t.elem.pinot, d.Typed && bytes.HasPrefix(b[i:], []byte{tagCell, '"'}):
		var s []byte
		if s, i = d.unquote(b, i+bytes.IndexByte(b[i:], '"')); i < 0 {
			return -1
		}
		i = d.converted(t, i, t.elem.elementsFromCell(s, 0))
	case b[i] != '[':
		i = d.scalar(b, i, t.elem, depth)
	default:
		i = d.Elements(b, i+1, depth+1, func(i int) int {
			if !t.elem.addElement() {
				return d.reject(t, reasonManyValues)
			}
			return d.scalar(b, i, t.elem, depth+1)
		})
	}
	if i < 0 {
		return -1
	}
	t.vec.Offsets = append(t.vec.Offsets, uint32(t.vec.Elems.N))
	t.vec.N++
	return i
}

func (d *jsonDecoder) null(b []byte, i int, t *target) int {
	if i = d.Literal(b, i, "null"); i < 0 {
		return -1
	}
	return d.converted(t, i, t.replace(&t.null))
}

// scalar reads a JSON value of any kind and appends it to t as a single value.
func (d *jsonDecoder) scalar(b []byte, i int, t *target, depth int) int {
	switch c := b[i]; c {
	case '"':
		return d.stringValue(b, i, t)
	case '{', '[':
		return d.composite(b, i, t, depth)
	case 'n':
		return d.null(b, i, t)
	case 't', 'f':
		return d.boolean(b, i, t)
	default:
		if d.Typed && jsonscan.IsTag(c) {
			return d.tagged(b, i, t)
		}
		if c != '-' && !jsonscan.IsDigit(c) {
			return d.Unexpected(b, i, "a value")
		}
		return d.numberValue(b, i, t)
	}
}

// unquote returns the value of the string at b[i], and the position after it or -1.
func (d *jsonDecoder) unquote(b []byte, i int) ([]byte, int) {
	end, escaped := d.Text(b, i+1)
	switch {
	case end < 0:
		return nil, -1
	case !escaped:
		return b[i+1 : end], end + 1
	}
	d.value = jsonscan.Unescape(d.value[:0], b[i+1:end])
	return d.value, end + 1
}

func (d *jsonDecoder) stringValue(b []byte, i int, t *target) int {
	s, end := d.unquote(b, i)
	switch {
	case end < 0:
		return -1
	case t.op == opText: // fast path: a copy is too cheap to need a check for cancellation
		return d.converted(t, end, t.putText(s))
	case t.op == opBytes && d.changes != nil: // without a schema, Debezium's bytes are hexadecimal
		return d.converted(t, end, t.fromHex(s))
	}
	return d.converted(t, end, t.fromText(s, b[i:end]))
}

func (d *jsonDecoder) numberValue(b []byte, i int, t *target) int {
	if t.op == opInt {
		if v, end, ok := integerFast(b, i); ok && t.putInt(v) {
			return end
		}
	}
	end := d.Number(b, i)
	if end < 0 {
		return -1
	}
	return d.converted(t, end, t.fromNumber(b[i:end]))
}

func (d *jsonDecoder) boolean(b []byte, i int, t *target) int {
	word := strconv.FormatBool(b[i] == 't')
	end := d.Literal(b, i, word)
	if end < 0 {
		return -1
	}
	return d.converted(t, end, t.fromBool(word))
}

// composite reads an object or array into a text or JSON field.
func (d *jsonDecoder) composite(b []byte, i int, t *target, depth int) int {
	if t.parser != nil {
		// Fast path: validate and convert jsonb in one pass. On failure, fall through to the
		// general path, which produces the error message.
		var n int
		if t.vec.Data, n = t.parser.AppendPrefix(t.vec.Data, b[i:], d.MaxDepth-depth); n >= 0 {
			t.vec.AppendBytes(nil)
			return i + n
		}
	}
	end := d.Skip(b, i, depth)
	if end < 0 {
		return -1
	}
	var msg string
	switch raw := b[i:end]; {
	case !d.Typed || t.keepsTags:
		msg = t.fromJSON(raw)
	case t.typ.ID == schema.TypeInterval:
		msg = t.fromDuration(raw)
	default:
		msg = t.fromJSON(d.untag(raw))
	}
	return d.converted(t, end, msg)
}

// integerFast reads a JSON integer of at most 18 digits, without a fraction or exponent, in one pass.
func integerFast(b []byte, i int) (v int64, end int, ok bool) {
	neg := b[i] == '-'
	if neg {
		i++
	}
	start := i
	for i < len(b) && jsonscan.IsDigit(b[i]) {
		v = v*10 + int64(b[i]-'0')
		i++
	}
	n := i - start
	if n == 0 || n > 18 || n > 1 && b[start] == '0' {
		return 0, i, false
	}
	if i < len(b) && (b[i] == '.' || b[i]|0x20 == 'e') {
		return 0, i, false
	}
	if neg {
		v = -v
	}
	return v, i, true
}
