package finalize

import (
	"bytes"
	"math"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Timing side channels. Servers evaluate a single-column expression for every dictionary value,
// including those of hidden rows. An expression that is slow for chosen values, such as
// md5(repeat('x', CASE WHEN name LIKE 'A%' THEN 50000000 END)), would reveal whether they exist.
// Under a policy, potentially expensive expressions are therefore evaluated per visible row.

const (
	// assumedValueSize is the assumed size of a column value, which an attacker does not control.
	assumedValueSize = 32
	// maxWorkPerValue is the maximum estimated cost, in steps of about a nanosecond, of all expressions of a
	// leaf that may be evaluated on the values of rows that a policy hides. It also bounds their results in bytes.
	maxWorkPerValue = 1 << 17
)

// lowGrowthFuncs lists common functions whose result is at most twice as long as their arguments.
// lowGrowthPrefixes lists name prefixes of such functions.
var (
	lowGrowthFuncs = strings.Fields(`+ - * / % abs round trunc floor ceil || concat coalesce nullif least greatest lower upper initcap
		substr substring left right trim btrim ltrim rtrim split_part splitpart regexpextract -> ->> #> #>> md5 sha256 encode convert_to
		to_char todatetime datetimeconvert tostring date_part extract`)
	lowGrowthPrefixes = []string{"jsonextract", "jsonpath", plan.SubscriptName}
)

// replaceFuncs lists the functions that can substitute one argument for each byte of another.
var replaceFuncs = []string{"replace", "regexp_replace", "regexpreplace"}

// workBound holds upper bounds for one evaluation of an expression: the size of the result, in
// bytes or elements, and the CPU work, in steps of about a nanosecond.
type workBound struct{ size, work float64 }

func boundWork(e plan.Expr) workBound {
	var sum, work, largest, second float64
	plan.EachChild(e, func(c plan.Expr) {
		x := boundWork(c)
		sum, work = sum+x.size, work+x.work
		largest, second = max(largest, x.size), max(second, min(largest, x.size))
	})
	size := math.Inf(1)
	switch x := e.(type) {
	case *plan.Const:
		if x.Value.List != nil {
			return workBound{size: float64(x.Value.List.MemoryBytes()) / 8}
		}
		return workBound{size: float64(max(len(x.Value.B), 1))}
	case *plan.In:
		return workBound{1, work + sum}
	case *plan.ColRef, *plan.Subquery, *plan.OuterRef:
		return workBound{size: assumedValueSize}
	case *plan.Case:
		return workBound{largest, work + largest}
	case *plan.Call:
		switch name := x.Fn.Name; {
		case hasCostlyPattern(x):
			return workBound{size, math.Inf(1)}
		case slices.Contains(replaceFuncs, name):
			size = sum + largest*second
		case slices.Contains(lowGrowthFuncs, name) || slices.ContainsFunc(lowGrowthPrefixes, func(k string) bool { return strings.HasPrefix(name, k) }):
			size = 2 * sum
		}
	case *plan.Cast:
		// A cast adds little to the size, unless it parses a computed string. For example, the
		// short string '1e100000' becomes a numeric with over 100,000 digits.
		if _, column := x.Arg.(*plan.ColRef); column || !x.Arg.Type().IsText() || x.Typ.IsText() {
			size = sum + assumedValueSize + float64(x.Typ.Length) // char(n) pads
		}
	default:
		size = sum
	}
	if t := e.Type(); t.Kind() != schema.KindBytes && t.Kind() != schema.KindList && t.ID != schema.TypeNumeric {
		size = 1
	}
	// Pattern matching and edit distances cost the product of the lengths.
	return workBound{size, work + size + largest*max(second, 1)}
}

// hasCostlyPattern reports whether a call takes a regular expression or a JSON path, unless that is a short constant
// without repetition counts or filters. The work of other patterns is not bounded by their length.
func hasCostlyPattern(call *plan.Call) bool {
	const maxPatternBytes = 64
	name := strings.ReplaceAll(call.Fn.Name, "~~", "like")
	if len(call.Args) < 2 || !slices.ContainsFunc([]string{"~", "regex", "substring", "path", "@?", "@@"}, func(part string) bool { return strings.Contains(name, part) }) {
		return false
	}
	pattern, isConst := call.Args[1].(*plan.Const)
	switch kind := call.Args[1].Type().Kind(); {
	case kind != schema.KindBytes:
		return kind == schema.KindList // ~ ANY (patterns)
	case !isConst:
		return true
	}
	return len(pattern.Value.B) > maxPatternBytes || bytes.ContainsAny(pattern.Value.B, "{?")
}

// workBudget is what remains of maxWorkPerValue for a leaf.
type workBudget float64

// take reports whether e fits in the budget, and deducts it if so.
func (b *workBudget) take(e plan.Expr) bool {
	work := workBudget(boundWork(e).work)
	fits := work <= *b
	if fits {
		*b -= work
	}
	return fits
}

// forcePerRow wraps a potentially slow expression in CASE WHEN random() IS NOT NULL, which makes it
// volatile. Servers then evaluate it row by row instead of on dictionaries, segment constants or
// star-trees, where its run time could reveal the values of rows that a policy hides.
func (f *finalizer) forcePerRow(e plan.Expr) plan.Expr {
	if plan.Contains(e, plan.IsVolatileCall) || plan.Contains(e, plan.IsSimilarity) {
		return e
	}
	random, _, err := builtins.Resolve("random", nil, f.z.Dialect)
	if err != nil {
		f.err = err
		return e
	}
	always := &plan.IsNull{Arg: &plan.Call{Fn: random, Typ: schema.Float64}, Negated: true}
	return &plan.Case{Whens: []plan.When{{Cond: always, Then: e}}, Typ: e.Type()}
}
