package catalog

import (
	"slices"
	"testing"
)

func TestObservationIgnoresUnresponsiveServers(t *testing.T) {
	o := Observation{
		"a": {State: "ALIVE", Segments: map[string]SegmentReport{"s": {State: "CONSUMING", Rows: 5, Bytes: 50}}},
		"b": {State: "SILENT", Segments: map[string]SegmentReport{"s": {State: "CONSUMING", Rows: 9, Error: "disk full"}}},
	}
	s := &Segment{Name: "s", State: "CONSUMING", Servers: []string{"a", "b"}}
	if rows, size, ok := o.Size(s); rows != 5 || size != 50 || !ok {
		t.Errorf("Size = %d, %d, %v; want the report of server a", rows, size, ok)
	}
	if n, known, errs := o.Serving(s); n != 1 || !known || !slices.Equal(errs, []string{"b: disk full"}) {
		t.Errorf("Serving = %d, %v, %q", n, known, errs)
	}
	s.Servers = append(s.Servers, "c")
	if _, known, _ := o.Serving(s); known {
		t.Error("the replica count is known although server c has not reported")
	}
}
