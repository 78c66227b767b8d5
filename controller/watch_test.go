package controller

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// A restarted controller does not expose intermediate states during log replay.
func TestWatchSkipsLogReplay(t *testing.T) {
	testutil.VirtualTime(t, testWatchSkipsLogReplay)
}

func testWatchSkipsLogReplay(t *testing.T) {
	dir := t.TempDir()
	n := startSingleNode(t, func(c *Config) { c.DataDir = dir })
	for i := range 200 {
		cmd := &pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: "alluvium.test", Value: fmt.Sprint(i)}}}
		if _, err := n.cluster.Propose(context.Background(), cmd); err != nil {
			t.Fatal(err)
		}
	}
	last := n.State().Index
	n.stop()
	n = start(t, Config{Demo: true, Version: "test", DataDir: dir})
	seen := errors.New("seen")
	err := n.Watch(context.Background(), &pb.WatchRequest{}, func(ev *pb.WatchEvent) error {
		if ev.Index < last {
			t.Errorf("the watch begins with index %d, the cluster was at %d", ev.Index, last)
		}
		return seen
	})
	if !errors.Is(err, seen) {
		t.Error(err)
	}
}
