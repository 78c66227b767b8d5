package kafka

import (
	"fmt"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestSubsetOfPartitions(t *testing.T) {
	fx := newFixture(t, 6, nil)
	f := func(ids, want string) {
		t.Helper()
		list, err := fx.open(map[string]string{"stream.kafka.partition.ids": ids}).Partitions(fx.ctx)
		var names []string
		for _, p := range list {
			names = append(names, p.Name)
		}
		if got := fmt.Sprint(names, err); !strings.Contains(got, want) {
			t.Errorf("%q: %s", ids, got)
		}
	}
	f("1", "[1] <nil>")
	f("4-99, 0,1 - 2,1", "[0 1 2 4 5] <nil>")
	f(" ", "[0 1 2 3 4 5] <nil>")
	f("6-9", "none of the 6 partitions")
	for _, ids := range []string{"x", "-1", "3-1", "1-", "1-2-3", "4294967296"} {
		if _, err := schema.ParsePartitionSet(ids); err == nil {
			t.Errorf("%q is taken", ids)
		}
	}
}
