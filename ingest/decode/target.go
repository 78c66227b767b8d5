package decode

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsonb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// op selects the conversion to a target's type.
type op uint8

const (
	opInt op = iota // int32 or int64 within [lo, hi]
	opBool
	opFloat32
	opFloat64
	opNumeric // numeric and money
	opDate    // days since 1970
	opTime    // µs since midnight
	opInstant // TIMESTAMP, TIMESTAMPTZ: µs since 1970
	opText
	opJSON
	opBytes
	opUUID         // UUID as 16 raw bytes
	opRowOperation // PUT, DELETE or CLOSE: the operation column of a temporal table
	opSQL          // a type that records can hold only as text, such as interval or inet
)

// target fills one column. Its from… methods either append one value to vec and return "", or
// leave vec unchanged and return a rejection reason.
type target struct {
	name string
	typ  schema.Type
	op   op
	vec  *column.Vector
	// width is column.RowWidth(typ). It is not set for a list.
	width int
	// at is the array nesting level that the column belongs to, and column is its index in the
	// schema. If the column is outside the innermost unnested array, wide holds its values repeated
	// once per output row.
	at     *level
	column int
	wide   *column.Vector
	// elem fills the elements of a multi-value column; nil for a single value.
	elem *target
	// null says what an explicit null becomes, and omitted what a field that the record lacks becomes.
	null, omitted replacement
	fromArrival   bool
	probe         bool    // the column only records whether the value is an explicit null (see NullProbe)
	lenient       bool    // treat an inconvertible value as a null (Options.Lenient)
	sampled       bool    // see Options.SampledTypes
	automatic     bool    // an inconvertible value goes to the unknown fields (schema.Field.Automatic)
	flatKey       *node   // the top-level key that also stands for the column's nested path, or nil
	pinot         bool    // Pinot's formats are accepted too (see Options.PostgresInput)
	filler        *Filler // appends values from non-JSON formats to this column
	absent        int     // number of missing values in the batch, including those of rejected rows

	lo, hi    int64 // range of valid values for opInt
	maxLength int   // opText: longer strings are truncated; 0 means no limit
	length    int   // opText: n of VARCHAR(n) or CHAR(n); longer strings are rejected
	padded    bool  // opText: pad with spaces, for CHAR(n)
	time      *timeParser
	text      []byte // scratch buffer
	maxDepth  int    // opJSON: maximum nesting depth of JSON embedded in a string

	verbatim  bool // json column that keeps its whitespace (Options.VerbatimJSON)
	unchecked bool // jsonb column that is exempt from jsonb.Check (Options.UncheckedJSONB)
	// keepsTags is true if the target takes objects and arrays in typed JSON: for Options.TypedJSON, and to
	// read the elements of a multidimensional array.
	keepsTags bool
	// parser converts JSON text to jsonb. All jsonb values of a record share it, so that
	// jsonb.MaxGrowth applies to the whole record. It is nil if the column is unchecked, or filled
	// without a decoder (see NewFiller).
	parser *jsonb.Parser
	scope  *scope // nil for a list, whose elements have the scope
	// growth is shared by the columns of a decoder. Without a decoder, only the elements of a list have one.
	growth *growth
}

// replacement is what a column stores if a record has no value for it. The zero value stands for NULL.
type replacement struct {
	value  *column.Vector // one row
	reason string         // if set, the record is rejected instead
	// convert, if set, produces the replacement when a record needs it, and counts its expansion in g. Padding and
	// exponents can turn a short default into megabytes, which a decoder must not hold for each of its columns.
	convert func(g *growth) replacement
	// keptBytes is the size up to which the result of convert is kept for later records.
	keptBytes int
}

