package builtins

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil/hostile"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

const (
	hostileMemoryLimit = 8 << 20
	// hostileMaxBytes bounds all allocations of a call, including garbage.
	hostileMaxBytes = 16 * hostileMemoryLimit
	// hostileCases is the number of calls of each overload in one round.
	hostileCases = 4
)

// seedWords are additional strings that seedFinder tries as text arguments when it searches for a
// valid call of a function.
var seedWords = []string{
	"day", "hour", "UTC", "SECONDS", "yyyy", "hex", "UTF8", "NFC", "g", "POINT(1 2)", "POLYGON((0 0,1 0,1 1,0 0))", "00ff", "YQ==", "int4",
	"http://www.a.org/b/c?d=e#f", `{"type":"Point","coordinates":[1,2]}`, `"$.a" = 1`, "%s", "",
}

// seedArguments supplies valid arguments for the functions for which the automatic search
// (seedFinder) finds no valid call. Each key is a function name prefix, and bytea values are in
// hex. seedFinder fills in empty or missing arguments.
var seedArguments = map[string][]string{
	"convert_":               {"", "UTF8"},
	"datetimeconvert":        {"", "1:MILLISECONDS:EPOCH", "1:HOURS:EPOCH", "1:HOURS"},
	"datetimeconvertw":       {"", "1:MILLISECONDS:EPOCH", "1:HOURS:EPOCH", "15:MINUTES", "1:HOURS"},
	"datetrunc":              {"day", "", "SECONDS", "UTC", "SECONDS"},
	"st_distance":            {hexPoint, hexPoint},
	"st_equals":              {hexPoint, hexPoint},
	"griddisk":               {"617700169958293503"},
	"inidset":                {"", "AA=="},
	"ipv6tobytes":            {"::1"},
	"jsonb_object_agg_items": {`{"\"a\": 1"}`},
	"uuidtimestamp":          {"017f22e2-79b0-7cc3-98c4-dc0c0c07398f"},
}

// hexPoint is POINT(1 2) as WKB.
const hexPoint = "0101000000000000000000f03f0000000000000040"

func seedArgumentsOf(name string) []string {
	for n := len(name); n > 0; n-- {
		if texts, ok := seedArguments[name[:n]]; ok {
			return texts
		}
	}
	return nil
}

// noValidCall lists the functions for which no call can succeed in this test. Their adversarial
// arguments are derived from typical values instead of a valid call.
var noValidCall = []string{
	"pg_export_snapshot", "pg_notify", // need a session
	"vector_similarity", // the planner replaces it
}

// polymorphicTypes are substituted for pseudo types.
var polymorphicTypes = []schema.Type{
	schema.Text, schema.Bytea, schema.Int32, schema.Float64, schema.Numeric, schema.JSONB,
	schema.Timestamp, schema.Int32.AsList(),
}

// hostileTarget is an overload with concrete argument types and the arguments of a valid call.
type hostileTarget struct {
	name    string
	fn      *fn.Func
	dialect fn.Dialect
	types   []schema.Type
	seed    []column.Value
}

func newValueGenerator() *hostile.Generator {
	return hostile.NewGenerator(func(text string, t schema.Type) (column.Value, error) {
		return textio.ParseText(&fn.Context{Context: context.Background()}, []byte(text), t)
	})
}

// hostileTargets lists every overload of both dialects. TestHostileSessionFunctions in
// broker/session covers the functions that need a session.
func hostileTargets() (targets []*hostileTarget) {
	seen := map[*fn.Func]bool{}
	for dialect, byName := range []map[string][]fn.Overload{fn.Postgres: builtinRegistry().Base, fn.Pinot: builtinRegistry().Pinot} {
		for _, name := range slices.Sorted(maps.Keys(byName)) {
			for _, o := range byName[name] {
				if seen[o.Func] || o.Func.NeedsSession || o.Func.Name == "pg_sleep" {
					continue
				}
				seen[o.Func] = true
				for _, types := range concreteTypes(o.Func) {
					targets = append(targets, &hostileTarget{name: signature(o.Func.Name, types), fn: o.Func, dialect: fn.Dialect(dialect), types: types})
				}
			}
		}
	}
	return targets
}

