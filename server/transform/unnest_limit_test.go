package transform

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// Replicas batch records differently, so the element decoder's batch limit must not affect the rows.
func TestUnnestingBeyondBatchLimit(t *testing.T) {
	testutil.Slow(t)
	var columns []string
	for i := range 256 {
		columns = append(columns, fmt.Sprintf("a.b.c%d:BOOLEAN", i))
	}
	d := newDecoder(t, table(t, strings.Join(columns, " "), `"complexTypeConfig":{"fieldsToUnnest":["a","a.b"]}`))
	record := func(elements ...string) ingest.Record {
		return ingest.Record{Value: []byte(`{"a":[` + strings.Join(elements, ",") + `]}`)}
	}
	large := `{"b":[{}` + strings.Repeat(",{}", 44_000) + `]}` // a third of the limit of 2^25 values
	var out ingest.Decoded
	if d.Decode(slices.Repeat([]ingest.Record{record(large)}, 3), &out); !out.TooLarge {
		t.Errorf("three records: got %d rows, want TooLarge", out.Rows.N)
	}
	if d.Decode([]ingest.Record{record(large, large, large)}, &out); out.TooLarge || out.Rows.N != 0 || len(out.Rejected) != 1 {
		t.Errorf("one large record: TooLarge is %t, %d rows, rejected %v", out.TooLarge, out.Rows.N, out.Rejected)
	}
	if d.Decode([]ingest.Record{record(`{"b":[{},{}]}`)}, &out); out.Rows.N != 2 || len(out.Rejected) != 0 {
		t.Errorf("one small record: %d rows, rejected %v", out.Rows.N, out.Rejected)
	}
}
