package clusterview

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

func TestDefinitionListsDoNotOverwriteEachOther(t *testing.T) {
	var base definitionList
	for n := range 10 {
		a, b := base.with(&pb.Definition{Name: "a"}), base.with(&pb.Definition{Name: "b"})
		if a.items[n].Name != "a" || b.items[n].Name != "b" {
			t.Fatalf("got %v and %v", a.items, b.items)
		}
		base = a
	}
}
