package clusterstate

import (
	"slices"
	"testing"
)

func TestPredecessors(t *testing.T) {
	for setting, want := range map[string][]string{"": {"new"}, "a": {"a", "new"}, "a b": {"a", "b", "new"}, "a,b": {"a", "b", "new"}} {
		if got := Predecessors(AppendPredecessor(setting, "new")); !slices.Equal(got, want) {
			t.Errorf("after appending to %q, the IDs are %q, want %q", setting, got, want)
		}
	}
}
