package segmentapi

import "testing"

func TestReloadJobID(t *testing.T) {
	for _, j := range []reloadJob{{table: 7, millis: 1, pending: 3}, {table: 1, millis: -5, segment: "a.b.1"}} {
		got, ok := parseReloadJob(j.String())
		if !ok || *got != j {
			t.Errorf("%s became %+v", j.String(), got)
		}
	}
}
