package agg

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/agg/approx"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/pinotfn"
	raw "github.com/alluviumdb/alluvium/query/sketch"
)

// Aggregates over sketches in Pinot's serialized formats. BYTES inputs are merged as sketches and
// other inputs are added as values. State: the encoded sketch, empty for no rows.
var (
	rawHLLDef     = hllKind.def(idRawHLL, "distinctcountrawhll", inHex)
	rawThetaDef   = thetaKind.def(idRawTheta, "distinctcountrawthetasketch", inBase64)
	rawPlusDef    = plusKind.def(idRawPlus, "distinctcountrawhllplus", inHex)
	rawULLDef     = ullKind.def(idRawULL, "distinctcountrawull", registersInBase64)
	rawCPCDef     = cpcKind.def(idRawCPC, "distinctcountrawcpcsketch", inBase64)
	rawKLLDef     = kllKind.def(idRawKLL, "percentilerawkll", inBase64)
	rawTDigestDef = digestKind.def(idRawTDigest, "percentilerawtdigest", inHex)
	rawEstDef     = qdigestKind.def(idRawEst, "percentilerawest", inHex)

	frequentLongsDef   = longsKind.def(idFrequentLongs, "frequentlongssketch", inBase64)
	frequentStringsDef = stringsKind.def(idFrequentStrings, "frequentstringssketch", inBase64)

	// storedSketchDefs define the aggregates over columns that contain serialized sketches. For
	// columns of plain values, the planner chooses faster aggregates.
	storedSketchDefs = []*definition{
		hllKind.def(idStoredHLL, "distinctcountstoredhll", estimated),
		thetaKind.def(idStoredTheta, "distinctcountstoredthetasketch", estimated),
		plusKind.def(idStoredPlus, "distinctcounthllplus", estimated),
		ullKind.def(idStoredULL, "distinctcountull", estimated),
		cpcKind.def(idStoredCPC, "distinctcountstoredcpcsketch", estimated),
		kllKind.def(idStoredKLL, "percentilestoredkll", floatQuantile),
		digestKind.def(idStoredTDigest, "percentilestoredtdigest", floatQuantile),
		qdigestKind.def(idStoredEst, "percentilestoredest", intQuantile),
		tupleKind.def(idRawTuple, "distinctcountrawintegersumtuplesketch", inBase64),
		tupleKind.def(idTupleCount, "distinctcounttuplesketch", tupleSampleResult(func(keys, _, part float64) float64 { return keys / part })),
		tupleKind.def(idTupleSum, "sumvaluesintegersumtuplesketch",
			tupleSampleResult(func(_, sum, part float64) float64 { return math.Floor(sum/part + 0.5) })),
		tupleKind.def(idTupleAvg, "avgvalueintegersumtuplesketch", tupleSampleResult(func(keys, sum, _ float64) float64 { return math.Floor(sum/keys + 0.5) })),
	}
)

// rawKind describes a sketch algorithm, such as HyperLogLog or KLL, that uses Pinot's serialized
// format.
type rawKind struct {
	// inputType returns the type to cast input to, and whether the input is accepted.
	inputType func(schema.Type) (schema.Type, bool)
	// duplicateSensitive is true if repeated values affect the result.
	duplicateSensitive bool
	paramTypes         []schema.Type
	params             func(s *Spec, params []column.Value) ([]column.Value, error)
	open               func(params []column.Value) raw.Sketch
}

