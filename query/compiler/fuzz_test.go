package compiler_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/planprint"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

// FuzzPrepare checks that every statement that parses yields a plan or an error with a SQLSTATE,
// and that the plan can be bound, printed and encoded.
func FuzzPrepare(f *testing.F) {
	files, _ := filepath.Glob("testdata/*.txt")
	for _, path := range files {
		data, err := os.ReadFile(path)
		if err != nil {
			f.Fatal(err)
		}
		for _, block := range strings.Split(string(data), "\n\n") {
			stmt, _, _ := strings.Cut(block, "\n----")
			f.Add(stmt, strings.Contains(path, "pinot"))
		}
	}
	catalog := plantest.NewCatalog()
	f.Fuzz(func(t *testing.T, text string, pinot bool) {
		opt := plan.Options{Catalog: catalog}
		if pinot {
			opt.Dialect = fn.Pinot
		}
		q, err := plantest.PrepareSQL(t, text, opt)
		if err == nil {
			params := make([]column.Value, len(q.ParamTypes))
			for i, p := range q.ParamTypes {
				params[i] = column.NullValue(p)
			}
			var n plan.Node
			if n, err = q.Bind(plantest.NewContext(), params); err == nil {
				planprint.Explain(n, planprint.ExplainOptions{})
				roundTripLeaves(t, text, n, opt.Dialect)
			}
		}
		var e *sqlerr.Error
		if err != nil && !errors.As(err, &e) {
			t.Fatalf("%q: an error without SQLSTATE: %v", text, err)
		}
	})
}
