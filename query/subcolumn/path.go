package subcolumn

import (
	"cmp"
	"math"
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// maxKeys limits the number of keys in a path. Any further keys are looked up at run time in the
// JSON value at that path.
const maxKeys = 64

// typeSet is a set of JSON types.
type typeSet uint8

const (
	stringType  typeSet = 1 << segment.JSONString
	boolType    typeSet = 1 << segment.JSONBool
	nullType    typeSet = 1 << segment.JSONNull
	arrayType   typeSet = 1 << segment.JSONArray
	objectType  typeSet = 1 << segment.JSONObject
	integerType typeSet = 1 << segment.JSONInt
	numberTypes typeSet = integerType | 1<<segment.JSONNumber
	allTypes    typeSet = 1<<segment.NumJSONTypes - 1
)

// path is a list of object keys in a json or jsonb column.
type path struct {
	doc    *plan.ColRef
	column *segment.ColumnMeta // metadata of the column that doc references
	keys   []string
	// always is true if the path is known to exist in every row.
	always bool

	// The remaining fields cache what the segment stores at this path: the JSON types that occur
	// and the IDs of their sub-columns. rewriter.types fills them in on first use, because in a
	// consuming segment the lookup has to read documents.
	lookedUp bool
	types    typeSet
	columns  [segment.NumJSONTypes]uint32
	floats   uint32
	scales   uint32
	times    uint32
	zones    segment.ZoneSet
}

func (p *path) child(key string) *path {
	keys := append(slices.Clip(p.keys), key)
	return &path{doc: p.doc, column: p.column, keys: keys}
}

func (p *path) keyBytes() (n int) {
	for _, key := range p.keys {
		n += len(key)
	}
	return n
}

// follow extends p by the object keys in steps, as the operator #> does. It stops at a step that
// may be an array index, or at maxKeys keys, and returns the remaining steps.
func (r *rewriter) follow(p *path, steps []string) (_ *path, rest []string) {
	for i, step := range steps {
		if len(p.keys) >= maxKeys || isIndex(step) && r.types(p)&arrayType != 0 {
			return p, steps[i:]
		}
		p = p.child(step)
	}
	return p, nil
}

func isIndex(step string) bool {
	_, err := strconv.Atoi(strings.TrimSpace(step))
	return err == nil
}

// pathOf returns the path whose jsonb value is e, or nil.
func (r *rewriter) pathOf(e plan.Expr) *path {
	ref, ok := e.(*plan.ColRef)
	if !ok {
		if p, asText := r.extraction(e); !asText {
			return p
		}
		return nil
	}
	if ref.Index >= len(r.Leaf.Cols) { // a computed dimension
		return nil
	}
	c := &r.Leaf.Cols[ref.Index]
	if r.pathsOf(c) == nil {
		return nil
	}
	m := r.meta.Column(c.ID)
	return &path{doc: ref, column: m, always: m.Nulls == 0 && !r.ignoreContents}
}

// parentOf is like pathOf, for callers that only read members of e, as in e -> 'key'. It also
// accepts a column whose SQL NULLs are replaced by Pinot's default, JSON null. The replacement can
// be ignored because neither value has members.
func (r *rewriter) parentOf(e plan.Expr) *path {
	if ref, with, ok := plan.DefaultedColumn(e); ok && string(with.Value.B) == "null" {
		e = ref
	}
	return r.pathOf(e)
}

// extraction matches an operator that extracts a non-empty constant path, as jsonb or as text.
func (r *rewriter) extraction(e plan.Expr) (_ *path, asText bool) {
	call, ok := e.(*plan.Call)
	if !ok {
		return nil, false
	}
	p, rest := r.extractedPrefix(call)
	if len(rest) > 0 {
		return nil, false
	}
	return p, call.Typ == schema.Text
}

// pathFunctions take a list of keys and array indexes.
var pathFunctions = []string{"#>", "#>>", "json_extract_path", "json_extract_path_text", "jsonb_extract_path", "jsonb_extract_path_text"}

// extractedPrefix matches a call that extracts a constant JSON path, such as doc #> '{a,0,b}'. It
// returns the leading object keys as p, and the steps from the first possible array index on as
// rest. p is nil if the call does not match.
func (r *rewriter) extractedPrefix(call *plan.Call) (p *path, rest []string) {
	member := call.Fn.Name == "->" || call.Fn.Name == "->>"
	if !member && !slices.Contains(pathFunctions, call.Fn.Name) {
		return nil, nil
	}
	steps := constantStrings(call.Args[1:]...)
	if len(steps) == 0 {
		return nil, nil
	}
	if p = r.parentOf(call.Args[0]); p == nil || len(p.keys) >= maxKeys || call.Typ != schema.Text && call.Typ != p.column.Type {
		return nil, nil
	}
	if member {
		return p.child(steps[0]), nil
	}
	if p, rest = r.follow(p, steps); len(p.keys) == 0 {
		return nil, nil
	}
	return p, rest
}

// constantStrings flattens text and text[] constants. It returns nil if an argument is anything
// else, or is or contains NULL.
func constantStrings(args ...plan.Expr) []string {
	var out []string
	for _, arg := range args {
		switch k, ok := arg.(*plan.Const); {
		case !ok || k.Value.Null:
			return nil
		case k.Value.Type == schema.Text.AsList() && !k.Value.List.HasNulls():
			for i := range k.Value.List.N {
				out = append(out, string(k.Value.List.Bytes(i)))
			}
		case !k.Value.Type.List && k.Value.Type.IsText():
			out = append(out, string(k.Value.B))
		default:
			return nil
		}
	}
	return out
}

// types returns a superset of the types of the values at p.
func (r *rewriter) types(p *path) typeSet {
	if p.lookedUp {
		return p.types
	}
	p.lookedUp, p.types = true, allTypes
	if r.lookups++; r.err != nil || r.lookups > maxLookups || r.ignoreContents {
		return p.types
	}
	found, ok, err := p.column.JSON.Lookup(r.Ctx, p.keys)
	if r.err = err; err != nil || !ok {
		return p.types
	}
	p.types, p.columns, p.floats, p.scales = 0, found.Columns, found.Floats, found.Scales
	p.times, p.zones = found.Times, found.Zones
	for t, n := range found.Counts {
		if n > 0 {
			p.types |= 1 << t
		}
	}
	return p.types
}

// stored returns the sub-column that holds the values at p whose JSON type is in types. A
// sub-column has one type, so the result is nil unless exactly one of types occurs at p.
func (r *rewriter) stored(p *path, types typeSet) *segment.ColumnMeta {
	if types &= r.types(p); bits.OnesCount8(uint8(types)) != 1 {
		return nil
	}
	return r.subColumn(p.columns[bits.TrailingZeros8(uint8(types))])
}

// subColumn returns the metadata of a sub-column, or nil if id is 0.
func (r *rewriter) subColumn(id uint32) *segment.ColumnMeta {
	if id == 0 {
		return nil
	}
	if m := r.meta.Column(id); m != nil {
		return m
	}
	// The metadata of a consuming segment does not list sub-columns, so open the sub-column and add
	// it to a copy of the metadata.
	c, err := r.seg.Column(id)
	if err != nil || c == nil {
		r.err = cmp.Or(r.err, err)
		return nil
	}
	extended := *r.meta
	extended.Columns = append(slices.Clip(extended.Columns), *c.Meta())
	r.meta = &extended
	return c.Meta()
}

// value returns the jsonb value at a non-empty path.
func (r *rewriter) value(p *path) plan.Expr { return r.valueOfTypes(p, r.types(p)) }

// valueOfTypes returns an expression for the jsonb value at p. The expression may yield NULL in
// rows where the value's JSON type is not in types.
func (r *rewriter) valueOfTypes(p *path, types typeSet) plan.Expr {
	if types &= r.types(p); types == 0 {
		return null(schema.JSONB)
	}
	if out := r.numberText(p, types, schema.JSONB); out != nil {
		return out
	}
	m := r.stored(p, types)
	if m != nil && m.Type == schema.JSONB {
		return r.input(p, m)
	}
	return apply(asJSONB, r.input(p, m))
}

// valueAt returns the jsonb value that is reached from p by steps, as with #>.
func (r *rewriter) valueAt(p *path, steps []string) plan.Expr {
	if len(steps) == 0 {
		return r.value(p)
	}
	return lookup(r.valueOfTypes(p, arrayType|objectType), steps)
}

// text returns the value at a non-empty path as ->> does.
func (r *rewriter) text(p *path) plan.Expr {
	types := r.types(p) &^ nullType
	if out := r.numberText(p, types, schema.Text); out != nil {
		return out
	}
	switch m := r.stored(p, types); {
	case types == 0:
		return null(schema.Text)
	case m == nil || m.Type == schema.JSONB:
		return apply(asText, r.input(p, m))
	case m.Type == schema.Text:
		return r.input(p, m)
	default:
		return &plan.Cast{Arg: r.input(p, m), Typ: schema.Text}
	}
}

// exists returns a never-NULL condition that is true in the rows whose document contains path p.
func (r *rewriter) exists(p *path) plan.Expr {
	if len(p.keys) == 0 {
		return notNull(p.doc)
	}
	var columns []*segment.ColumnMeta
	for t := range segment.NumJSONTypes {
		if r.types(p)&(1<<t) != 0 {
			columns = append(columns, cmp.Or(r.stored(p, 1<<t), r.floats(p, 1<<t)))
		}
	}
	if slices.Contains(columns, nil) {
		return notNull(r.value(p))
	}
	var tests []plan.Expr
	for _, m := range columns {
		tests = append(tests, notNull(r.input(p, m)))
	}
	return or(tests...)
}

// nullTest uses the NULL bitmaps of sub-columns for IS NULL.
func (r *rewriter) nullTest(e *plan.IsNull) plan.Expr {
	p, asText := r.extraction(e.Arg)
	switch {
	case p == nil, p.isVerbatim() && r.types(p)&objectType != 0:
		return nil
	case asText && r.types(p)&nullType != 0:
		return nil
	case e.Negated:
		return r.exists(p)
	}
	return &plan.Not{Arg: r.exists(p)}
}

// cast reads a cast of a path directly from a typed sub-column.
func (r *rewriter) cast(e *plan.Cast) plan.Expr {
	p, types := r.castOperand(e)
	if p == nil {
		return nil
	}
	if out := r.number(p, types, e.Typ); out != nil {
		return out
	}
	if out := r.timestamp(p, types, e.Typ); out != nil {
		return out
	}
	return r.converted(p, r.stored(p, types), e.Typ)
}

// castOperand returns the path that e casts, or nil, and the types of the values that it converts.
func (r *rewriter) castOperand(e *plan.Cast) (*path, typeSet) {
	p, asText := r.extraction(e.Arg)
	if p == nil || p.isVerbatim() && !asText {
		return nil, 0
	}
	types := r.types(p)
	if asText {
		// ->> turns JSON null into SQL NULL, so the cast never sees it. With ->, the cast must see
		// JSON null and raise an error.
		types &^= nullType
	}
	return p, types
}

// converted returns an expression that reads m, a bigint or boolean sub-column of p, and casts it
// to the given type. It returns nil if m is nil, or if the result could differ from casting the
// JSON text of each value.
func (r *rewriter) converted(p *path, m *segment.ColumnMeta, to schema.Type) plan.Expr {
	switch {
	case m == nil || m.Type != schema.Int64 && m.Type != schema.Bool:
		return nil
	case m.Type == to:
		return r.input(p, m)
	case m.Type == schema.Bool:
		return nil
	case to == schema.Float64 || holdsIntegers(to, m):
		return &plan.Cast{Arg: r.input(p, m), Typ: to}
	}
	return nil
}

// holdsIntegers reports whether the numeric type t represents every value of a bigint column.
func holdsIntegers(t schema.Type, m *segment.ColumnMeta) bool {
	within := func(limit int64) bool { return m.HasRange && m.Min.I >= -limit && m.Max.I <= limit }
	return t == schema.Numeric || t == schema.Int32 && within(math.MaxInt32) || t == schema.Int16 && within(math.MaxInt16)
}

func null(t schema.Type) plan.Expr { return &plan.Const{Value: column.NullValue(t)} }

func notNull(e plan.Expr) plan.Expr { return &plan.IsNull{Arg: e, Negated: true} }

func and(args ...plan.Expr) plan.Expr { return plan.FoldLogic(args, false) }

func or(args ...plan.Expr) plan.Expr { return plan.FoldLogic(args, true) }
