package sql

import (
	"strings"
	"testing"

	pg "github.com/sqlc-dev/oliphant"
)

func TestEveryTriggerIsDetected(t *testing.T) {
	for _, r := range syntaxRules {
		for _, w := range strings.Fields(r.triggers) {
			if sum, err := checkLimits(strings.ToUpper(w)); err != nil || !sum.extension {
				t.Errorf("trigger %q is not detected (error %v); is it longer than longestKeyword?", w, err)
			}
		}
	}
	if sum, _ := checkLimits("with c as (select count(*) from t where a and b or c for update) update t set a = 1"); sum.extension {
		t.Error("a common keyword triggers the extension rules")
	}
}

func TestAccessorsMatchOnlyTheirNode(t *testing.T) {
	list, err := Parse(`select lag(a) ignore nulls over (), lag(a) over (), (select 1 limit 1)
		from t semi join u on true join v on true qualify a > 0 limit 20, 10`, true)
	if err != nil {
		t.Fatal(err)
	}
	s, outer := &list[0], list[0].Node.GetSelectStmt()
	target := func(i int) *pg.Node { return outer.TargetList[i].GetResTarget().Val }
	if !s.IgnoresNulls(target(0).GetFuncCall()) || s.IgnoresNulls(target(1).GetFuncCall()) {
		t.Error("only the first call has IGNORE NULLS")
	}
	if j := outer.FromClause[0].GetJoinExpr(); s.JoinOf(j).Keyword != "" || s.JoinOf(j.Larg.GetJoinExpr()).Keyword != "semi" {
		t.Error("only the first join is a semi join")
	}
	for sel, want := range map[*pg.SelectStmt]bool{outer: true, target(2).GetSubLink().Subselect.GetSelectStmt(): false} {
		cond, _ := s.QualifyOf(sel)
		if offset, _, ok := s.LimitOffsetOf(sel); (cond != nil) != want || ok != want || ok && offset != "20" {
			t.Errorf("outer query %v: QUALIFY %v, offset %q", want, cond, offset)
		}
	}
}

func TestPeriodConstructorNeedsNoOtherTrigger(t *testing.T) {
	for _, expr := range []string{"period(1,2) contains 1", "PERIOD /* c */ (1, 2) OVERLAPS PERIOD (0, 3)", "1 within period(1,2)"} {
		list, err := Parse("select "+expr, false)
		if err != nil {
			t.Errorf("%s: %v", expr, err)
		} else if val := list[0].Node.GetSelectStmt().TargetList[0].GetResTarget().Val; len(val.GetBoolExpr().GetArgs()) != 2 {
			t.Errorf("%s: got %v, want two endpoint comparisons", expr, val)
		}
	}
}

func TestColumnNamedPeriod(t *testing.T) {
	const query = "select period contains, t.period * 2, max(period) from t where period = 5"
	if sum, _ := checkLimits(query); sum.extension {
		t.Error("a column named period triggers the extension rules")
	}
	for _, text := range []string{query, query + " and period(period, 9) contains 7"} {
		p, _ := PatternOf(text)
		st, ok := ParsePattern(text, false, &p)
		if !ok || len(st.Constants) != 1 {
			t.Fatalf("%s is not auto-parameterized", text)
		}
		if first := st.Node.GetSelectStmt().TargetList[0].GetResTarget(); first.Name != "contains" || first.Val.GetColumnRef() == nil {
			t.Errorf("%s: got %v, want a column with an alias", text, first)
		}
	}
}
