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

func TestTransformsColumns(t *testing.T) {
	for query, want := range map[string]bool{
		"SELECT t.email, length(email), sum(n) FROM t GROUP BY 1":   false,
		"SELECT * FROM t WHERE lower(email) <> ''":                  false,
		"SELECT lower(email) AS email FROM t":                       true,
		"SELECT id, max(email) FROM t GROUP BY 1":                   true,
		"SELECT id, email AS address FROM t":                        true,
		"SELECT email FROM t UNION SELECT lower(email) FROM t":      true,
		"SELECT email FROM (SELECT lower(email) AS email FROM t) s": true,
	} {
		if got := transformsColumns(query, map[string]bool{"id": true, "email": true}); got != want {
			t.Errorf("%s: got %v, want %v", query, got, want)
		}
	}
}
