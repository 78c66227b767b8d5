package planprint

import (
	"reflect"
	"testing"
)

func TestNamedLinesWithHyphens(t *testing.T) {
	got := NamedLines([]string{"Top-N Limit: 3", "server-a: 2 segments"})
	want := Properties{{"Top-N Limit", "3"}, {"Details", []string{"server-a: 2 segments"}}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
