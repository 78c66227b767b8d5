package segmentapi

import (
	"slices"
	"testing"
)

// A znode can disappear between listing and opening.
func TestDeletedZnodeIsSkipped(t *testing.T) {
	n := &zkNode{list: func() []string { return []string{"a", "gone"} }, open: func(name string) *zkNode {
		return map[string]*zkNode{"a": {}}[name]
	}}
	var got []string
	for name, child := range n.children {
		got = append(got, name, child.read().ID)
	}
	if !slices.Equal(got, []string{"a", "a"}) {
		t.Errorf("below are %q", got)
	}
}
