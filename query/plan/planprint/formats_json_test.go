package planprint

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestDeepJSONIsWrittenOnce(t *testing.T) {
	p := Properties{{"Filter", strings.Repeat("x", 1<<20)}}
	for range 100 {
		p = Properties{{"Plans", []Properties{p}}}
	}
	before := testutil.AllocatedBytes()
	_, err := p.JSON()
	if allocated := testutil.AllocatedBytes() - before; err != nil || allocated > 50<<20 {
		t.Errorf("allocated %d MiB, %v", allocated>>20, err)
	}
}
