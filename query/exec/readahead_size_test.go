package exec

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestReadAheadCountsSubColumns(t *testing.T) {
	m := documentSegment(t, 0, true).Metadata()
	var want int64
	for _, c := range m.Columns {
		if c.Type != schema.TimestampTZ { // a copy of the strings at a path, which a document does not need
			want += int64(c.Bytes)
		}
	}
	if got := storedBytes(m, m.Column(1)); got != want {
		t.Errorf("got %d bytes, want %d", got, want)
	}
}