// resolve produces the replacement for the current record. It fails, with a reason in the result, if the expansion
// exceeds the limit in g, which may be nil. A small result replaces r, so that later records need no conversion.
func (r *replacement) resolve(g *growth) *replacement {
	var before growth
	if g != nil {
		// The elements must not count, or the record's limit would depend on whether an earlier record has resolved r.
		before, g.values = *g, 0
		defer func() { g.values = before.values }()
	}
	out := r.convert(g)
	if out.reason != "" {
		return &out
	}
	if g != nil { // the value counts when it is appended
		g.record, g.batch = before.record, before.batch
	}
	if VectorBytes(out.value) <= r.keptBytes {
		*r = out
	}
	return &out
}

// newTarget builds the target that converts and stores the values of a field.
func newTarget(f *schema.Field, opt Options) (*target, error) {
	t, err := newScalarTarget(f, f.Type.Elem(), opt)
	if err != nil {
		return nil, err
	}
	if f.Type.List {
		elem := t
		t = &target{name: f.Name, typ: f.Type, elem: elem, lenient: elem.lenient}
		t.vec = column.New(f.Type, 0)
		t.vec.Elems = elem.vec
	}
	t.filler = &Filler{t: t, e: t.scalar()}
	if err := t.setReplacements(f, opt); err != nil || !f.FromArrival {
		return t, err
	}
	return t, t.checkArrival(f)
}

// setReplacements decides what a null and an omitted field become. Every route and format relies on it.
func (t *target) setReplacements(f *schema.Field, opt Options) error {
	switch {
	case t.op == opRowOperation: // a temporal table's operation column is optional and defaults to PUT
		t.null.value = column.NewConst(column.IntValue(t.typ, int64(schema.OpPut)), 1).Flatten()
	case opt.FillDefault != nil && opt.FillDefault(f):
		text, _ := f.NullReplacement()
		if t.null = parseDefault(f, text, opt, nil); t.null.reason != "" {
			return errors.New(t.null.reason)
		}
	case f.Name == opt.TimeColumn:
		t.null.reason = "missing time value"
	case f.NotNull:
		t.null.reason = "missing value (the field is NOT NULL)"
	}
	switch text, constant := f.ConstantDefault(); {
	case opt.DefaultsOmitted == nil || !opt.DefaultsOmitted(f):
		t.omitted = t.null
	case constant:
		field, input := *f, Options{PostgresInput: true, VerbatimJSON: opt.VerbatimJSON}
		t.omitted.keptBytes = 2<<10 + 4*len(text) // any default that does not expand, such as an array of digits
		t.omitted.convert = func(g *growth) replacement { return parseDefault(&field, text, input, g) }
	default:
		t.omitted.reason = "missing value (only INSERT, COPY and HTTP ingestion can evaluate the column's DEFAULT)"
	}
	return nil
}

// parseDefault converts the text of a default. Pinot writes it like a value in a record, and gives an
// array its only element. g may be nil.
func parseDefault(f *schema.Field, text string, opt Options, g *growth) replacement {
	plain := schema.Field{Name: f.Name, Type: f.Type, MaxLength: f.MaxLength}
	if !opt.PostgresInput {
		plain.Format = f.Format
	}
	fill, err := NewFiller(&plain, Options{PostgresInput: opt.PostgresInput, VerbatimJSON: opt.VerbatimJSON})
	if err != nil {
		return replacement{reason: err.Error()}
	}
	fill.e.growth = cmp.Or(g, fill.e.growth)
	if reason := fill.Cell([]byte(text)); reason == reasonGrowth {
		return replacement{reason: reason}
	} else if reason != "" {
		return replacement{reason: "invalid default: " + reason}
	}
	return replacement{value: fill.Finish()}
}

// replace appends r for a value that the record does not have. It returns a rejection reason, or "".
func (t *target) replace(r *replacement) string {
	if r.convert != nil {
		r = r.resolve(t.growth)
	}
	switch {
	case r.reason != "":
		return r.reason
	case r.value != nil:
		if !t.growth.add(len(r.value.Data) + VectorBytes(r.value.Elems)) {
			return reasonGrowth
		}
		t.vec.AppendFrom(r.value, 0)
	default:
		t.vec.AppendNull()
	}
	t.absent++
	return ""
}

