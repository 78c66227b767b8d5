package plantest

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/planprint"
)

// RunGoldenPlans plans the statements in the calling package's testdata/*.txt, and checks their
// columns, parameters and plans or errors with RunGolden.
func RunGoldenPlans(t *testing.T) {
	t.Helper()
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no goldens: %v", err)
	}
	for _, path := range files {
		t.Run(filepath.Base(path), func(t *testing.T) {
			RunGolden(t, path, func(text string) string { return describeStatement(t, text, goldenOptions(path)) })
		})
	}
}

// goldenOptions selects the dialect and catalog by file name.
func goldenOptions(path string) plan.Options {
	switch {
	case strings.Contains(path, "pinot"):
		return plan.Options{Dialect: fn.Pinot, DefaultLimit: 10}
	case strings.Contains(path, "tpch"):
		c, s := TPCH()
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
	q, err := PrepareSQL(t, text, opt)
	if err != nil {
		return errorText(text, err)
	}
	out := []string{"columns: " + ColumnsText(q.Columns)}
	if len(q.ParamTypes) > 0 {
		var p []string
		for _, t := range q.ParamTypes {
			p = append(p, t.String())
		}
		out = append(out, "params: "+strings.Join(p, ", "))
	}
	root := q.Root
	if len(q.ParamTypes) == 0 {
		ctx := NewContext()
		ctx.Dialect = opt.Dialect
		if root, err = q.Bind(ctx, nil); err != nil {
			return errorText(text, err)
		}
	}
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
