package hostile

import (
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/query/sql"
)

func TestShapesParse(t *testing.T) {
	for _, shape := range slices.Concat(PlanningShapes, ExecutionShapes, SessionShapes, StoredShapes) {
		for step := range strings.SplitSeq(ForRun(shape.Text(2), 0), Then) {
			if strings.HasPrefix(step, Post) {
				continue
			}
			if _, err := sql.Parse(step, false); err != nil {
				t.Errorf("%s: %v in %.200s", shape.Name, err, step)
			}
		}
	}
}