// tolerate treats a rejected value as a null if the column is lenient and optional, and reports
// whether it did.
func (t *target) tolerate() bool {
	if !t.lenient {
		return false
	}
	truncate(t.vec, t.vec.N)
	return t.replace(&t.null) == ""
}

func newScalarTarget(f *schema.Field, typ schema.Type, opt Options) (*target, error) {
	lenient := opt.ContinueOnErrorFor(f)
	t := &target{name: f.Name, typ: typ, pinot: !opt.PostgresInput, lenient: lenient, automatic: f.Automatic, scope: newScope(&opt)}
	t.sampled, t.width = opt.SampledTypes, int(column.RowWidth(typ))
	t.maxDepth = cmp.Or(opt.MaxDepth, DefaultMaxDepth)
	t.vec = column.New(typ, 0)
	t.keepsTags = typ.ID == schema.TypeNested || opt.TypedJSON != nil && opt.TypedJSON(f)
	switch typ.ID {
	case schema.TypeBool:
		t.op, t.probe = opBool, strings.HasPrefix(f.Name, nullProbePrefix)
	case schema.TypeInt16:
		t.op, t.lo, t.hi = opInt, -1<<15, 1<<15-1
	case schema.TypeInt32:
		if f.ID == schema.OpColumnID {
			t.op = opRowOperation
			break
		}
		t.op, t.lo, t.hi = opInt, -1<<31, 1<<31-1
	case schema.TypeInt64:
		t.op, t.lo, t.hi = opInt, -1<<63, 1<<63-1
	case schema.TypeFloat32:
		t.op = opFloat32
	case schema.TypeFloat64:
		t.op = opFloat64
	case schema.TypeNumeric, schema.TypeMoney:
		t.op = opNumeric
	case schema.TypeDate:
		t.op = opDate
	case schema.TypeTime:
		t.op = opTime
	case schema.TypeTimestamp, schema.TypeTimestampTZ:
		t.op = opInstant
	case schema.TypeText, schema.TypeSymbol, schema.TypeName:
		t.op, t.maxLength = opText, f.MaxLength
	case schema.TypeVarchar, schema.TypeChar:
		t.op, t.maxLength = opText, f.MaxLength
		t.length, t.padded = int(typ.Length), typ.ID == schema.TypeChar
	case schema.TypeJSON, schema.TypeJSONB:
		t.op, t.unchecked = opJSON, opt.UncheckedJSONB != nil && opt.UncheckedJSONB(f)
		t.verbatim = opt.VerbatimJSON != nil && opt.VerbatimJSON(f)
	case schema.TypeBytea:
		t.op = opBytes
	case schema.TypeUUID:
		t.op = opUUID
	case schema.TypeInterval, schema.TypeInet, schema.TypeCIDR, schema.TypeMacaddr, schema.TypeMacaddr8, schema.TypeTimeTZ,
		schema.TypeBit, schema.TypeVarbit, schema.TypeNested:
		t.op = opSQL
	default:
		return nil, fmt.Errorf("JSON input is not supported for columns of type %s", typ)
	}
	if t.op == opDate || t.op == opInstant || t.op == opInt && f.Format.Kind != schema.FormatSimpleDate {
		reader, err := newTimeParser(f.Format)
		if err != nil {
			return nil, err
		}
		t.time = reader
	}
	return t, nil
}

// checkArrival marks t as an arrival time column, and fails if its type is unsuitable.
func (t *target) checkArrival(f *schema.Field) error {
	t.fromArrival = true
	switch {
	case t.elem != nil:
	case t.op == opInstant || t.op == opDate:
		return nil
	case t.op == opInt && f.Format.Kind != schema.FormatSimpleDate:
		return nil
	}
	return fmt.Errorf("cannot store the record's arrival time in a column of type %s with format %v", f.Type, f.Format)
}

