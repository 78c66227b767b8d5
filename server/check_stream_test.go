package server

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/server/streams"
)

func TestCheckStream(t *testing.T) { testutil.VirtualTime(t, testCheckStream) }

func testCheckStream(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	f := func(wrong, warning string) {
		t.Helper()
		res := c.srv.CheckStream(t.Context(), eventTable(1, 1000, ""), 0)
		if (res.Error == "") != (wrong == "") || !strings.Contains(res.Error, wrong) ||
			(len(res.Warnings) == 0) != (warning == "") || !strings.Contains(strings.Join(res.Warnings, " "), warning) {
			t.Errorf("%v, want error %q, warning %q", res, wrong, warning)
		}
	}
	f("", "")
	c.stream.Add(0, "a", "b", "c")
	if res := c.srv.CheckStream(t.Context(), eventTable(1, 1000, ""), 2); len(res.Sample) != 2 || string(res.Sample[1]) != "b" {
		t.Errorf("a sample of two records: %v", res)
	}
	c.stream.Fail(errors.New("authentication failed"))
	f("could not read the stream: authentication failed", "")
	c.stream.Fail(nil)
	c.stream.Delete()
	f("", "as soon as the stream exists")
}

// A table whose stream does not exist appears in system.consumers with the reason.
func TestUnreadStreamIsVisible(t *testing.T) { testutil.VirtualTime(t, testUnreadStreamIsVisible) }

func testUnreadStreamIsVisible(t *testing.T) {
	c := newCluster(t, 0, 1000, "")
	c.stream.Delete()
	rows := func() (n int, state, why string, since int64) {
		b, err := c.srv.SystemTable(context.Background(), clusterstate.SystemConsumers)
		if err != nil || b.N == 0 {
			return 0, "", "", 0
		}
		return b.N, string(b.Cols[3].Bytes(0)), string(b.Cols[9].Bytes(0)), b.Cols[10].Int64s[0]
	}
	eventually(t, "a row for the table", func() bool {
		n, state, why, since := rows()
		return n == 1 && state == streams.ConsumerNoStream && strings.Contains(why, "does not exist") && since > 0
	})
	c.stream.Recreate(1)
	c.add(0, 0, 10)
	c.awaitEvents(10)
	eventually(t, "the table is read", func() bool {
		_, state, _, _ := rows()
		return state == streams.ConsumerConsuming
	})
}
