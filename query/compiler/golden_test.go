package compiler_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/fragcodec"
	"github.com/alluviumdb/alluvium/query/plan/planprint"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestGoldenPlans(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no goldens: %v", err)
	}
	for _, path := range files {
		t.Run(filepath.Base(path), func(t *testing.T) {
			plantest.RunGolden(t, path, func(text string) string { return describeStatement(t, text, goldenOptions(path)) })
		})
	}
}

// goldenOptions selects the dialect and catalog by file name.
func goldenOptions(path string) plan.Options {
	switch {
	case strings.Contains(path, "pinot"):
		return plan.Options{Dialect: fn.Pinot, DefaultLimit: 10}
	case strings.Contains(path, "tpch"):
		c, s := plantest.TPCH()
		return plan.Options{Catalog: c, Statistics: s}
	}
	return plan.Options{}
}

// describeStatement plans a statement and prints its columns, parameters and
// plan, or its error.
func describeStatement(t *testing.T, text string, opt plan.Options) string {
	t.Helper()
	var lines []string
	for _, l := range strings.Split(text, "\n") {
		if !strings.HasPrefix(l, "#") {
			lines = append(lines, l)
		}
	}
	text = strings.Join(lines, "\n")
	q, err := plantest.PrepareSQL(t, text, opt)
	if err != nil {
		return errorText(text, err)
	}
	out := []string{"columns: " + plantest.ColumnsText(q.Columns)}
	if len(q.ParamTypes) > 0 {
		var p []string
		for _, t := range q.ParamTypes {
			p = append(p, t.String())
		}
		out = append(out, "params: "+strings.Join(p, ", "))
	}
	root := q.Root
	if len(q.ParamTypes) == 0 {
		ctx := plantest.NewContext()
		ctx.Dialect = opt.Dialect
		if root, err = q.Bind(ctx, nil); err != nil {
			return errorText(text, err)
		}
	}
	roundTripLeaves(t, text, root, opt.Dialect)
	return strings.Join(append(out, planprint.Explain(root, planprint.ExplainOptions{Statistics: opt.Statistics})...), "\n")
}

func errorText(text string, err error) string {
	var e *sqlerr.Error
	if !errors.As(err, &e) {
		return "internal error: " + err.Error()
	}
	s := fmt.Sprintf("error %s: %s", e.Code, e.Message)
	if e.Position > 0 {
		rest := text[min(e.Position-1, len(text)):]
		if len(rest) > 15 {
			rest = rest[:15]
		}
		s += fmt.Sprintf("\nat: %s", strings.Split(rest, "\n")[0])
	}
	if e.Hint != "" {
		s += "\nhint: " + e.Hint
	}
	return s
}

// roundTripLeaves checks that each table scan (plan.Leaf) of a plan round-trips through the
// encoding in which it is sent to servers.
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
