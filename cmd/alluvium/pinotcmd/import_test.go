package pinotcmd

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestSealedBefore(t *testing.T) {
	sealed := func(partition int, start, end int64) pinotSegment {
		return pinotSegment{name: fmt.Sprint(partition, ":", start), streamed: true, partition: partition, start: start, end: end}
	}
	open := func(partition int, start int64) pinotSegment {
		s := sealed(partition, start, start)
		s.consuming = true
		return s
	}
	f := func(want string, segments ...pinotSegment) {
		t.Helper()
		at := sealedUpTo(segments)
		copied, err := sealedBefore(segments, parseOffsets(at.String()))
		got := at.String()
		for _, s := range copied {
			got += " " + s.name
		}
		if got != want || err != nil {
			t.Errorf("%s, %v; want %s", got, err, want)
		}
	}
	f("offset:0=9,1=7 0:0 0:4", sealed(0, 0, 4), sealed(0, 4, 9), open(0, 9), open(1, 7))
	f("offset:0=4 0:0", sealed(0, 0, 4))                                            // a paused table has no consuming segment
	f("offset:0=4 0:0", sealed(0, 0, 4), open(0, 4), sealed(0, 9, 12), open(0, 12)) // the segment at offset 4 is still being committed
	f("offset:0=9 merged", pinotSegment{name: "merged"}, open(0, 9))
}

// After a change of the topic, the offsets of Pinot's earlier segments say nothing about the stream.
func TestCopyAfterOffsetsWentBack(t *testing.T) {
	f := func(want string, ranges ...string) {
		t.Helper()
		names, metadata := []string{}, map[string]any{}
		for i, r := range ranges {
			name, status := fmt.Sprintf("t__0__%d__x", 8+i), "DONE" // 10 sorts before 8 as text
			start, end, _ := strings.Cut(r, "-")
			if end == "" {
				status = "IN_PROGRESS"
			}
			names, metadata[segmentPath("t_REALTIME", name)+"/metadata"] = append(names, name), map[string]string{
				"segment.realtime.startOffset": start, "segment.realtime.endOffset": end, "segment.realtime.status": status,
			}
		}
		metadata["/segments/t"] = []map[string][]string{{"REALTIME": names}}
		pinot := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { json.NewEncoder(w).Encode(metadata[r.URL.Path]) }))
		defer pinot.Close()
		im := &tableImport{importer: &importer{}, name: "t"}
		im.pinot.Address, im.pinot.External = pinot.URL, true
		at, err := im.planCopy(t.Context(), "REALTIME", nil)
		copied := 0
		for _, c := range im.copies {
			copied += len(c.segments)
		}
		if got := fmt.Sprint(at, " ", copied); got != want || err != nil {
			t.Errorf("%v: the start and the number of copied segments are %s, %v; want %s", ranges, got, err, want)
		}
	}
	f("offset:0=4 3", "500-600", "600-700", "0-4", "4-")
	f("offset:0=4 3", "500-600", "600-700", "0-4") // the table is paused
	f("offset:0=0 1", "0-600", "0-")
	f("offset:0=4 1", "0-4", "4-", "9-12", "12-") // a segment that is being committed is no step back
}

func TestRolesOfPinotUsers(t *testing.T) {
	f := func(components, want string) {
		t.Helper()
		var users map[string]*pinotUser
		if err := json.Unmarshal([]byte(components), &users); err != nil {
			t.Fatal(err)
		}
		doc, words := roleOf(users, physicalTables{"a": {"a"}, "b": {"b"}, "c": {"c"}, "ac": {"a", "c"}})
		if text, _ := json.Marshal(doc); words != want || strings.Contains(string(text), "admin") != (want == "administrator") {
			t.Errorf("%s: %s, %s; want %s", components, words, text, want)
		}
	}
	f(`{"CONTROLLER": {"role": "ADMIN"}}`, "administrator")
	f(`{"CONTROLLER": {"role": "ADMIN", "tables": ["a"]}}`, "can read a")
	f(`{"BROKER": {"role": "ADMIN"}}`, "can read all tables")
	f(`{"BROKER": {"tables": ["b_REALTIME", "gone"]}, "CONTROLLER": {"role": "USER"}}`, "can read b")
	f(`{"BROKER": {"tables": ["gone"]}}`, "can read no tables")
	f(`{"BROKER": {"tables": ["ALL"], "excludeTables": ["b"]}}`, "can read a, ac, c")
	f(`{"BROKER": {"tables": ["ac"]}}`, "can read no tables")
	f(`{"BROKER": {"component": "BROKER", "permissions": ["CREATE"]}}`, "can read all tables")
	f(`{"CONTROLLER": {"permissions": ["CREATE"]}}`, "can read no tables")
	f(`{"SERVER": {"role": "ADMIN"}}`, "can read no tables")
}