var (
	hllKind = rawKind{inputType: hashed, paramTypes: hllDef.paramTypes, params: hllParams,
		open: func(p []column.Value) raw.Sketch { return raw.NewHLL(intParam(p, 0, raw.DefaultLog2m)) }}
	thetaKind = rawKind{inputType: hashed, params: thetaParams,
		open: func(p []column.Value) raw.Sketch { return raw.NewTheta(intParam(p, 0, raw.DefaultEntries)) }}
	plusKind = rawKind{inputType: hashed, paramTypes: []schema.Type{schema.Int32, schema.Int32}, params: plusParams, open: func(p []column.Value) raw.Sketch {
		return raw.NewHLLPlus(intParam(p, 0, raw.DefaultPlusPrecision), intParam(p, 1, 0))
	}}
	ullKind = rawKind{inputType: hashed, paramTypes: hllDef.paramTypes, params: sizeParams("precision", raw.MinULLPrecision, raw.MaxULLPrecision),
		open: func(p []column.Value) raw.Sketch { return raw.NewULL(intParam(p, 0, raw.DefaultULLPrecision)) }}
	cpcKind = rawKind{inputType: hashed, params: cpcParams,
		open: func(p []column.Value) raw.Sketch { return raw.NewCPC(intParam(p, 0, raw.DefaultLgK)) }}
	tupleKind = rawKind{inputType: func(t schema.Type) (schema.Type, bool) { return t, false }, duplicateSensitive: true, params: tupleParams,
		open: func(p []column.Value) raw.Sketch {
			return raw.NewTuple(intParam(p, 0, raw.DefaultTupleEntries), raw.Sum)
		}}
	longsKind = rawKind{
		inputType:          countedAs(schema.Int64, schema.Type.IsInteger),
		duplicateSensitive: true,
		paramTypes:         hllDef.paramTypes,
		params:             frequentParams,
		open:               func(p []column.Value) raw.Sketch { return raw.NewFrequentLongs(intParam(p, 0, raw.DefaultMapSize)) },
	}
	stringsKind = rawKind{
		inputType:          countedAs(schema.Text, schema.Type.IsText),
		duplicateSensitive: true,
		paramTypes:         hllDef.paramTypes,
		params:             frequentParams,
		open:               func(p []column.Value) raw.Sketch { return raw.NewFrequentStrings(intParam(p, 0, raw.DefaultMapSize)) },
	}
)

func hashed(t schema.Type) (schema.Type, bool) { return t, pinotfn.SketchSupportsType(t) }

func countedAs(to schema.Type, accept func(schema.Type) bool) func(schema.Type) (schema.Type, bool) {
	return func(t schema.Type) (schema.Type, bool) { return to, !t.List && accept(t) }
}

func intParam(params []column.Value, i, otherwise int) int {
	if i < len(params) {
		return int(params[i].I)
	}
	return otherwise
}

// sizeParams returns a validator for an optional sketch size in [lo, hi]. what names the parameter
// in errors.
func sizeParams(what string, lo, hi int) func(*Spec, []column.Value) ([]column.Value, error) {
	return func(s *Spec, params []column.Value) ([]column.Value, error) {
		switch len(params) {
		case 0:
			return nil, nil
		case 1:
			p, err := sizeParam(s, params[0], what, lo, hi)
			return []column.Value{p}, err
		}
		return nil, badParams(s)
	}
}

// plusParams validates the parameters of HyperLogLog++: the precision, and an optional sparse
// precision for which 0 means none.
func plusParams(s *Spec, params []column.Value) ([]column.Value, error) {
	if len(params) != 2 {
		return sizeParams("precision", raw.MinLog2m, raw.MaxLog2m)(s, params)
	}
	p, err := plusParams(s, params[:1])
	if sp, ok := floatOf(params[1]); err != nil || ok && sp == 0 {
		return p, err
	}
	sp, err := sizeParam(s, params[1], "sparse precision", int(p[0].I), raw.MaxSparsePrecision)
	return append(p, sp), err
}

func frequentParams(s *Spec, params []column.Value) ([]column.Value, error) {
	p, err := sizeParams("maxMapSize", raw.MinMapSize, raw.MaxMapSize)(s, params)
	if err == nil && len(p) > 0 && bits.OnesCount64(uint64(p[0].I)) != 1 {
		err = sqlerr.New(sqlerr.InvalidParameter, "the maxMapSize of %s must be a power of two", s.Name)
	}
	return p, err
}

// tupleParams validates the size of a tuple sketch (its nominal entries) and rounds it up to a
// power of two.
func tupleParams(s *Spec, params []column.Value) ([]column.Value, error) {
	params, err := withSettings(s, params, func(entries int) int { return entries })
	if err == nil {
		params, err = sizeParams("nominalEntries", thetaMinEntries, 1<<26)(s, params)
	}
	if err == nil && len(params) > 0 {
		params[0].I = 1 << bits.Len64(uint64(params[0].I-1))
	}
	return params, err
}