// concreteTypes returns lists of argument types that f accepts.
func concreteTypes(f *fn.Func) (lists [][]schema.Type) {
	counts := []int{len(f.Args)}
	if f.Variadic {
		counts = append(counts, len(f.Args)+1)
	}
	for _, n := range counts {
		params, _ := expandParams(fn.Overload{Args: f.Args, Func: f}, n)
		for _, element := range polymorphicTypes {
			types := slices.Clone(params)
			for i, p := range params {
				switch p {
				case pgtype.AnyType:
					types[i] = element
				case pgtype.AnyElement, pgtype.AnyNonArray:
					types[i] = element.Base()
				case pgtype.AnyArray:
					types[i] = element.Base().AsList()
				}
			}
			if !slices.ContainsFunc(lists, func(l []schema.Type) bool { return slices.Equal(l, types) }) {
				lists = append(lists, types)
			}
		}
	}
	return lists
}

// call evaluates the function for one row and returns the result, or the first column of a set.
// Argument i is passed as a constant vector if bit i of the mask is set.
func (h *hostileTarget) call(ctx context.Context, args []column.Value, constant uint) (*column.Vector, error) {
	return h.callWith(ctx, resource.NewAccount(hostileMemoryLimit), args, constant)
}

func (h *hostileTarget) callWith(ctx context.Context, memory *resource.Account, args []column.Value, constant uint) (*column.Vector, error) {
	c := &fn.Context{Context: ctx, Dialect: h.dialect, Zone: "America/New_York", Memory: memory}
	if h.fn.Set {
		b, err := h.fn.EvalSet(c, args)
		if err != nil {
			return nil, err
		}
		return b.Cols[0], nil
	}
	vectors := make([]*column.Vector, len(args))
	for i, a := range args {
		if vectors[i] = hostile.Vector(a.Type, a); constant>>i&1 == 1 {
			vectors[i] = column.NewConst(a, 1)
		}
	}
	out := &column.Vector{}
	switch err := h.fn.Eval(c, vectors, 1, nil, out); {
	case err != nil:
		return nil, err
	case out.N != 1:
		return nil, fmt.Errorf("the result has %d rows", out.N)
	case c.Memory.Used() != 0:
		return nil, errors.New("the call did not release its memory")
	}
	return out, nil
}

// seedFinder searches for valid calls. The results of valid calls become candidate arguments,
// which supplies sketches, geometries and records.
type seedFinder struct {
	values  *hostile.Generator
	results map[schema.Type][]column.Value
}

func (s *seedFinder) candidates(t schema.Type) []column.Value {
	values := slices.Clone(s.values.Ordinary(t))
	if t == schema.Text {
		for _, word := range seedWords {
			values = append(values, column.TextValue(word))
		}
	}
	if t.List {
		for _, v := range s.results[t.Elem()] {
			values = append(values, hostile.List(t, v, v))
		}
	}
	return append(values, s.results[t]...)
}

// find searches for arguments with which h succeeds and stores them in h.seed. It prefers a call
// whose result is not NULL.
func (s *seedFinder) find(ctx context.Context, h *hostileTarget, attempts int) {
	candidates, texts := make([][]column.Value, len(h.types)), seedArgumentsOf(h.fn.Name)
	for i, t := range h.types {
		candidates[i] = s.candidates(t)
		if i < len(texts) && texts[i] != "" {
			text := texts[i]
			if t == schema.Bytea {
				text = `\x` + strings.ReplaceAll(text, "-", "")
			}
			if v, err := textio.ParseText(nil, []byte(text), t); err == nil {
				candidates[i] = []column.Value{v}
			}
		}
		if len(candidates[i]) == 0 {
			return
		}
	}
	rng := hostile.NewRand(0, h.name)
	for attempt := range attempts {
		args := make([]column.Value, len(candidates))
		for i, list := range candidates {
			args[i] = hostile.Pick(rng, list[:min(attempt+1, len(list))])
		}
		out, err := h.call(ctx, args, 0)
		if slices.Contains(noValidCall, h.fn.Name) {
			h.seed = args
			return
		} else if err != nil {
			continue
		}
		if h.seed = args; out.N > 0 && !out.IsNull(0) {
			s.noteResult(out.Value(0))
			return
		}
	}
}

func (s *seedFinder) noteResult(v column.Value) {
	known := slices.ContainsFunc(s.results[v.Type], func(w column.Value) bool { return string(w.B) == string(v.B) })
	if !known && (v.Type == schema.Bytea || len(s.values.Ordinary(v.Type)) == 0) {
		s.results[v.Type] = append(s.results[v.Type], v)
	}
}

