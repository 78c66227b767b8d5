package ddl

import (
	"strings"
	"testing"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
)

// The test puts each form into each operand of every form.
func TestExpressionTextKeepsPrecedence(t *testing.T) {
	testutil.Slow(t)
	forms := []string{
		"_ OR _", "_ AND _", "NOT _", "_ IS NULL", "_ IS NOT TRUE", "_ IS DISTINCT FROM _", "_ IS JSON", "_ = _", "_ - _", "_ * _", "_ ^ _", "_ || _", "- _",
		"_ IN (a, b)", "_ NOT BETWEEN _ AND _", "_ BETWEEN SYMMETRIC _ AND _", "_ LIKE _", "_ ILIKE _ ESCAPE _", "_ SIMILAR TO _", "_ = ANY (_)", "_ < ALL (_)",
		"_::text", "_::numeric(5, -2)", `_ COLLATE "C"`, "_ AT TIME ZONE _", "_[1]", "_[1:2]", "position(_ IN _)", "substring(_ FROM _)", "nullif(_, _)",
		"coalesce(_, _)", "greatest(_, _)", "CASE WHEN _ THEN _ END", "ARRAY[_]", "ROW(_, _)", "f(_)", "-1", "-1.5", "'x'", "NULL", "localtime",
		"a OR a::numeric(5, -2) > 0",
	}
	parse := func(text string) *pg.Node {
		tree, err := pg.Parse("SELECT " + text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		return tree.Stmts[0].Stmt.GetSelectStmt().TargetList[0].GetResTarget().Val
	}
	for _, outer := range forms {
		for at, c := range outer {
			if c != '_' {
				continue
			}
			for _, inner := range forms {
				text := strings.ReplaceAll(outer[:at]+"("+inner+")"+outer[at+1:], "_", "a")
				if got, err := ExpressionText(parse(text)); err != nil || !sqltree.SameSyntax(parse(got), parse(text)) {
					t.Errorf("%s is stored as %s (%v)", text, got, err)
				}
			}
		}
	}
}
