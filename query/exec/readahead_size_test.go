package exec

import (
	"testing"
)

func TestReadAheadCountsSubColumns(t *testing.T) {
	m := documentSegment(t, 0, true).Metadata()
	var want int64
	for _, c := range m.Columns {
		want += int64(c.Bytes)
	}
	if got := storedBytes(m, m.Column(1)); got != want {
		t.Errorf("got %d bytes, want %d", got, want)
	}
}