// appendArrival appends the stream record's timestamp. It returns false if the column's type cannot
// hold it.
func (t *target) appendArrival(micros int64) bool {
	switch t.op {
	case opInstant:
		t.putInt64(micros)
		return true
	case opDate:
		return t.putDays(micros)
	}
	return t.putInt(t.time.ticks(micros))
}

// putInt appends v to an opInt target. It returns false if v is out of range.
func (t *target) putInt(v int64) bool {
	if v < t.lo || v > t.hi {
		return false
	}
	if t.typ.ID == schema.TypeInt64 {
		t.putInt64(v)
	} else {
		t.putInt32(int32(v))
	}
	return true
}

func (t *target) putInt64(v int64) {
	t.vec.Int64s = append(t.vec.Int64s, v)
	t.vec.N++
}

func (t *target) putBool(v bool) {
	t.vec.Bools = append(t.vec.Bools, v)
	t.vec.N++
}

func (t *target) putFloat64(v float64) {
	t.vec.Float64s = append(t.vec.Float64s, v)
	t.vec.N++
}

func (t *target) putFloat32(v float32) {
	t.vec.Float32s = append(t.vec.Float32s, v)
	t.vec.N++
}

func (t *target) putInt32(v int32) {
	t.vec.Int32s = append(t.vec.Int32s, v)
	t.vec.N++
}

// putDays appends the date of a timestamp. It returns false if the date is out of range.
func (t *target) putDays(micros int64) bool {
	days := pgtime.FloorDiv(micros, pgtime.MicrosPerDay)
	if days < pgtime.MinDay || !pgtime.Finite(micros) {
		return false
	}
	t.putInt32(int32(days))
	return true
}

// cannotConvert formats a conversion error. what is the source type, e.g. "object".
func (t *target) cannotConvert(what string, value []byte) string {
	return fmt.Sprintf("cannot convert %s %s to type %s", what, clip(value, maxValueBytes), t.typ)
}

func (t *target) outOfRange(value []byte) string {
	return fmt.Sprintf("value %q is out of range for type %s", clip(value, maxValueBytes), t.typ)
}

// Limits on a value that a rejection reason quotes, and on a reason that comes from package textio.
const maxValueBytes, maxReasonBytes = 64, 160

// clip truncates text for an error message.
func clip[T string | []byte](text T, limit int) string {
	if len(text) <= limit {
		return string(text)
	}
	return strings.ToValidUTF8(string(text[:limit]), "") + "…"
}

// reset empties the column for a new batch and keeps its memory.
func (t *target) reset() {
	t.absent = 0
	if t.elem != nil {
		t.elem.reset()
	}
	t.vec.Reset(t.typ)
}

// NormalizeNulls makes the null bitmaps of v and its elements either nil or long enough for all rows, as
// segments require.
func NormalizeNulls(v *column.Vector) {
	for ; v != nil; v = v.Elems {
		if !v.Nulls.Any() {
			v.Nulls = nil
		}
		for v.Nulls != nil && len(v.Nulls) < column.Words(v.N) {
			v.Nulls = append(v.Nulls, 0)
		}
	}
}

// truncate shortens a vector to n rows, and drops the elements of a list that was not finished.
func truncate(v *column.Vector, n int) {
	if v.N <= n {
		if v.Elems != nil {
			truncate(v.Elems, int(v.Offsets[v.N]))
		}
		return
	}
	kernel.Trim(v.Nulls, n)
	v.N = n
	switch v.Kind() {
	case schema.KindBytes:
		v.Offsets = v.Offsets[:n+1]
		v.Data = v.Data[:v.Offsets[n]]
	case schema.KindList:
		v.Offsets = v.Offsets[:n+1]
		truncate(v.Elems, int(v.Offsets[n]))
	default:
		nulls := v.Nulls
		v.Resize(n)
		v.Nulls = nulls
	}
}
