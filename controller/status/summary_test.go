package status

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestFreshnessIgnoresSQLWrites(t *testing.T) {
	c := consumption{
		0:                     {FreshnessMillis: 9},
		schema.WritePartition: {Partition: schema.WritePartition, FreshnessMillis: 100_000},
	}
	if _, _, got := c.sums(); got != 9 {
		t.Errorf("got a freshness of %d ms, want 9", got)
	}
}
