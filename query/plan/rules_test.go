package plan

import (
	"os"
	"reflect"
	"strings"
	"testing"
	"unsafe"
)

// eachFieldSet calls f once for each field of T, with a T in which only that field is set.
func eachFieldSet[T any](t *testing.T, f func(field string, v *T)) {
	t.Helper()
	typ := reflect.TypeFor[T]()
	for i := range typ.NumField() {
		v := new(T)
		field := reflect.NewAt(typ.Field(i).Type, unsafe.Add(unsafe.Pointer(v), typ.Field(i).Offset)).Elem()
		switch {
		case field.Kind() == reflect.Bool:
			field.SetBool(true)
		case field.CanUint():
			field.SetUint(1)
		case field.Kind() == reflect.Slice:
			field.Set(reflect.MakeSlice(field.Type(), 1, 1))
		case field.Kind() == reflect.Pointer:
			field.Set(reflect.New(field.Type().Elem()))
		case field.Type() == reflect.TypeFor[Expr]():
			field.Set(reflect.ValueOf(boolConst(true)))
		case field.Type() == reflect.TypeFor[body]():
			field.Set(reflect.ValueOf(&valuesBody{}))
		case field.Type() == reflect.TypeFor[fromItem]():
			field.Set(reflect.ValueOf(&fromGroup{}))
		default:
			t.Fatalf("cannot set %s.%s", typ.Name(), typ.Field(i).Name)
		}
		f(typ.Field(i).Name, v)
	}
}

// TestEveryFieldIsClassified fails when a field is added to a query and not to query.clauses. Give
// the field a clause, and add the clause to the rules that are correct with it.
func TestEveryFieldIsClassified(t *testing.T) {
	structural := map[string]bool{"body": true, "cols": true, "from": true, "targets": true, "kind": true, "all": true, "left": true, "right": true}
	check := func(field string, q *query) {
		if c := q.clauses(); c&clauseUnknown != 0 || (c == 0) != structural[field] {
			t.Errorf("the field %s has the clauses %b", field, c)
		}
	}
	eachFieldSet(t, func(field string, q *query) {
		q.body = &valuesBody{}
		check(field, q)
	})
	eachFieldSet(t, func(field string, b *selectBody) { check(field, &query{body: b}) })
	eachFieldSet(t, func(field string, b *setBody) { check(field, &query{body: b}) })
	eachFieldSet(t, func(field string, j *joinItem) {
		if j.plain() == (field == "asof" || field == "whole") {
			t.Errorf("a join with the field %s: plain is %t", field, j.plain())
		}
	})
}

func TestRuleNames(t *testing.T) {
	page, err := os.ReadFile("../../docs/querying/explain-and-tuning.md")
	if err != nil {
		t.Fatal(err)
	}
	for i, name := range AllRules.Names() {
		if rule, err := ParseRules(name); rule != 1<<i || err != nil {
			t.Errorf("rule %d is named %q, which is parsed as %b (%v)", i, name, rule, err)
		}
		if !strings.Contains(string(page), "`"+name+"`") {
			t.Errorf("the rule %s is not documented", name)
		}
	}
}

