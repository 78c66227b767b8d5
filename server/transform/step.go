package transform

import (
	"bytes"
	"encoding/hex"
	"errors"
	"math"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
)

// step evaluates one expression over a batch. The result is coerced like a record field: for
// example, a number in a TIMESTAMP column uses the column's time format, and a string is truncated
// to maxLength.
type step struct {
	to     *value
	inputs []*value
	// program is compiled from expr. It is nil if the step passes through its single input.
	program *eval.Program
	expr    plan.Expr
	// own, if set, is the record's value for the output column. It overrides the expression's
	// result wherever it is not NULL.
	own     *value
	lenient bool
	isCheck bool // the step evaluates a CHECK constraint
	// anyText is true for a text column without a length limit.
	anyText bool
	// field and options configure fill.
	field   schema.Field
	options decode.Options
	// computed is the size of the step's result in this batch, and mostComputed that of the largest one.
	computed, mostComputed int

	ctx    fn.Context
	fill   *decode.Filler
	in     column.Batch
	direct column.Vector
	narrow []int32
	text   []byte
}

// isSQL reports whether the step evaluates a generated column or a constraint. Its result must be that of
// INSERT, so it reads the stored values, and a string in its result is never taken for JSON.
func (s *step) isSQL() bool { return s.program != nil && s.ctx.Dialect == fn.Postgres }

func (s *step) run(p *pipeline) {
	s.in.N, s.in.Cols = len(p.origin), s.in.Cols[:0]
	for _, v := range s.inputs {
		vec := v.vec
		if s.isSQL() {
			vec = v.stored()
		}
		s.in.Cols = append(s.in.Cols, vec)
	}
	var own *column.Vector
	if s.own != nil && s.own.vec.Nulls.Count() < s.in.N {
		own = s.own.vec
	}
	s.fill.Reset()
	if s.in.N == 0 {
		s.to.vec = s.fill.Finish()
		return
	}
	v, err := s.compute(p, &s.in)
	if err == nil && own == nil && !v.Const && !v.HasNulls() && s.tryUseVector(v) {
		s.to.vec = &s.direct
		return
	}
	s.rows(p, 0, s.in.N, own, v, err)
	s.to.vec = s.fill.Finish()
}

// tryUseVector is the fast path for a NULL-free result. It returns false if values need per-row
// coercion.
func (s *step) tryUseVector(v *column.Vector) bool {
	if v.Type == schema.Int64 && s.to.typ == schema.Int32 {
		s.direct = column.Vector{Type: schema.Int32, N: v.N, Int32s: s.narrow[:0]}
		for _, x := range v.Int64s[:v.N] {
			if x != int64(int32(x)) {
				return false
			}
			s.direct.Int32s = append(s.direct.Int32s, int32(x))
		}
		s.narrow = s.direct.Int32s
		return true
	}
	s.direct, s.direct.Nulls = *v, nil
	switch v.Kind() {
	case schema.KindBool, schema.KindInt32, schema.KindInt64, schema.KindFloat32, schema.KindFloat64:
		return v.Type == s.to.typ
	}
	return s.anyText && v.Type == schema.Text && decode.ValidText(v)
}

// compute evaluates the expression, and counts its result toward the limit of the batch.
func (s *step) compute(p *pipeline, in *column.Batch) (*column.Vector, error) {
	if s.isCheck { // the result is small, and the batch can no longer be split
		return s.eval(in)
	}
	if p.computed > maxComputedBytes {
		return nil, errTooMuchComputed
	}
	v, err := s.eval(in)
	if err != nil {
		return nil, err
	}
	return v, p.countResult(s, v, in.N)
}

