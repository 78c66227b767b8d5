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
