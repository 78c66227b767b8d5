package session

import (
	"context"
	"strings"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/query/plan/planprint"
)

// PlanOf returns the plan of a statement without parameters. shared is true if the statement was
// auto-parameterized.
func PlanOf(s *Session, p *stmt.Prepared) (text string, shared bool, err error) {
	root, err := p.Query.Bind(s.FnContext(context.Background()), p.Constants)
	if err != nil {
		return "", false, err
	}
	return strings.Join(planprint.Explain(root, planprint.ExplainOptions{}), "\n"), p.Constants != nil, nil
}

// TakeQueryLog empties the buffer of the query log, and returns the query and SQLSTATE of each entry.
func TakeQueryLog(e *Engine) (entries [][2]string) {
	rows, _ := e.log.take()
	for row := range strings.Lines(string(rows)) {
		entries = append(entries, [2]string(strings.Split(row, "\t")[3:]))
	}
	return entries
}

// CachedSequences returns the number of sequences for which e keeps a range of values.
func CachedSequences(e *Engine) int { return len(e.sequences.of) }
