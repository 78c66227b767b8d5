package plan

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// An expression is fallible if some row can make it raise an error, like a division or a cast from
// text. A fallible expression must see only rows that count: visible rows that passed the other
// conditions of the query. Any other expression may be evaluated early, and in any order.
//
// The lists in this file are deliberately incomplete. Treating a function as fallible only restricts
// the choice of plans. Row-level security needs a stricter test, because it must also hide the errors
// that an invalid constant causes; see rls.Leakproof.

// totalFuncs lists functions and operators that have a result for all arguments.
var totalFuncs = setOf(`= <> < <= > >= lower upper char_length octet_length starts_with strpos left right btrim ltrim rtrim reverse md5
	concat greatest least cardinality array_length && @> <@ ? ?| ?& -> ->> #> #>> jsonb_typeof json_typeof jsonb_order_key ` + SubscriptName)

// These functions can fail only because of a pattern, a length or a unit. If that argument is a
// constant, an error does not depend on the row.
var (
	failByLaterArgs = setOf(`~~ !~~ ~~* !~~* ~ !~ ~* !~* substr substring split_part text_match json_match`)
	failByFirstArg  = setOf(`date_trunc date_part extract`)
)

// These functions reject an invalid pattern, width or zone, but can also fail for some rows only.
var (
	checkLaterArgs = setOf(`regexp_like regexp_replace regexp_match regexp_count regexp_instr regexp_substr regexp_split_to_array`)
	checkOtherArgs = setOf(`time_bucket date_bin timezone`)
)

// SubjectOf returns the position of the argument to which c applies a pattern, a length, a unit or a zone.
// ok is false if c has no such arguments.
func SubjectOf(c *Call) (position int, ok bool) {
	name := operatorOf(c)
	if failByFirstArg[name] || checkOtherArgs[name] {
		return 1, len(c.Args) > 1
	}
	return 0, failByLaterArgs[name] || checkLaterArgs[name]
}

// operatorOf returns the name of c's function without ANY or ALL.
func operatorOf(c *Call) string {
	return strings.TrimPrefix(strings.TrimPrefix(c.Fn.Name, AnyPrefix), AllPrefix)
}

func setOf(words string) map[string]bool {
	set := map[string]bool{}
	for _, w := range strings.Fields(words) {
		set[w] = true
	}
	return set
}

// CanFail reports whether e, which may be nil, is fallible.
func CanFail(e Expr) bool {
	found := false
	Walk(e, func(x Expr) bool {
		found = found || NodeCanFail(x)
		return !found && !CatchesErrors(x)
	})
	return found
}

// NodeCanFail is like CanFail, but ignores the errors of e's operands.
func NodeCanFail(e Expr) bool {
	switch e := e.(type) {
	case *Call:
		return callCanFail(e)
	case *Cast:
		return castCanFail(e.Arg.Type(), e.Typ)
	case *Array:
		return len(e.Elems) > 0 && e.Elems[0].Type().List // the inner arrays may differ in length
	case *Subquery:
		return true
	}
	return false
}

func callCanFail(c *Call) bool {
	name := operatorOf(c)
	switch {
	case CatchesErrors(c), IsSimilarity(c), name == HidingName:
		return false
	case totalFuncs[name]:
		return ComparesRecords(c)
	case failByLaterArgs[name]:
		return slices.ContainsFunc(c.Args[1:], dependsOnRow)
	case failByFirstArg[name]:
		return dependsOnRow(c.Args[0])
	}
	switch name {
	case "length":
		return len(c.Args) > 1
	case "||":
		return !c.Typ.IsText()
	case "+", "-", "*":
		return c.Typ != schema.Numeric // a numeric overflows only beyond 131,072 digits
	case "/", "%":
		divisor, isConst := ConstInt(c.Args[1])
		return !isConst || !c.Typ.IsInteger() || divisor <= 0
	}
	return true
}

// ComparesRecords reports whether e is a predicate on records. It fails if they differ in their number or
// types of fields, which can vary from row to row.
func ComparesRecords(e Expr) (found bool) {
	switch e.(type) {
	case *Call, *In:
		EachChild(e, func(arg Expr) { found = found || arg.Type().ID == schema.TypeRecord })
	}
	return found && e.Type() == schema.Bool
}

func dependsOnRow(e Expr) bool {
	return Contains(e, func(x Expr) bool {
		switch x.(type) {
		case *ColRef, *OuterRef, *Subquery, *Variable, LogicalExpr:
			return true
		}
		return IsVolatileCall(x)
	})
}

func castCanFail(from, to schema.Type) bool {
	isDateTime := func(t schema.Type) bool { return t == schema.Date || t == schema.Timestamp || t == schema.TimestampTZ }
	switch {
	case from == to, Widens(from, to), IsText(to) && !to.List:
		return false
	case from.ID == schema.TypeNumeric && !from.List:
		return to != schema.Numeric && (to != schema.Float64 || from.Precision == 0)
	}
	// Comparisons insert casts between dates and timestamps, which fail only after the year 294276.
	return !isDateTime(from) || !isDateTime(to)
}

// widening orders the numeric types by range. A cast to a later type may round, but cannot fail.
var widening = []schema.Type{schema.Int16, schema.Int32, schema.Int64, schema.Float32, schema.Float64}

// Widens reports whether a cast leads to a type that holds all values of the original type.
func Widens(from, to schema.Type) bool {
	if from.List || to.List {
		return false
	}
	i := slices.Index(widening, from)
	return i >= 0 && (slices.Index(widening, to) > i || to == schema.Numeric) || from.IsText() && IsText(to)
}

// FallibleLast reorders the conjuncts of cond, which may be nil: those that cannot fail come first,
// and the others keep their order. It leaves cond unchanged if a conjunct is volatile, because the
// order determines how often that conjunct is evaluated.
func FallibleLast(cond Expr) Expr {
	if _, ok := cond.(*And); !ok || !CanFail(cond) || Contains(cond, IsVolatileCall) {
		return cond
	}
	var safe, fallible []Expr
	for _, c := range Conjuncts(cond) {
		if CanFail(c) {
			fallible = append(fallible, c)
		} else {
			safe = append(safe, c)
		}
	}
	return Conjoin(append(safe, fallible...))
}
