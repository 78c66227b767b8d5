package server

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// loseDisk restarts the server with an empty disk.
func (c *cluster) loseDisk() {
	c.t.Helper()
	c.srv.Close()
	mustRemove(c.t, c.data)
	c.start()
}

// awaitCommitted waits for n segments that are committed but not in the deep store, and returns them.
func (c *cluster) awaitCommitted(n int) (segs []*pb.Segment) {
	c.t.Helper()
	eventually(c.t, fmt.Sprintf("%d committed segments", n), func() bool {
		segs = c.segments(pb.SegmentStatus_SEGMENT_COMMITTED)
		return len(segs) >= n
	})
	return segs
}

// Every sealed segment of a table with a primary key is lost before its upload. The replays, which see
// other batch boundaries, must produce the same files.
func TestRebuildOfKeyedTables(t *testing.T) {
	for name, how := range map[string]string{
		"full":        keyedFull,
		"partial":     keyedSums,
		"expiry":      strings.Replace(keyedSums, `"mode"`, `"metadataTTL":100,"mode"`, 1),
		"comparisons": `"upsertConfig":{"mode":"FULL","comparisonColumns":["at","n"]}`,
		"dedup":       `"dedupConfig":{"dedupEnabled":true}`,
	} {
		t.Run(name, func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				c := startKeyed(t, 1, 100, how)[0]
				c.deep.down.Store(true)
				c.stream.RandomizeBatches(20)
				rows := &keyedRows{rng: rand.New(rand.NewPCG(5, 1)), rows: map[string][2]int64{}, sums: true}
				for range 390 {
					c.stream.Add(0, rows.record(30))
				}
				c.awaitCommitted(3)
				time.Sleep(time.Second) // let the consumer reach the end of the stream
				before := c.awaitCommitted(3)
				count, sum, err := c.total()
				if err != nil {
					t.Fatal(err)
				}
				c.loseDisk()
				c.awaitTotal(count, sum)
				for _, seg := range before {
					if err := c.srv.sealed.CheckFile(seg); err != nil {
						t.Errorf("%s: %v", seg.Name, err)
					}
				}
			})
		})
	}
}

// The table has other indexes by the time a segment is rebuilt, so the file differs from the lost one.
// It must take that file's place, also on a replica that was unreachable and still has the old file.
func TestRebuildAfterIndexChange(t *testing.T) {
	for _, status := range []pb.SegmentStatus{pb.SegmentStatus_SEGMENT_COMMITTED, pb.SegmentStatus_SEGMENT_DURABLE} {
		t.Run(status.String(), func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				r := newReplicas(t, 2, 1, 100, "")
				c, unreachable := r[0], r[1]
				c.deep.down.Store(status == pb.SegmentStatus_SEGMENT_COMMITTED)
				c.add(0, 0, 100)
				eventually(t, "both replicas have the file", func() bool {
					segs := c.segments(status)
					return len(segs) == 1 && c.srv.sealed.CheckFile(segs[0]) == nil && unreachable.srv.sealed.CheckFile(segs[0]) == nil
				})
				lost := c.segments(status)[0]
				c.call("PUT", "/tables/events", []byte(strings.Replace(string(eventTable(2, 100, "")), `["user"]`, `["user","n"]`, 1)))
				unreachable.disconnect()
				mustRemove(t, filepath.Join(c.dir, "deep", "segments"))
				c.scrub = time.Second
				c.loseDisk()
				c.awaitEvents(100)
				if now := c.segments(status)[0]; now.Crc == lost.Crc || len(now.Conflicts) > 0 {
					t.Fatalf("the lost file was not replaced: %v", now)
				}
				c.deep.down.Store(false)
				awaitSameFiles(t, r)
				unreachable.awaitEvents(100)

				// The deep store must have the new file.
				eventually(t, "the file is uploaded", func() bool { return len(c.objects()) == 1 })
				unreachable.srv.Close()
				c.stream.Trim(0, 100)
				c.loseDisk()
				c.awaitEvents(100)
			})
		})
	}
}

// A segment has inherited values from an earlier one, which is deleted before the later one is lost.
func TestRebuildAfterEarlierRowsWereDeleted(t *testing.T) {
	for _, tc := range []struct {
		name    string
		retain  bool
		wantSum int64
	}{
		{"expired", true, 4},  // the controllers keep the earlier segment for the rebuild
		{"dropped", false, 2}, // only the increments of the later segment remain
	} {
		t.Run(tc.name, func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				c := startKeyed(t, 1, 2, keyedSums)[0]
				c.call("POST", "/cluster/configs", []byte(`{"alluvium.snapshot.retention":"0s"}`))
				const increment = `{"user":"a","n":1,"at":1}`
				c.stream.Add(0, increment, increment)
				c.awaitDurable(1)
				c.deep.down.Store(true)
				c.stream.Add(0, increment, increment)
				c.awaitCommitted(1)
				first := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0]
				cmd := &pb.DeleteSegments{TableId: first.TableId, Segments: []string{first.Name}, Retain: tc.retain}
				if _, err := c.ctl.Propose(t.Context(), &pb.Command{Key: "delete", Body: &pb.Command_DeleteSegments{DeleteSegments: cmd}}); err != nil {
					t.Fatal(err)
				}
				time.Sleep(2 * time.Minute) // long enough for the controller to drop retired segments
				c.loseDisk()
				c.deep.down.Store(false)
				eventually(t, "the later segment is uploaded, and the earlier one dropped", func() bool {
					durable := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)
					return len(durable) == 1 && durable[0].Name != first.Name
				})
				c.awaitTotal(1, tc.wantSum)
			})
		})
	}
}

func TestRebuildStaysWithinMemory(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newReplicas(t, 1, 1, 1000, "")[0]
		c.deep.down.Store(true)
		c.stream.RandomizeBatches(20)
		c.add(0, 0, 1000)
		lost := c.awaitCommitted(1)[0]
		expectNoRebuild := func(pool, pendingBuilds int64, wantFailure bool) {
			t.Helper()
			c.tune = func(s *Server) {
				s.env.Memory = resource.NewPool(pool)
				s.segments.Memory.Limit.Store(1)
				s.segments.Memory.Held.Add(pendingBuilds)
				s.segments.Memory.Pending.Add(pendingBuilds)
			}
			c.loseDisk()
			time.Sleep(10 * time.Second)
			if loaded, failed := c.srv.segments.Get(lost.Name) != nil, c.srv.env.Tasks.Failed(lost.Name); loaded || failed != wantFailure {
				t.Errorf("a pool of %d bytes: loaded is %t, and failed is %t", pool, loaded, failed)
			}
		}
		expectNoRebuild(4<<10, 0, true)
		expectNoRebuild(1<<30, 1<<30, false)
		c.srv.segments.Memory.Limit.Store(2 << 30)
		c.awaitEvents(1000)
	})
}
