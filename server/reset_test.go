package server

import (
	"os"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// TestReset corrupts a byte that no query reads, and expects a reset to detect it.
func TestReset(t *testing.T) { testutil.VirtualTime(t, testReset) }

func testReset(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 2500)
	c.awaitDurable(2)
	seg := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[1]
	path := c.srv.env.SegmentPath(seg.TableId, seg.Name)
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b := make([]byte, 1)
	at := int64(seg.Bytes / 2)
	if _, err := f.ReadAt(b, at); err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte{^b[0]}, at); err != nil {
		t.Fatal(err)
	}
	open := c.segments(pb.SegmentStatus_SEGMENT_CONSUMING)[0]
	if found := c.srv.reset(seg.TableId, []string{seg.Name, "none", open.Name}); len(found) != 2 {
		t.Errorf("looked at %v", found)
	}
	eventually(t, "the file is the committed one again", func() bool {
		_, err := os.Stat(path + ".corrupt")
		return err == nil && c.srv.sealed.CheckFile(seg) == nil
	})
	c.add(0, 2500, 100) // read through the reopened stream
	c.awaitEvents(2600)
}