// seededTargets returns the targets that have a valid call. Hostile arguments are derived from a
// valid call, because otherwise most of them would fail the function's first check.
func seededTargets(t *testing.T, values *hostile.Generator) []*hostileTarget {
	targets, finder := hostileTargets(), &seedFinder{values, map[schema.Type][]column.Value{}}
	seeded := map[*fn.Func]bool{}
	for _, attempts := range []int{50, 1500} {
		for _, h := range targets {
			if h.seed == nil {
				finder.find(t.Context(), h, attempts)
				seeded[h.fn] = seeded[h.fn] || h.seed != nil
			}
		}
	}
	for _, h := range targets {
		if !seeded[h.fn] {
			seeded[h.fn] = true
			t.Errorf("no valid call of %s was found: add its arguments to seedArguments", h.name)
		}
	}
	return slices.DeleteFunc(targets, func(h *hostileTarget) bool { return h.seed == nil })
}

func TestHostileArguments(t *testing.T) {
	values := newValueGenerator()
	var targets []*hostileTarget
	hostile.Rounds(t, func(round *hostile.Round) {
		if targets == nil {
			targets = seededTargets(t, values)
		}
		for _, h := range targets {
			rng := round.Rand(h.name)
			for range hostileCases {
				args, constant := values.Arguments(rng, h.seed), rng.Uint()
				round.Check(h.fn.Name, args, hostileMaxBytes, func(ctx context.Context) error {
					out, err := h.call(ctx, args, constant)
					if err == nil && out.N > 0 && !out.IsNull(0) && !slices.ContainsFunc(args, isNullValue) {
						textio.FormatText(nil, &fn.Context{}, out, 0)
					}
					return hostile.AsSQLError(err)
				})
			}
		}
	})
}

func isNullValue(v column.Value) bool { return v.Null }

// TestHostileCasts covers the text input of every type and every cast between two types.
func TestHostileCasts(t *testing.T) {
	values := newValueGenerator()
	types := append(pgtype.AllTypes(), schema.Text.AsList(), schema.Int32.AsList(), schema.Numeric.AsList())
	hostile.Rounds(t, func(round *hostile.Round) {
		for _, from := range types {
			for _, to := range types {
				if ordinary := values.Ordinary(from); len(ordinary) > 0 && pgtype.CanCast(from, to, true) {
					name := fmt.Sprintf("the cast from %v to %v", from, to)
					checkCast(round, name, round.Rand(name), values, ordinary, to)
				}
			}
		}
	})
}

func checkCast(round *hostile.Round, name string, rng *rand.Rand, values *hostile.Generator, ordinary []column.Value, to schema.Type) {
	for range hostileCases {
		v := values.Extreme(rng, hostile.Pick(rng, ordinary))
		round.Check(name, hostile.Arguments{v}, hostileMaxBytes, func(ctx context.Context) error {
			_, err := castfn.CastValue(&fn.Context{Context: ctx, Memory: resource.NewAccount(hostileMemoryLimit)}, v, to)
			return hostile.AsSQLError(err)
		})
	}
}

// A function that splits a text before it checks the parts allocates a slice header for each byte, which is far more
// than Rowwise has reserved. Random arguments rarely consist of just the right separator, so this test generates them.
func TestHostileSeparators(t *testing.T) {
	// garbageFactor allows for the copies that append leaves behind.
	const size, garbageFactor = 256 << 10, 5
	var texts []string
	for _, c := range " \n!\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~" {
		texts = append(texts, strings.Repeat(string(c), size), strings.Repeat("1"+string(c), size/2), strings.Repeat("a"+string(c), size/2))
	}
	var targets []*hostileTarget
	hostile.Rounds(t, func(round *hostile.Round) {
		if targets == nil {
			targets = seededTargets(t, newValueGenerator())
		}
		for _, h := range targets {
			rng := round.Rand(h.name)
			for k, valid := range h.seed {
				if valid.Type != schema.Text {
					continue
				}
				args := hostile.Arguments(slices.Clone(h.seed))
				args[k] = column.TextValue(hostile.Pick(rng, texts))
				memory, reserved := resource.NewAccount(hostileMemoryLimit), int64(0)
				limit := func() uint64 { return uint64(garbageFactor*reserved + 2*size) } // the test copies the argument twice
				round.CheckAgainst(h.fn.Name, args, limit, func(ctx context.Context) error {
					_, err := h.callWith(ctx, memory, args, ^uint(0))
					if reserved = max(memory.Peak(), fn.WorkFactor*size); sqlerr.Code(err) == sqlerr.OutOfMemory {
						reserved = hostileMemoryLimit
					}
					return hostile.AsSQLError(err)
				})
			}
		}
	})
}