// withSettings converts a Pinot settings string such as
// 'nominalEntries=4096;accumulatorThreshold=2' to the parameter size(entries). Settings that only
// tune Pinot's memory use are ignored.
func withSettings(s *Spec, params []column.Value, size func(entries int) int) (out []column.Value, err error) {
	if len(params) != 1 || params[0].Null || params[0].Type.Kind() != schema.KindBytes {
		return params, nil
	}
	for setting := range strings.SplitSeq(string(params[0].B), ";") {
		name, value, named := strings.Cut(strings.ToLower(strings.ReplaceAll(setting, " ", "")), "=")
		if !named {
			value = name
		}
		switch n, err := strconv.Atoi(value); {
		case name == "accumulatorthreshold" || name == "resizefactor" || name == "" && !named:
		case err != nil || named && name != "nominalentries":
			return nil, sqlerr.Unsupported("parameter '" + setting + "' of " + s.Name)
		case named:
			out = []column.Value{column.IntValue(schema.Int64, int64(size(n)))}
		default:
			out = []column.Value{column.IntValue(schema.Int64, int64(n))}
		}
	}
	return out, nil
}

// rawResult describes the result of a sketch aggregate: its SQL type, and the function that
// computes it from a group's sketch.
type rawResult struct {
	typ schema.Type
	of  func(s raw.Sketch, params []column.Value) column.Value
}

func encodedResult(encode func(dst, src []byte) []byte, skip int) rawResult {
	return rawResult{schema.Text, func(s raw.Sketch, _ []column.Value) column.Value {
		return column.BytesValue(schema.Text, encode(nil, s.Append(nil)[skip:]))
	}}
}

var (
	inHex, inBase64 = encodedResult(hex.AppendEncode, 0), encodedResult(base64.StdEncoding.AppendEncode, 0)
	// The hash4j library expects only the UltraLogLog registers, so skip the leading precision
	// byte.
	registersInBase64 = encodedResult(base64.StdEncoding.AppendEncode, 1)
	estimated         = rawResult{schema.Int64, func(s raw.Sketch, _ []column.Value) column.Value {
		return column.IntValue(schema.Int64, s.(raw.Counter).Estimate())
	}}
)

// tupleSampleResult returns a finalizer for tuple sketches. f receives the number of sampled keys, the sum
// of their values and the sampling fraction. Its result is converted to an integer, or to NULL if
// it is NaN.
func tupleSampleResult(f func(keys, sum, part float64) float64) rawResult {
	return rawResult{schema.Int64, func(s raw.Sketch, _ []column.Value) column.Value {
		keys, sum, part := s.(*raw.Tuple).Sample()
		if x := f(float64(keys), float64(sum), part); !math.IsNaN(x) {
			return column.IntValue(schema.Int64, raw.JavaLong(x))
		}
		return column.NullValue(schema.Int64)
	}}
}

func (k *rawKind) def(id accum.ID, name string, result rawResult) *definition {
	return &definition{
		id: id, names: []string{name}, pinotOnly: true, ignoresDistinct: !k.duplicateSensitive,
		bind: func(args []schema.Type, d fn.Dialect) ([]schema.Type, bool) {
			castTo, ok := bindOneArg(func(schema.Type) bool { return true })(args, d)
			if ok && castTo[0] != schema.Bytea {
				castTo[0], ok = k.inputType(castTo[0])
			}
			return castTo, ok
		},
		rowArgs: 1, paramTypes: k.paramTypes, params: k.params,
		result: fixed(result.typ),
		states: fixedStates(schema.Bytea),
		open:   func(s *Spec) accum.Accumulator { return &rawSketches{spec: s, open: k.open, result: result} },
	}
}

// rawSketches is the accumulator for the sketches of package sketch. It allocates a sketch for each
// non-empty group.
type rawSketches struct {
	spec      *Spec
	open      func([]column.Value) raw.Sketch
	result    rawResult
	st        []raw.Sketch
	allocated int // number of groups that have a sketch in st
	bytes     int64
}

func (a *rawSketches) Grow(n int)   { a.st = accum.Extend(a.st, n) }
func (a *rawSketches) Bytes() int64 { return int64(cap(a.st))*16 + a.bytes }

// Growth implements Grower. Some sketches allocate their full size on creation.
func (a *rawSketches) Growth(groups, rows int) int64 {
	n := accum.ExtendGrowth(cap(a.st), groups, 16)
	if fresh := min(rows, max(groups, len(a.st))-a.allocated); fresh > 0 {
		n += int64(fresh) * a.open(a.spec.Params).Bytes()
	}
	return n
}

// Entries implements Grower.
func (a *rawSketches) Entries() int { return a.allocated }

func (a *rawSketches) Update(groups []uint32, n int, args []*column.Vector) error {
	if err := a.fold(groups, n, args[0], a.spec.Args[0] == schema.Bytea); err != nil {
		return sqlerr.New(sqlerr.InvalidParameter, "invalid BYTES value in %s: %w", a.spec.Name, err)
	}
	return nil
}

