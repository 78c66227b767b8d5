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
	"github.com/alluviumdb/alluvium/query/plan/fragcodec"
	"github.com/alluviumdb/alluvium/query/plan/planprint"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

// FuzzPrepare checks that every statement that parses yields a plan or an error with a SQLSTATE,
// and that the plan can be bound, printed and encoded.
func FuzzPrepare(f *testing.F) {
	files, _ := filepath.Glob("testdata/*.txt")
	for _, pass := range []string{"sqlbind", "typecheck", "rewrite", "physical"} {
		more, _ := filepath.Glob("../plan/" + pass + "/testdata/*.txt")
		files = append(files, more...)
	}
	for _, path := range files {
		data, err := os.ReadFile(path)
		if err != nil {
			f.Fatal(err)
		}
		for _, block := range strings.Split(string(data), "\n\n") {
			stmt, _, _ := strings.Cut(block, "\n----")
			f.Add(strings.ReplaceAll("\n"+stmt, "\n#", "\n--"), strings.Contains(path, "pinot"))
		}
	}
	catalog := plantest.NewCatalog()
	f.Fuzz(func(t *testing.T, text string, pinot bool) {
		opt := plan.Options{Catalog: catalog}
		if pinot {
			opt.Dialect = fn.Pinot
		}
		q, err := plantest.PrepareSQL(t, text, opt)
		if sqlerr.Code(err) == sqlerr.UndefinedTable {
			opt.Catalog, opt.Statistics = plantest.TPCH()
			q, err = plantest.PrepareSQL(t, text, opt)
		}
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

// roundTripLeaves encodes and decodes each leaf of a plan.
func roundTripLeaves(t *testing.T, text string, root plan.Node, d fn.Dialect) {
	t.Helper()
	plantest.EachNode(root, func(n plan.Node) {
		l, ok := n.(*plan.Leaf)
		if !ok || hasUnboundValues(l) {
			return
		}
		f := &plan.Fragment{Leaf: l, Segments: []string{"a", "b"}, NowMicros: 5, Zone: "UTC", Dialect: d, Settings: map[string]string{"float_sum": "exact"}}
		b, err := fragcodec.Encode(f)
		if err != nil {
			t.Errorf("%s: encode: %v", text, err)
			return
		}
		g, err := fragcodec.Decode(b)
		if err != nil {
			t.Errorf("%s: decode: %v", text, err)
			return
		}
		again, err := fragcodec.Encode(g)
		if err != nil || string(again) != string(b) {
			t.Errorf("%s: not canonical: %v", text, err)
		}
		for i, c := range g.Leaf.Out {
			if c.Type != l.Out[i].Type {
				t.Errorf("%s: column %d is %v, was %v", text, i, c.Type, l.Out[i].Type)
			}
		}
	})
}

// hasUnboundValues reports whether an operator has expressions that are replaced with constants at
// run time.
func hasUnboundValues(n plan.Node) bool {
	for _, e := range plan.NodeExprs(n) {
		if plan.Contains(e, func(x plan.Expr) bool {
			switch x.(type) {
			case *plan.Param, *plan.Subquery, *plan.OuterRef:
				return true
			}
			return false
		}) {
			return true
		}
	}
	return false
}
