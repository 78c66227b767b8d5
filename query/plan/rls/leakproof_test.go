package rls_test

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
	"github.com/alluviumdb/alluvium/query/plan/rls"
)

func TestLeakproof(t *testing.T) {
	leakproof := func(_ *compiler.Query, root plan.Node) (out []string) {
		plantest.EachNode(root, func(n plan.Node) {
			if l, ok := n.(*plan.Leaf); ok {
				out = append(out, fmt.Sprint(rls.Leakproof(l.Filter, func(plan.Expr) bool { return false })))
			}
		})
		return out
	}
	plantest.Cases{Template: "select 1 from events where %s", Property: leakproof}.Run(t, `
		qty > 1 or not ok or day is null => true
		qty in (1, 5) and lower(product) <> 'a' => true
		case when ok then qty else 0 end = 1 => true
		qty::bigint < id and id::float8 < price => true
		qty + 1 > small => false
		-qty > small => false
		abs(qty) = 1 => false
		id::int < qty => false
		price::real > 1 => false
		qty::numeric(2) > amount => false
		product::date > day => false
		'a' ~ product => false
		'a' like product => false
		ok or 1 / qty is null => false
		case when ok then 1 / qty end = 1 => false
		lower(chr(qty)) = 'a' => false
	`)
}

func TestReadRule(t *testing.T) {
	users, err := plantest.NewCatalog().Relation(t.Context(), "", "users", false)
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		"users.ID > 0 and name = 'born' -- comment": "map[1:id 2:name] true",
		"exists (select born)":                      "map[4:born] false",
		"id = $1":                                   sqlerr.UndefinedParameter,
		"false) or (true":                           sqlerr.SyntaxError,
		"true); select (true":                       sqlerr.SyntaxError,
	} {
		rule, simple, err := rls.ReadRule(text, users.Table)
		got := sqlerr.Code(err)
		if err == nil {
			got = fmt.Sprint(rule.Reads, simple)
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}