func (a *rawSketches) Merge(groups []uint32, n int, states []*column.Vector) error {
	if err := a.spec.checkStates(groups, n, states); err != nil {
		return err
	}
	if err := a.fold(groups, n, states[0], true); err != nil {
		return fmt.Errorf("%w: %w", accum.ErrCorruptState, err)
	}
	return nil
}

// These constants limit the memory used by merging serialized sketches. A sketch can grow to the
// size declared by an input sketch, so a few input bytes can cost a megabyte per group, which
// Growth cannot predict. A batch is rejected if it exceeds the prediction by more than
// growthSlackBytes plus maxExpansion times its input size. This is a backstop for code that calls the
// accumulator directly: agg.Update and agg.Merge enforce the statement's memory limit.
const growthSlackBytes, maxExpansion = 256 << 20, 128

var errTooLarge = errors.New("merging the input sketches needs too much memory; reduce the sketch size parameter of the aggregate")

func (a *rawSketches) fold(groups []uint32, n int, v *column.Vector, encoded bool) error {
	most := int64(math.MaxInt64)
	if encoded {
		most = a.bytes + int64(n)*a.open(a.spec.Params).Bytes() + growthSlackBytes + maxExpansion*int64(v.DataBytes())
	}
	for i := range n {
		if v.IsNull(i) || encoded && len(v.Bytes(i)) == 0 {
			continue
		}
		s := &a.st[accum.Group(groups, i)]
		if *s == nil {
			*s = a.open(a.spec.Params)
			a.allocated++
		} else {
			a.bytes -= (*s).Bytes()
		}
		if !encoded {
			(*s).Add(v, i)
		} else {
			v.AbortIfCanceled() // a merge takes time in proportion to the state, and v can hold the elements of arrays
			if err := (*s).Merge(v.Bytes(i)); err != nil {
				return err
			}
		}
		if a.bytes += (*s).Bytes(); a.bytes > most {
			return errTooLarge
		}
	}
	return nil
}

func (a *rawSketches) State(from, to int, dst []*column.Vector) error {
	var buf []byte
	for _, s := range a.st[from:to] {
		if buf = buf[:0]; s != nil {
			buf = s.Append(buf)
		}
		dst[0].AppendBytes(buf)
	}
	return nil
}

func (a *rawSketches) Final(from, to int, dst *column.Vector) error {
	for _, s := range a.st[from:to] {
		if s == nil {
			s = a.open(a.spec.Params)
		}
		dst.Append(a.result.of(s, a.spec.Params))
	}
	return nil
}

// Percentile sketches in Pinot's serialized formats. The formats cannot represent NaN, so it is
// skipped. The first parameter is the percentile.
var (
	kllKind = rawKind{
		inputType:          countedAs(schema.Float64, schema.Type.IsNumeric),
		duplicateSensitive: true,
		paramTypes:         percentileKLLDef.paramTypes,
		params:             kllParams,
		open:               func(p []column.Value) raw.Sketch { return approx.NewRawKLL(int(p[1].I)) },
	}
	digestKind = rawKind{
		inputType:          kllKind.inputType,
		duplicateSensitive: true,
		paramTypes:         percentileTDigestDef.paramTypes,
		params:             percentileTDigestDef.params,
		open:               func(p []column.Value) raw.Sketch { return approx.NewRawTDigest(int(p[1].I)) },
	}
	qdigestKind = rawKind{inputType: intOrFloat, duplicateSensitive: true, paramTypes: percentileEstDef.paramTypes, params: kllParams,
		open: func([]column.Value) raw.Sketch { return raw.NewQDigest() }}
)

func intOrFloat(t schema.Type) (schema.Type, bool) {
	if t.IsInteger() {
		return schema.Int64, !t.List
	}
	return schema.Float64, t.IsNumeric() && !t.List
}

var (
	floatQuantile = rawResult{schema.Float64, func(s raw.Sketch, params []column.Value) column.Value {
		x, ok := s.(approx.RawQuantiles).At(params[0].F / 100)
		return column.Value{Type: schema.Float64, F: x, Null: !ok}
	}}
	intQuantile = rawResult{schema.Int64, func(s raw.Sketch, params []column.Value) column.Value {
		x, ok := s.(*raw.QDigest).Quantile(params[0].F / 100)
		return column.Value{Type: schema.Int64, I: x, Null: !ok}
	}}
)