// eval evaluates the expression, converting panics to errors. Otherwise a poison record would crash
// the server on every restart.
func (s *step) eval(in *column.Batch) (v *column.Vector, err error) {
	if s.program == nil {
		return in.Cols[0], nil
	}
	if err := s.ctx.Err(); err != nil {
		return nil, err
	}
	defer func() {
		if r := recover(); r != nil {
			err = sqlerr.Panic(r)
		}
	}()
	v, err = s.program.Eval(&s.ctx, in, nil)
	return v.Detached(), err
}

// rows appends rows [from, to) given their evaluation result. After an error it bisects the range
// to find the failing rows.
func (s *step) rows(p *pipeline, from, to int, own, v *column.Vector, err error) {
	if err != nil && to-from > 1 && !errors.Is(err, errTooMuchComputed) {
		for _, half := range [][2]int{{from, (from + to) / 2}, {(from + to) / 2, to}} {
			v, err := s.compute(p, s.in.Slice(half[0], half[1]))
			s.rows(p, half[0], half[1], own, v, err)
		}
		return
	}
	for i := from; i < to; i++ {
		var reason string
		switch {
		case own != nil && !own.Nulls.Get(i):
			s.fill.Copy(own, i)
		case err != nil:
			reason = err.Error()
		case s.program == nil:
			s.fill.Copy(v, i)
		default:
			reason = s.put(v, i-from)
		}
		if reason != "" {
			if s.fill.Null(); !s.lenient {
				p.fail(i, s.to, reason)
			}
		}
	}
}

// put appends row i of an expression's result to the output column. It returns a rejection reason,
// or "".
func (s *step) put(v *column.Vector, i int) string {
	if v.Const {
		i = 0
	}
	f := s.fill
	switch {
	case v.Nulls.Get(i):
		return f.Null()
	case v.Type.List:
		first := int(v.Offsets[i])
		return f.PutList(int(v.Offsets[i+1])-first, func(k int) string { return s.put(v.Elems, first+k) })
	}
	switch v.Type.ID {
	case schema.TypeBool:
		return f.Bool(v.Bools[i])
	case schema.TypeInt16, schema.TypeInt32:
		return f.Int(int64(v.Int32s[i]))
	case schema.TypeInt64:
		return f.Int(v.Int64s[i])
	case schema.TypeFloat32:
		return s.putFloat(float64(v.Float32s[i]), 32)
	case schema.TypeFloat64:
		return s.putFloat(v.Float64s[i], 64)
	case schema.TypeTimestamp, schema.TypeTimestampTZ:
		return f.Instant(v.Int64s[i])
	case schema.TypeDate:
		return f.Date(v.Int32s[i])
	case schema.TypeBytea:
		if f.AcceptsBinary() {
			return f.Binary(v.Bytes(i))
		}
		s.text = hex.AppendEncode(s.text[:0], v.Bytes(i))
		return f.Text(s.text)
	case schema.TypeJSON, schema.TypeJSONB:
		if s.isSQL() {
			return f.Untyped(v.Bytes(i))
		}
		return f.Document(v.Bytes(i))
	case schema.TypeText, schema.TypeVarchar, schema.TypeSymbol:
		if b := v.Bytes(i); f.List() && len(b) > 0 && b[0] == '[' && !s.isSQL() {
			return f.Document(b)
		}
		return f.Cell(v.Bytes(i))
	}
	s.text = textio.FormatText(s.text[:0], &s.ctx, v, i)
	if v.Type.ID == schema.TypeNumeric && s.to.typ.Elem().IsInteger() {
		s.text, _, _ = bytes.Cut(s.text, []byte("."))
	}
	return f.Text(s.text)
}

// putFloat truncates floats for integer columns, as Pinot does, because Pinot's arithmetic returns
// DOUBLE.
func (s *step) putFloat(x float64, bits int) string {
	whole := math.Trunc(x)
	if t := s.to.typ.Elem(); math.Abs(x) < math.MaxInt64 && (t.IsInteger() || t.IsTime() && whole == x) {
		return s.fill.Int(int64(whole))
	}
	return s.fill.Float(x, bits)
}
