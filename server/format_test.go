package server

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// Segments use the old format until every process is upgraded, and packed strings afterwards.
func TestSegmentsForAnOlderRelease(t *testing.T) {
	testutil.VirtualTime(t, testSegmentsForAnOlderRelease)
}

func testSegmentsForAnOlderRelease(t *testing.T) {
	const rows = 2100
	c := newCluster(t, 1, rows, "")
	for i, form := range []uint32{segment.FormatTexts - 1, segment.FormatTexts} {
		const id = "Minion_old_1"
		in := &pb.Instance{Id: id, Role: pb.Role_ROLE_MINION, Host: "127.0.0.1", Port: 1, SegmentFormat: form}
		if _, err := c.ctl.Register(t.Context(), &pb.RegisterRequest{Instance: in}); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the server's view has the change", func() bool { return c.srv.env.SegmentFormat() == form })
		recs := make([]string, rows)
		for k := range recs {
			n := i*rows + k
			recs[k] = fmt.Sprintf(`{"user":"http://example.org/users/of/vienna/%d","n":%d}`, n, n)
		}
		c.stream.Add(0, recs...)
		c.awaitDurable(i + 1)
	}
	c.awaitEvents(2 * rows)
	for i, seg := range c.segments(pb.SegmentStatus_SEGMENT_DURABLE) {
		file, err := immutable.Open(vfs.OS, c.srv.env.SegmentPath(seg.TableId, seg.Name), immutable.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer file.Release()
		def := c.srv.View().State().TableByName("events").Def
		user, err := file.Column(def.Schema.Fields[def.Schema.Index("user")].ID)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := user.Dictionary().Values().Packed(), i == 1; got != want {
			t.Errorf("segment %d: packed texts: %v, want %v", i, got, want)
		}
	}
}
