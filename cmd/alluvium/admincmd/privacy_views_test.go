package admincmd

import (
	"fmt"
	"testing"
)

// Views are listed after the views that they read. Unrelated views are omitted.
func TestDependentViews(t *testing.T) {
	rows := [][3]string{{"a", "other", "true"}, {"a", "b", "true"}, {"b", "c", "false"}, {"c", "people", "true"}, {"d", "other", "true"}}
	if got := fmt.Sprint(dependentViews(rows, []string{"people"})); got != "[{c true} {b false} {a true}]" {
		t.Error(got)
	}
}
