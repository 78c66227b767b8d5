package plan

import (
	"math"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
)

// Servers compute an expression of one column for all values of its dictionary, also for those of hidden rows. One that takes
// seconds for chosen values, such as md5(repeat('x', CASE WHEN name LIKE 'A%' THEN 50000000 END)), would tell by the clock
// whether they are there. So under a policy an expression that can make much work of a small value is computed for rows instead.

const (
	// usualSize stands for the size of a column's values, which is not up to who asks.
	usualSize = 32
	// quickWork is the most that an expression may do for a hidden value, in steps of about a nanosecond.
	quickWork = 1 << 20
)

// modest are the common functions whose results are at most twice as long as their arguments together. All that begin
// like one of modestKinds are so too.
var (
	modest = strings.Fields(`+ - * / % abs round trunc floor ceil || concat coalesce nullif least greatest lower upper initcap
		substr substring left right trim btrim ltrim rtrim split_part splitpart regexpextract -> ->> #> #>> md5 sha256 encode convert_to
		to_char todatetime datetimeconvert tostring date_part extract`)
	modestKinds = []string{"jsonextract", "jsonpath", subscriptName}
)

// replacing are those that can put one argument in the place of each byte of another.
var replacing = []string{"replace", "regexp_replace", "regexpreplace"}

// effort bounds what an expression does for one value: the size of its result, in bytes or elements, and its work.
type effort struct{ size, work float64 }

func effortOf(e Expr) effort {
	var sum, work, largest, second float64
	eachChild(e, func(c Expr) {
		x := effortOf(c)
		sum, work = sum+x.size, work+x.work
		largest, second = max(largest, x.size), max(second, min(largest, x.size))
	})
	size := math.Inf(1)
	switch x := e.(type) {
	case *Const:
		if x.Value.List != nil {
			return effort{size: float64(x.Value.List.MemoryBytes()) / 8}
		}
		return effort{size: float64(max(len(x.Value.B), 1))}
	case *In:
		return effort{1, work + sum}
	case *ColRef, *Subquery, *OuterRef:
		return effort{size: usualSize}
	case *Case:
		return effort{largest, work}
	case *Call:
		switch name := x.Fn.Name; {
		case slices.Contains(replacing, name):
			size = sum + largest*second
		case slices.Contains(modest, name) || slices.ContainsFunc(modestKinds, func(k string) bool { return strings.HasPrefix(name, k) }):
			size = 2 * sum
		}
	case *Cast:
		if _, column := x.Arg.(*ColRef); column || !x.Arg.Type().IsText() || x.Typ.IsText() { // '1e100000' is a long number
			size = sum + usualSize
		}
	default:
		size = sum
	}
	if t := e.Type(); t.Kind() != schema.KindBytes && t.Kind() != schema.KindList && t.ID != schema.TypeNumeric {
		size = 1
	}
	// Patterns and distances take the product of the lengths.
	return effort{size, work + size + largest*max(second, 1)}
}

// forRows returns an expression that is not quick in a form that is only computed for rows that are wanted: what is volatile
// is neither left to dictionaries, nor to the constants of a segment, nor to a star-tree.
func (f *finisher) forRows(e Expr) Expr {
	if effortOf(e).work <= quickWork || contains(e, isVolatileCall) || contains(e, IsSimilarity) {
		return e
	}
	random, _, err := builtins.Resolve("random", nil, f.z.dialect)
	if err != nil {
		f.err = err
		return e
	}
	always := &IsNull{Arg: &Call{Fn: random, Typ: schema.Float64}, Negated: true}
	return &Case{Whens: []When{{Cond: always, Then: e}}, Typ: e.Type()}
}
