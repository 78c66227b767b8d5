package optrule_test

import (
	"os"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestRuleNames(t *testing.T) {
	page, err := os.ReadFile("../../../docs/querying/explain-and-tuning.md")
	if err != nil {
		t.Fatal(err)
	}
	for i, name := range optrule.All.Names() {
		if rule, err := optrule.Parse(name); rule != 1<<i || err != nil {
			t.Errorf("rule %d is named %q, which is parsed as %b (%v)", i, name, rule, err)
		}
		if !strings.Contains(string(page), "`"+name+"`") {
			t.Errorf("the rule %s is not documented", name)
		}
	}
}

// TestRules compares the plan of a TPC-H query without and with one rule, while all others are enabled.
// A case starts with "expect RULE" if the rule must change the plan, or with "expect-not RULE" if a
// precondition must block it. Every rule needs an "expect" case.
func TestRules(t *testing.T) {
	catalog, stats := plantest.TPCH()
	var covered optrule.Set
	plantest.RunGolden(t, "testdata/rules.txt", func(input string) string {
		directive, text, _ := strings.Cut(input, "\n")
		verb, name, _ := strings.Cut(directive, " ")
		rule, err := optrule.Parse(name)
		if err != nil {
			t.Fatal(err)
		}
		explain := func(disabled optrule.Set) string {
			q, err := plantest.PrepareSQL(t, text, plan.Options{Catalog: catalog, Statistics: stats, DisabledRules: disabled})
			if err != nil {
				t.Fatalf("%s: %v", input, err)
			}
			return strings.ReplaceAll("\n"+plantest.ExplainText(q.Root), "\n", "\n  ")
		}
		before, after := explain(rule), explain(0)
		if changed := before != after; changed != (verb == "expect") {
			t.Errorf("%s\nthe rule changed the plan: %t", input, changed)
		}
		if before == after {
			return "unchanged:" + after
		}
		covered |= rule
		return "before:" + before + "\nafter:" + after
	})
	if missing := optrule.All &^ covered; missing != 0 {
		t.Errorf("rules without a test case: %v", missing)
	}
}
