package plan

import (
	"strings"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Rules is a set of optimizer rules. A rule is an optional rewrite: a query returns the same rows
// with any set of rules disabled.
type Rules uint64

// The rules, roughly in the order in which they run, with their preconditions. The clauses that a
// rule accepts are listed next to its code; see logical.Clauses.
const (
	// ruleInlineCTE replaces a reference to a CTE by its query. The CTE is referenced once, and is
	// not recursive, MATERIALIZED or volatile.
	ruleInlineCTE Rules = 1 << iota
	// rulePullUpSubquery merges a subquery in FROM into its parent. The subquery only filters and
	// projects, is not volatile, and defines no correlated CTE. On the nullable side of an outer
	// join it outputs only columns of its own relations. See puller.mergeable for the conditions on
	// how the parent uses the outputs.
	rulePullUpSubquery
	// rulePushPredicate moves a WHERE predicate into the subquery whose columns it reads. The
	// predicate is not volatile, has no subquery, and reads only outputs that are constant within
	// each group and window partition. The subquery has no LIMIT, OFFSET, DISTINCT ON, grouping sets
	// or gap filling. Only leakproof predicates pass a security barrier. The predicate grows by at
	// most maxCopiedNodes. If the subquery matches rows by equality, the predicate treats equal
	// values, such as 1 and 1.0, alike.
	rulePushPredicate
	// rulePruneColumns replaces unused outputs of a subquery by NULL. The output is not volatile or
	// set-returning, is no sort key of a set operation, and no duplicates are removed by it.
	rulePruneColumns
	// ruleSimplifyExists drops the select list, DISTINCT, ORDER BY and LIMIT 1 of an EXISTS
	// subquery that has no aggregation, OFFSET or set-returning function.
	ruleSimplifyExists
	// ruleEagerAggregation aggregates the right side of a LEFT JOIN before the join. The join is an
	// equi-join, and only count, sum, min and max read the right side, with arguments that are NULL
	// for a NULL-extended row.
	ruleEagerAggregation
	// ruleEagerKeyAggregation aggregates by a join key before an inner join that adds several text
	// columns to the group key. Only count, sum, min and max read the aggregated tables.
	ruleEagerKeyAggregation
	// ruleSplitAggregation moves the aggregation of a query into a subquery, so that correlated
	// subqueries over its groups can be decorrelated. There are no grouping sets or gap filling.
	ruleSplitAggregation
	// ruleDecorrelateScalar turns a scalar subquery into a left join. The subquery is not volatile,
	// is correlated only by equalities in WHERE, and is a plain lookup, an aggregation without
	// GROUP BY and HAVING, or has LIMIT 1.
	ruleDecorrelateScalar
	// ruleDecorrelateExists turns EXISTS into a left join with the subquery's keys. The subquery is
	// not volatile, only filters, and is correlated by equalities and at most one inequality.
	ruleDecorrelateExists
	// ruleDecorrelateQuantified turns ANY and ALL into left joins. The subquery is not volatile,
	// only filters, and is correlated only by equalities in WHERE.
	ruleDecorrelateQuantified
	// ruleDecorrelateArray turns ARRAY(subquery) into a left join with array_agg, under the
	// conditions of ruleDecorrelateQuantified and without DISTINCT.
	ruleDecorrelateArray
	// ruleWrapSubquery moves the query of IN or EXISTS into a derived table, so that the rules for
	// subqueries that only filter apply. The query is uncorrelated, or has only GROUP BY and HAVING
	// and is correlated by equalities, whose columns are added to the group key.
	ruleWrapSubquery
	// ruleFlattenJoins merges inner joins into the surrounding product. The join is no ASOF join
	// and its condition is not volatile.
	ruleFlattenJoins
	// ruleReduceOuterJoin turns an outer join into an inner or one-sided join under a predicate that
	// rejects its NULL-extended rows.
	ruleReduceOuterJoin
	// rulePushJoinPredicate moves WHERE predicates to the preserved side of an outer join, and ON
	// predicates to its nullable side. The predicate is not volatile.
	rulePushJoinPredicate
	// ruleFactorOr extracts the conjuncts that all arms of an OR share, and derives a filter for each
	// table from the arms. The OR is not volatile and has no subquery.
	ruleFactorOr
	// ruleSemiJoin turns IN, EXISTS and NOT EXISTS in WHERE into a semi or anti join. The subquery
	// only filters, is correlated only in WHERE, and shares an equality with the outer query. If it is
	// correlated, its predicates are not volatile.
	ruleSemiJoin
	// ruleNotInJoin extends ruleSemiJoin to an uncorrelated NOT IN, as a NULL-aware anti join.
	ruleNotInJoin
	// rulePropagateEqualities builds equivalence classes from equi-join predicates between columns
	// of the same type, and copies comparisons with constants to all columns of a class.
	rulePropagateEqualities
	// ruleReorderJoins orders inner joins by cost. No input is lateral.
	ruleReorderJoins
	// ruleSemiJoinReduction filters the right side of a join by the keys of the left side, which is
	// read a second time. The second read must return the same keys; see repeatable and
	// needsAllMatches.
	ruleSemiJoinReduction
	// ruleDistinctSemiKeys removes duplicate keys from the right side of a semi or anti join that has
	// no residual predicate.
	ruleDistinctSemiKeys
	// ruleLeafJoin runs an uncorrelated inner, left, semi or anti equi-join in the leaf that is its
	// left side. Servers can evaluate its keys and predicate.
	ruleLeafJoin
	// rulePrecomputeSubquery evaluates an uncorrelated, non-volatile subquery before the scan whose
	// filter contains it.
	rulePrecomputeSubquery
	// ruleParameterizeScan rescans a large table for each outer row, with the outer values as
	// constants in its filter.
	ruleParameterizeScan
	// ruleDistinctToGroup turns SELECT DISTINCT over tables into GROUP BY. The query has no
	// aggregation or window function, and its outputs are not volatile, set-returning or subqueries.
	ruleDistinctToGroup
	// ruleShareSums computes sum(a + c) from sum(a) and count(a). a is a smallint column and c is
	// small enough to rule out an overflow.
	ruleShareSums
	// rulePartialAggregation aggregates in leaves. Servers can evaluate all keys and arguments, and
	// no aggregate has ORDER BY.
	rulePartialAggregation
	// rulePushIntoUnion applies projections, partial aggregation and limits to each branch of a
	// UNION ALL whose branches are all plain scans with the same column types.
	rulePushIntoUnion
	// rulePushLimit passes a constant LIMIT to the sort, scan or aggregation below it, through
	// projections without set-returning functions.
	rulePushLimit
	// rulePushHaving lets servers drop finished groups by HAVING. There are no grouping sets.
	rulePushHaving
	// ruleWindowTopN keeps only the first rows of each window partition under an upper bound on a
	// rank. All window functions of the query are ranks over the same window.
	ruleWindowTopN
	// ruleUnwrapCast compares a column with a constant in the column's own type. The cast on the
	// column preserves every value; see preservesValues.
	ruleUnwrapCast
	// rulePushNot moves NOT inwards by De Morgan's laws and negated operators.
	rulePushNot
	// ruleMergeComparisons turns comparisons of one non-volatile expression with constants into an
	// IN list.
	ruleMergeComparisons

	// AllRules is the set of all rules.
	AllRules Rules = 1<<iota - 1
)

// speculativeRules may evaluate an expression for rows that the query as written never reaches, and
// so raise a spurious error. Options.KeepSubqueries disables them.
const speculativeRules = ruleEagerAggregation | ruleEagerKeyAggregation | ruleSplitAggregation |
	ruleDecorrelateScalar | ruleDecorrelateExists | ruleDecorrelateQuantified | ruleDecorrelateArray |
	ruleWrapSubquery | ruleNotInJoin | rulePrecomputeSubquery | ruleParameterizeScan

var ruleNames = map[Rules]string{
	ruleInlineCTE:             "inline_cte",
	rulePullUpSubquery:        "pull_up_subquery",
	rulePushPredicate:         "push_predicate",
	rulePruneColumns:          "prune_columns",
	ruleSimplifyExists:        "simplify_exists",
	ruleEagerAggregation:      "eager_aggregation",
	ruleEagerKeyAggregation:   "eager_key_aggregation",
	ruleSplitAggregation:      "split_aggregation",
	ruleDecorrelateScalar:     "decorrelate_scalar",
	ruleDecorrelateExists:     "decorrelate_exists",
	ruleDecorrelateQuantified: "decorrelate_quantified",
	ruleDecorrelateArray:      "decorrelate_array",
	ruleWrapSubquery:          "wrap_subquery",
	ruleFlattenJoins:          "flatten_joins",
	ruleReduceOuterJoin:       "reduce_outer_join",
	rulePushJoinPredicate:     "push_join_predicate",
	ruleFactorOr:              "factor_or",
	ruleSemiJoin:              "semi_join",
	ruleNotInJoin:             "not_in_join",
	rulePropagateEqualities:   "propagate_equalities",
	ruleReorderJoins:          "reorder_joins",
	ruleSemiJoinReduction:     "semi_join_reduction",
	ruleDistinctSemiKeys:      "distinct_semi_keys",
	ruleLeafJoin:              "leaf_join",
	rulePrecomputeSubquery:    "precompute_subquery",
	ruleParameterizeScan:      "parameterize_scan",
	ruleDistinctToGroup:       "distinct_to_group",
	ruleShareSums:             "share_sums",
	rulePartialAggregation:    "partial_aggregation",
	rulePushIntoUnion:         "push_into_union",
	rulePushLimit:             "push_limit",
	rulePushHaving:            "push_having",
	ruleWindowTopN:            "window_top_n",
	ruleUnwrapCast:            "unwrap_cast",
	rulePushNot:               "push_not",
	ruleMergeComparisons:      "merge_comparisons",
}

// allRulesName stands for AllRules in a list of rules.
const allRulesName = "all"

// ParseRules parses a comma-separated list of rule names, in which "all" means every rule. An
// unknown name is an error with SQLSTATE 22023.
func ParseRules(list string) (Rules, error) {
	var set Rules
	for name := range strings.SplitSeq(list, ",") {
		name = strings.ToLower(strings.TrimSpace(name))
		named := rulesNamed(name)
		if named == 0 && name != "" {
			return 0, sqlerr.New(sqlerr.InvalidParameter, "unrecognized planner rule %q", name).
				WithHint("Available rules: %s.", strings.Join(AllRules.Names(), ", "))
		}
		set |= named
	}
	return set, nil
}

func rulesNamed(name string) Rules {
	if name == allRulesName {
		return AllRules
	}
	for rule, n := range ruleNames {
		if n == name {
			return rule
		}
	}
	return 0
}

// Names returns the names of the rules in the set.
func (r Rules) Names() []string {
	var names []string
	for rule := Rules(1); rule <= AllRules; rule <<= 1 {
		if r&rule != 0 {
			names = append(names, ruleNames[rule])
		}
	}
	return names
}

// String returns the set in the form that ParseRules reads.
func (r Rules) String() string {
	if r == AllRules {
		return allRulesName
	}
	return strings.Join(r.Names(), ",")
}

// ruleConfig says which rules may run. Its zero value enables all of them.
type ruleConfig struct{ disabled Rules }

func (c ruleConfig) enabled(rule Rules) bool { return c.disabled&rule == 0 }

func enabledRules(o *Options) ruleConfig {
	if o.KeepSubqueries {
		return ruleConfig{disabled: o.DisabledRules | speculativeRules}
	}
	return ruleConfig{disabled: o.DisabledRules}
}
