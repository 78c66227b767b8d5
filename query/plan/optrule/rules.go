// Package optrule names the optimizer's rules and states their preconditions. The rules are
// implemented in the packages rewrite, physical, finalize and norm. testdata/rules.txt shows a plan
// before and after each rule.
package optrule

import (
	"strings"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Set is a set of optimizer rules. A rule is an optional rewrite: a query returns the same rows
// with any set of rules disabled.
type Set uint64

// The rules, roughly in the order in which they run, with their preconditions. The clauses that a
// rule accepts are listed next to its code; see logical.Clauses.
const (
	// InlineCTE replaces a reference to a CTE by its query.
	//
	// Preconditions: the CTE is referenced once, and is not recursive, MATERIALIZED or volatile.
	InlineCTE Set = 1 << iota
	// InlineSharedCTE gives each reference to a CTE its own copy of the query, if that is estimated
	// to be cheaper than materializing the rows.
	//
	// Preconditions: the CTE is not MATERIALIZED or correlated, and only filters and joins stored
	// tables, with cheap expressions.
	InlineSharedCTE
	// PullUpSubquery merges a subquery in FROM into its parent.
	//
	// Preconditions: the subquery only filters and projects, is not volatile, and defines no
	// correlated CTE. On the nullable side of an outer join it outputs only columns of its own
	// relations. See subqueryPuller.mergeable for the conditions on how the parent uses the
	// outputs.
	PullUpSubquery
	// PushPredicate moves a WHERE predicate into the subquery whose columns it reads.
	//
	// Preconditions: the predicate is not volatile, has no subquery, and reads only outputs that
	// are constant within each group and window partition. The subquery has no LIMIT, OFFSET,
	// DISTINCT ON, grouping sets or gap filling. Only leakproof predicates pass a security barrier.
	// The predicate grows by at most MaxCopiedNodes. If the subquery matches rows by equality, the
	// predicate treats equal values, such as 1 and 1.0, alike. A predicate that can fail does not
	// pass HAVING, QUALIFY, INTERSECT or EXCEPT.
	PushPredicate
	// PushImpliedFilter copies into a subquery the filters that the enclosing joins imply for it,
	// including constant bounds on the other side of an equi-join. The conditions of PushPredicate
	// apply, and the filter cannot fail.
	PushImpliedFilter
	// FilterSharedCTE filters a CTE by the disjunction of the filters of its references, under the
	// conditions of PushImpliedFilter.
	//
	// Preconditions: the CTE is not recursive, MATERIALIZED or volatile.
	FilterSharedCTE
	// PruneColumns replaces unused outputs of a subquery with NULL. The output must not be volatile
	// or set-returning, be a sort key of a set operation, or take part in duplicate removal.
	PruneColumns
	// PruneSharedCTE applies PruneColumns to the outputs of a CTE that no reference reads.
	//
	// Preconditions: the CTE is not recursive, MATERIALIZED or volatile, and the outputs cannot
	// fail.
	PruneSharedCTE
	// SimplifyExists drops the select list, DISTINCT, ORDER BY and LIMIT 1 of an EXISTS
	// subquery that has no aggregation, OFFSET or set-returning function.
	SimplifyExists
	// EagerAggregation aggregates the right side of a LEFT JOIN before the join.
	//
	// Preconditions: the join is an equi-join, and only count, sum, min and max read the right
	// side, with arguments that are NULL for a NULL-extended row and cannot fail.
	EagerAggregation
	// EagerKeyAggregation aggregates by a join key before an inner join that adds several text
	// columns to the group key.
	//
	// Preconditions: only count, sum, min and max read the aggregated tables, with arguments that
	// cannot fail.
	EagerKeyAggregation
	// LateDimensionJoin aggregates before the join with a dimension table that only supplies text
	// group keys. Unlike EagerKeyAggregation, it applies if the query does not group by the join
	// key, or also groups by columns of the aggregated tables.
	//
	// Preconditions: the dimension table is unfiltered, and the aggregation is estimated to remove
	// most rows.
	LateDimensionJoin
	// PivotAggregation aggregates one input of an inner join before the join, if several aggregates
	// select their rows by CASE or FILTER.
	//
	// Preconditions: the aggregates are count, sum, min and max of cheap expressions on that input,
	// and the aggregation is estimated to remove most rows.
	PivotAggregation
	// SplitAggregation moves the aggregation of a query into a subquery, so that correlated
	// subqueries over its groups can be decorrelated.
	//
	// Preconditions: there are no grouping sets or gap filling.
	SplitAggregation
	// DecorrelateScalar turns a scalar subquery into a left join.
	//
	// Preconditions: the subquery is not volatile, is correlated only by equalities in WHERE, and
	// is a plain lookup, an aggregation without GROUP BY and HAVING, or has LIMIT 1.
	DecorrelateScalar
	// DecorrelateExists turns EXISTS into a left join with the subquery's keys.
	//
	// Preconditions: the subquery is not volatile, only filters, and is correlated by equalities
	// and at most one inequality. With an inequality, its predicates cannot fail.
	DecorrelateExists
	// DecorrelateQuantified turns ANY and ALL into left joins.
	//
	// Preconditions: the subquery is not volatile, only filters, and is correlated only by
	// equalities in WHERE.
	DecorrelateQuantified
	// DecorrelateArray turns ARRAY(subquery) into a left join with array_agg, under the
	// conditions of DecorrelateQuantified and without DISTINCT.
	DecorrelateArray
	// DecorrelateLateral turns a lateral subquery with a small constant LIMIT into a join with a top-N per key, and
	// a left-joined one without LIMIT into a plain join, if that is estimated to be cheaper than a scan per outer row.
	//
	// Preconditions: the subquery is not volatile, cannot fail, only filters and sorts one table,
	// and is correlated only by equalities in WHERE. A subquery that aggregates without GROUP BY is joined
	// under the conditions of DecorrelateScalar.
	DecorrelateLateral
	// DecorrelateNearest turns a lateral or scalar subquery with ORDER BY and LIMIT 1 into an ASOF join, if that is
	// estimated to be cheaper than a scan per outer row.
	//
	// Preconditions: those of DecorrelateLateral, except that one inequality also compares the first sort key with an outer
	// column, and the nearest value sorts first. A scalar subquery may use min or max instead, and also requires DecorrelateScalar.
	DecorrelateNearest
	// WrapSubquery moves the query of IN or EXISTS into a derived table, so that the rules for
	// subqueries that only filter apply.
	//
	// Preconditions: the query is uncorrelated, or has only GROUP BY and HAVING, cannot fail and is
	// correlated by equalities, whose columns are added to the group key.
	WrapSubquery
	// PushJSONPath evaluates a constant path on a jsonb column in the scan of the column's table.
	//
	// Preconditions: the table is not temporal, and no prefix of the path is a group key.
	PushJSONPath
	// CountBeforeUnnest groups the rows of a table before jsonb_array_elements expands them.
	//
	// Preconditions: the only aggregate is count(*), and the query has no other input, subquery or
	// volatile function. It reads no members of the elements.
	CountBeforeUnnest
	// SkipNullArrays filters out NULLs in the scan of a JSON value that a set-returning function
	// expands.
	//
	// Preconditions: the table and the function are joined by an inner join.
	SkipNullArrays
	// FlattenJoins merges inner joins into the enclosing FROM list. The join must not be an ASOF
	// join or have a volatile condition.
	FlattenJoins
	// ReduceOuterJoin turns an outer join into an inner or one-sided join under a predicate that
	// rejects its NULL-extended rows.
	ReduceOuterJoin
	// LeftToAntiJoin turns a LEFT JOIN under IS NULL on a right join key into an anti join.
	//
	// Preconditions: the join is not lateral, and nothing else above it reads the right side.
	LeftToAntiJoin
	// PushJoinPredicate moves WHERE predicates to the preserved side of an outer join, and ON
	// predicates to its nullable side.
	//
	// Preconditions: the predicate is not volatile.
	PushJoinPredicate
	// FactorOr extracts the conjuncts that all arms of an OR share, and derives a filter for each
	// table from the arms.
	//
	// Preconditions: the OR is not volatile and has no subquery. A conjunct that can fail stays in
	// its arm, unless it is a join key.
	FactorOr
	// SemiJoin turns IN, EXISTS and NOT EXISTS in WHERE into a semi or anti join.
	//
	// Preconditions: the subquery only filters, is correlated only in WHERE, and shares an equality
	// with the outer query. If it is correlated, its predicates are not volatile.
	SemiJoin
	// NotInJoin extends SemiJoin to an uncorrelated NOT IN on one or more columns, as a NULL-aware anti join.
	NotInJoin
	// RangeSemiJoin extends SemiJoin to an EXISTS that is correlated by inequalities, if the outer query has
	// enough rows to pay for reading the whole subquery.
	//
	// Preconditions: the subquery has no join. Only the inequalities can fail, and only if no other predicate is
	// correlated.
	RangeSemiJoin
	// NullSafeKeys turns a join predicate under which NULL matches NULL into join keys.
	//
	// Preconditions: the operands cannot fail, are not volatile, and have no subquery.
	NullSafeKeys
	// PropagateEqualities builds equivalence classes from equi-join predicates between columns
	// of the same type, and copies comparisons with constants to all columns of a class.
	PropagateEqualities
	// ReorderJoins orders inner joins by cost. A lateral input follows the inputs that it references.
	ReorderJoins
	// SemiJoinReduction filters the right side of a join by the keys of the left side, which is
	// read a second time for this purpose. The second read must return the same keys; see the
	// functions repeatable and needsAllMatches in package physical.
	SemiJoinReduction
	// LateJoinReduction applies SemiJoinReduction to a left or anti join in a leaf when a later
	// inner join makes the leaf selective. It does not apply if a join condition of the leaf can
	// raise an error.
	LateJoinReduction
	// DistinctSemiKeys removes duplicate keys from the right side of a semi or anti join that has
	// no residual predicate.
	DistinctSemiKeys
	// LeafJoin runs an uncorrelated inner, left, semi or anti equi-join on servers, inside the leaf
	// that scans its left side. Servers must be able to evaluate its keys and predicate.
	LeafJoin
	// PrecomputeSubquery evaluates an uncorrelated, non-volatile subquery before the scan whose
	// filter contains it. That includes a small IN subquery that cannot become a semi join.
	PrecomputeSubquery
	// ParameterizeScan rescans a large table for each outer row, with the outer values as
	// constants in its filter.
	ParameterizeScan
	// DistinctToGroup turns SELECT DISTINCT over tables into GROUP BY.
	//
	// Preconditions: the query has no aggregation or window function, and its outputs are not
	// volatile, set-returning or subqueries.
	DistinctToGroup
	// DistinctAggregateInput removes duplicates in the scan below an aggregation that must run on the
	// broker, such as string_agg(DISTINCT x ORDER BY x).
	//
	// Preconditions: all aggregates have DISTINCT, nothing is volatile, and equal input values are
	// indistinguishable. Those of DistinctSetInputs apply too.
	DistinctAggregateInput
	// CountDistinctUncast removes a cast to text from the argument of count(DISTINCT …), so that the
	// aggregate collects integers instead of strings.
	//
	// Preconditions: the cast is of an integer, so it cannot fail or make two values equal.
	CountDistinctUncast
	// CountDistinctRowKey counts the keys of the rows in count(DISTINCT (a, b)), which unlike records need no decoding.
	//
	// Preconditions: all fields can be compared by their stored values.
	CountDistinctRowKey
	// DistinctSetInputs removes duplicates in the scans below a set operation without ALL, and in
	// the subquery of ANY or ALL.
	//
	// Preconditions: the scan is uncorrelated and outputs only scalar columns whose values mostly
	// repeat. An uncorrelated ANY or ALL with an inequality instead keeps only its extreme value and a NULL.
	DistinctSetInputs
	// ShareSums computes sum(a + c) from sum(a) and count(a).
	//
	// Preconditions: a is a smallint column and c is small enough to rule out an overflow.
	ShareSums
	// PartialAggregation computes partial aggregates on servers. It requires that servers can
	// evaluate all keys and arguments, and that no aggregate has ORDER BY.
	PartialAggregation
	// PushIntoUnion applies filters, projections, partial aggregation and limits to each branch of a
	// UNION ALL whose branches are all plain scans with the same column types.
	PushIntoUnion
	// JoinIntoUnion applies LeafJoin to each branch of a UNION ALL that PushIntoUnion accepts. The
	// branches share one evaluation of the build side, which is small compared with the union.
	JoinIntoUnion
	// MergeUnions removes duplicates only once in a UNION whose input is another UNION.
	MergeUnions
	// PushLimit passes a constant LIMIT to the sort, scan or aggregation below it, through
	// projections without set-returning functions.
	// A virtual table that can produce the order is read only up to the limit, or up to its first row
	// for a lone min or max.
	PushLimit
	// PushHaving lets servers apply HAVING to the groups that they finalize. It does not apply with
	// grouping sets.
	PushHaving
	// WindowTopN keeps only the first rows of each window partition under an upper bound on a rank.
	//
	// Preconditions: all window functions of the query are ranks over the same window.
	WindowTopN
	// DistinctOnTopN lets a scan return only the first row of each DISTINCT ON key.
	//
	// Preconditions: the query has ORDER BY, and servers can evaluate its select list and sort
	// keys.
	DistinctOnTopN
	// UnwrapCast compares a column with a constant in the column's own type.
	//
	// Preconditions: the cast on the column preserves every value; see norm.PreservesValues.
	UnwrapCast
	// PushNot moves NOT inwards by De Morgan's laws and negated operators.
	PushNot
	// MergeComparisons turns comparisons of one non-volatile expression with constants into an
	// IN list.
	MergeComparisons

	// All is the set of all rules.
	All Set = 1<<iota - 1
)

// Unnesting is the set of rules that move subqueries and aggregations into joins and scans.
// Options.KeepSubqueries disables them.
const Unnesting = InlineSharedCTE | EagerAggregation | EagerKeyAggregation | LateDimensionJoin | PivotAggregation | SplitAggregation |
	DecorrelateScalar | DecorrelateExists | DecorrelateQuantified | DecorrelateArray | DecorrelateLateral | DecorrelateNearest |
	WrapSubquery | NotInJoin | PrecomputeSubquery | ParameterizeScan

var ruleNames = map[Set]string{
	InlineCTE:              "inline_cte",
	InlineSharedCTE:        "inline_shared_cte",
	PullUpSubquery:         "pull_up_subquery",
	PushPredicate:          "push_predicate",
	PushImpliedFilter:      "push_implied_filter",
	FilterSharedCTE:        "filter_shared_cte",
	PruneColumns:           "prune_columns",
	PruneSharedCTE:         "prune_shared_cte",
	SimplifyExists:         "simplify_exists",
	EagerAggregation:       "eager_aggregation",
	EagerKeyAggregation:    "eager_key_aggregation",
	LateDimensionJoin:      "late_dimension_join",
	PivotAggregation:       "pivot_aggregation",
	SplitAggregation:       "split_aggregation",
	DecorrelateScalar:      "decorrelate_scalar",
	DecorrelateExists:      "decorrelate_exists",
	DecorrelateQuantified:  "decorrelate_quantified",
	DecorrelateArray:       "decorrelate_array",
	DecorrelateLateral:     "decorrelate_lateral",
	DecorrelateNearest:     "decorrelate_nearest",
	WrapSubquery:           "wrap_subquery",
	PushJSONPath:           "push_json_path",
	CountBeforeUnnest:      "count_before_unnest",
	SkipNullArrays:         "skip_null_arrays",
	FlattenJoins:           "flatten_joins",
	ReduceOuterJoin:        "reduce_outer_join",
	LeftToAntiJoin:         "left_to_anti_join",
	PushJoinPredicate:      "push_join_predicate",
	FactorOr:               "factor_or",
	SemiJoin:               "semi_join",
	NotInJoin:              "not_in_join",
	RangeSemiJoin:          "range_semi_join",
	NullSafeKeys:           "null_safe_keys",
	PropagateEqualities:    "propagate_equalities",
	ReorderJoins:           "reorder_joins",
	SemiJoinReduction:      "semi_join_reduction",
	LateJoinReduction:      "late_join_reduction",
	DistinctSemiKeys:       "distinct_semi_keys",
	LeafJoin:               "leaf_join",
	PrecomputeSubquery:     "precompute_subquery",
	ParameterizeScan:       "parameterize_scan",
	DistinctAggregateInput: "distinct_aggregate_input",
	CountDistinctUncast:    "count_distinct_uncast",
	CountDistinctRowKey:    "count_distinct_row_key",
	DistinctToGroup:        "distinct_to_group",
	DistinctSetInputs:      "distinct_set_inputs",
	ShareSums:              "share_sums",
	PartialAggregation:     "partial_aggregation",
	PushIntoUnion:          "push_into_union",
	JoinIntoUnion:          "join_into_union",
	MergeUnions:            "merge_unions",
	PushLimit:              "push_limit",
	PushHaving:             "push_having",
	WindowTopN:             "window_top_n",
	DistinctOnTopN:         "distinct_on_top_n",
	UnwrapCast:             "unwrap_cast",
	PushNot:                "push_not",
	MergeComparisons:       "merge_comparisons",
}

// allRulesName stands for All in a list of rules.
const allRulesName = "all"

// Parse parses a comma-separated list of rule names, in which "all" means every rule. An
// unknown name is an error with SQLSTATE 22023.
func Parse(list string) (Set, error) {
	var set Set
	for name := range strings.SplitSeq(list, ",") {
		name = strings.ToLower(strings.TrimSpace(name))
		named := rulesNamed(name)
		if named == 0 && name != "" {
			return 0, sqlerr.New(sqlerr.InvalidParameter, "unrecognized planner rule %q", name).
				WithHint("Available rules: %s.", strings.Join(All.Names(), ", "))
		}
		set |= named
	}
	return set, nil
}

func rulesNamed(name string) Set {
	if name == allRulesName {
		return All
	}
	for rule, n := range ruleNames {
		if n == name {
			return rule
		}
	}
	return 0
}

// Names returns the names of the rules in the set.
func (s Set) Names() []string {
	var names []string
	for rule := Set(1); rule <= All; rule <<= 1 {
		if s&rule != 0 {
			names = append(names, ruleNames[rule])
		}
	}
	return names
}

// String returns the set in the form that Parse reads.
func (s Set) String() string {
	if s == All {
		return allRulesName
	}
	return strings.Join(s.Names(), ",")
}

// Config selects the rules that may run. Its zero value enables all of them.
type Config struct{ Disabled Set }

// Enabled reports whether a rule may run.
func (c Config) Enabled(rule Set) bool { return c.Disabled&rule == 0 }
