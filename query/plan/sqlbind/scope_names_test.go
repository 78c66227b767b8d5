package sqlbind_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestNameResolution(t *testing.T) {
	plantest.RunGolden(t, "testdata/scope/names.txt", func(text string) string {
		return plantest.Describe(t, text, plan.Options{})
	})
}

// An IN list needs the relations of its query level, and must not search all columns of a join for them.
func TestInListsOverAWideJoinAreCheap(t *testing.T) {
	from := "w t0"
	for i := 1; i < 10; i++ {
		from += fmt.Sprintf(" JOIN w t%d USING (k)", i)
	}
	cost := func(predicate string) time.Duration {
		text := "WITH w AS (SELECT 1 k" + strings.Repeat(", 2", 1000) + ") SELECT 1 FROM " + from + " WHERE false" + strings.Repeat(" OR "+predicate, 2000)
		start := testutil.CPUTime()
		if _, err := plantest.PrepareSQL(t, text, plan.Options{}); err != nil {
			t.Fatal(err)
		}
		return testutil.CPUTime() - start
	}
	if comparisons, lists := cost("t0.k = t1.k OR t0.k = 2"), cost("t0.k IN (t1.k, 2)"); lists > 4*comparisons {
		t.Errorf("the lists took %v, and the same comparisons took %v", lists, comparisons)
	}
}

// Dropping the precision of a cast must not copy its operand.
func TestNestedCastsWithAPrecisionAreCheap(t *testing.T) {
	allocated := func(cast string) int64 {
		text := "SELECT (ARRAY[n" + strings.Repeat(", n + n", 500) + "])[1]::text" + strings.Repeat(cast, 200) + " FROM generate_series(1, 2) n"
		before := testutil.AllocatedBytes()
		if _, err := plantest.PrepareSQL(t, text, plan.Options{}); err != nil {
			t.Fatal(err)
		}
		return testutil.AllocatedBytes() - before
	}
	if plain, rounded := allocated("::timestamp"), allocated("::timestamp(3)"); rounded > 4*plain {
		t.Errorf("the casts allocate %d bytes with a precision, and %d without", rounded, plain)
	}
}
