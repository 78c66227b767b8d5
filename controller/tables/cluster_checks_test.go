package tables

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// TestOnlyAdministratorsDefineViews checks that a non-administrator cannot change a view's query.
// The test's context has no authenticated user, as is the case for a change made through SQL.
func TestOnlyAdministratorsDefineViews(t *testing.T) {
	view := func(query string) *schema.TableConfig {
		return &schema.TableConfig{Tasks: map[string]schema.TaskConfig{schema.TaskMaterializedView: {schema.ViewQuery: query}}}
	}
	if err := CheckViewAuthor(t.Context(), view("SELECT a FROM t"), view("SELECT a FROM t")); err != nil {
		t.Errorf("the same query: %v", err)
	}
	for _, was := range []*schema.TableConfig{{}, view("SELECT a FROM t")} {
		if CheckViewAuthor(t.Context(), was, view("SELECT a FROM secret")) == nil {
			t.Error("a changed view query was accepted")
		}
	}
}
