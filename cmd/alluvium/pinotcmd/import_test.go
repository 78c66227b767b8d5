package pinotcmd

import (
	"encoding/json"
	"fmt"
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
