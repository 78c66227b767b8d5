package segmentapi

import (
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

func TestSegmentPage(t *testing.T) {
	segs := slices.Values([]*pb.Segment{{Name: "a"}, {Name: "x", Staged: true}, {Name: "b"}, {Name: "c"}})
	f := func(query string, most int, want string) {
		t.Helper()
		got := ""
		if page, err := segmentPage(httptest.NewRequest("GET", "/?"+query, nil), segs, clusterstate.Visible, most); err != nil {
			got = err.Error()
		} else {
			for seg := range page {
				got += seg.Name
			}
		}
		if got != want && (len(want) < 4 || !strings.Contains(got, want)) {
			t.Errorf("%s: got %q, want %q", query, got, want)
		}
	}
	f("", 3, "abc")
	f("limit=2", 2, "ab")
	f("offset=1&limit=1", 2, "b")
	f("offset=1", 2, "bc")
	f("offset=3", 2, "")
	f("", 2, "more than 2 segments")
	f("limit=3", 2, "more than 2 segments")
	f("offset=-1", 3, "non-negative")
}