// TestEachRuleCanBeDisabled has a query for each rule whose plan changes without the rule.
func TestEachRuleCanBeDisabled(t *testing.T) {
	const (
		ofCustomer = " FROM orders WHERE o_custkey = c_custkey"
		leftJoin   = " FROM customer LEFT JOIN orders ON o_custkey = c_custkey"
	)
	queries := map[Rules]string{
		ruleInlineCTE:             "WITH w AS (SELECT n_name FROM nation) SELECT * FROM w",
		rulePullUpSubquery:        "SELECT x FROM (SELECT n_nationkey AS x FROM nation) d, region WHERE x = r_regionkey AND r_regionkey = 1",
		rulePushPredicate:         "SELECT * FROM (SELECT DISTINCT n_name FROM nation) d WHERE n_name = 'x'",
		rulePruneColumns:          "SELECT n_name FROM (SELECT * FROM nation LIMIT 3) d",
		ruleSimplifyExists:        "SELECT EXISTS (SELECT * FROM nation ORDER BY n_name)",
		ruleEagerAggregation:      "SELECT c_custkey, count(o_orderkey)" + leftJoin + " GROUP BY 1",
		ruleEagerKeyAggregation:   "SELECT c_custkey, c_name, c_phone, c_address, sum(o_totalprice) FROM customer, orders WHERE o_custkey = c_custkey GROUP BY 1, 2, 3, 4",
		ruleSplitAggregation:      "SELECT (SELECT count(*)" + ofCustomer + ") FROM customer GROUP BY c_custkey",
		ruleDecorrelateScalar:     "SELECT (SELECT count(*)" + ofCustomer + ") FROM customer",
		ruleDecorrelateExists:     "SELECT EXISTS (SELECT 1" + ofCustomer + ") FROM customer",
		ruleDecorrelateQuantified: "SELECT c_nationkey < ANY (SELECT o_orderkey" + ofCustomer + ") FROM customer",
		ruleDecorrelateArray:      "SELECT ARRAY(SELECT o_orderkey" + ofCustomer + ") FROM customer",
		ruleWrapSubquery:          "SELECT c_name FROM customer WHERE c_custkey IN (SELECT o_custkey FROM orders GROUP BY 1)",
		ruleFlattenJoins:          "SELECT c_name FROM customer JOIN orders ON o_custkey = c_custkey WHERE o_totalprice > 5",
		ruleReduceOuterJoin:       "SELECT c_name" + leftJoin + " WHERE o_totalprice > 5",
		rulePushJoinPredicate:     "SELECT c_name" + leftJoin + " AND o_totalprice > 5",
		ruleFactorOr:              "SELECT 1 FROM customer, orders WHERE o_custkey = c_custkey AND c_name = 'a' OR o_custkey = c_custkey AND o_totalprice > 5",
		ruleSemiJoin:              "SELECT c_name FROM customer WHERE c_custkey IN (SELECT o_custkey FROM orders)",
		ruleNotInJoin:             "SELECT c_name FROM customer WHERE c_custkey NOT IN (SELECT o_custkey FROM orders)",
		rulePropagateEqualities:   "SELECT 1 FROM customer, orders WHERE o_custkey = c_custkey AND c_custkey < 9",
		ruleReorderJoins:          "SELECT 1 FROM customer, orders WHERE o_custkey = c_custkey",
		ruleSemiJoinReduction:     "SELECT 1 FROM part WHERE p_name = 'x' AND p_size < (SELECT avg(l_quantity) FROM lineitem WHERE l_partkey = p_partkey)",
		ruleDistinctSemiKeys:      "SELECT 1 FROM supplier WHERE s_suppkey IN (SELECT l_suppkey FROM lineitem)",
		ruleLeafJoin:              "SELECT 1 FROM customer, nation WHERE c_nationkey = n_nationkey",
		rulePrecomputeSubquery:    "SELECT 1 FROM customer WHERE c_custkey > (SELECT max(n_nationkey) FROM nation)",
		ruleParameterizeScan:      "SELECT (SELECT count(*) FROM (SELECT 1" + ofCustomer + " LIMIT 2) d) FROM customer",
		ruleDistinctToGroup:       "SELECT DISTINCT n_name FROM nation",
		ruleShareSums:             "SELECT sum(x + 1), sum(x + 2) FROM (SELECT n_nationkey::smallint AS x FROM nation LIMIT 9) d",
		rulePartialAggregation:    "SELECT count(*) FROM nation",
		rulePushIntoUnion:         "SELECT count(*) FROM (SELECT n_name FROM nation UNION ALL SELECT r_name FROM region) d",
		rulePushLimit:             "SELECT n_name FROM nation LIMIT 1",
		rulePushHaving:            "SELECT n_name FROM nation GROUP BY 1 HAVING count(*) > 1",
		ruleWindowTopN:            "SELECT n_name FROM nation QUALIFY rank() OVER (ORDER BY n_name) = 1",
		ruleUnwrapCast:            "SELECT 1 FROM nation WHERE n_nationkey > 1.5",
		rulePushNot:               "SELECT 1 FROM nation WHERE NOT n_name = 'a'",
		ruleMergeComparisons:      "SELECT 1 FROM nation WHERE n_name = 'a' OR n_name = 'b'",
	}
	c, s := TPCH()
	for rule := Rules(1); rule <= AllRules; rule <<= 1 {
		var plans [2]string
		for i, disabled := range []Rules{0, rule} {
			q, err := prepareSQL(t, queries[rule], Options{Catalog: c, Statistics: s, DisabledRules: disabled})
			if err != nil {
				t.Fatalf("%v: %v", rule, err)
			}
			plans[i] = strings.Join(Explain(q.Root, ExplainOptions{}), "\n")
			eachNode(q.Root, func(n Node) {
				if m, ok := n.(*MergeAgg); ok {
					plans[i] += ExprString(m.Pushdown.Having)
				}
			})
		}
		if plans[0] == plans[1] {
			t.Errorf("%v does not change the plan of %s:\n%s", rule, queries[rule], plans[0])
		}
	}
}

// A second read of a random sample would select other keys than the first.
func TestSemiJoinReductionNeedsRepeatableInput(t *testing.T) {
	c, s := TPCH()
	for part, reduced := range map[string]bool{"part": true, "part TABLESAMPLE BERNOULLI (50)": false} {
		text := "SELECT 1 FROM " + part + " WHERE p_name = 'x' AND p_size < (SELECT avg(l_quantity) FROM lineitem WHERE l_partkey = p_partkey)"
		q, err := prepareSQL(t, text, Options{Catalog: c, Statistics: s})
		if err != nil {
			t.Fatal(err)
		}
		if plan := strings.Join(Explain(q.Root, ExplainOptions{}), "\n"); strings.Contains(plan, "keys") != reduced {
			t.Errorf("%s is planned as\n%s", text, plan)
		}
	}
}
