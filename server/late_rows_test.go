package server

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// An upsert row that was rejected as out of date must stay invisible after the segment with the
// winning row is deleted and the index is rebuilt. It must not supersede later rows either.
func TestLateRowsStayHiddenAfterRestart(t *testing.T) {
	for name, how := range map[string]string{"upsert": keyedFull, "dedup": `"dedupConfig":{"dedupEnabled":true}`} {
		t.Run(name, func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) { testLateRowsStayHiddenAfterRestart(t, how, false) })
		})
		t.Run(name+" deleted while the server is down", func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) { testLateRowsStayHiddenAfterRestart(t, how, true) })
		})
	}
}

func testLateRowsStayHiddenAfterRestart(t *testing.T, how string, down bool) {
	c := startKeyed(t, 1, 2, how)[0]
	record := func(user string, n, at int) string { return fmt.Sprintf(`{"user":%q,"n":%d,"at":%d}`, user, n, at) }
	c.stream.Add(0, record("a", 1, 10), record("b", 1, 10))
	c.awaitDurable(1)
	c.stream.Add(0, record("a", 100, 5), record("c", 10, 1))
	c.awaitDurable(2)
	c.stream.Add(0, record("b", 100, 5)) // stays in the consuming segment
	eventually(t, "the last row is indexed", func() bool { return c.srv.keys.All()[0].Index().Next() == 5 })
	c.awaitTotal(3, 12)

	oldest := c.srv.View().State().TableByName("events").Sorted()[0]
	drop := &pb.DeleteSegments{TableId: oldest.TableId, Segments: []string{oldest.Name}, Retain: down}
	if down {
		c.call("POST", "/cluster/configs", []byte(`{"alluvium.snapshot.retention":"0s"}`))
		c.srv.Close()
	}
	if _, err := c.ctl.Propose(t.Context(), &pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: drop}}); err != nil {
		t.Fatal(err)
	}
	if down {
		// A repeated request must not drop the segment early.
		c.call("DELETE", "/segments/events/"+oldest.Name, nil)
		time.Sleep(2 * time.Minute) // long enough for the controller to drop retired segments
		c.loseDisk()
		eventually(t, "the deleted segment is dropped", func() bool { return c.ctl.State().Segment(oldest.Name) == nil })
	}
	testutil.Eventually(t, func() error {
		recorded := uint64(0)
		for seg := range c.ctl.State().TableSegments(oldest.TableId) {
			recorded += clusterstate.DeletedRowCount(seg)
		}
		if recorded != 2 {
			return fmt.Errorf("%d late rows are recorded, want 2", recorded)
		}
		return nil
	})
	c.awaitTotal(1, 10)
	c.restart()
	c.awaitTotal(1, 10)
	c.stream.Add(0, record("a", 1000, 3))
	c.awaitTotal(2, 1010)
}

func TestDeletedKeysAreAcceptedAgain(t *testing.T) {
	for name, how := range map[string]string{"upsert": keyedFull, "dedup": `"dedupConfig":{"dedupEnabled":true}`} {
		t.Run(name, func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				c := startKeyed(t, 1, 2, how)[0]
				deleteOldest := func() (response string) {
					oldest := c.srv.View().State().TableByName("events").Sorted()[0]
					r, w := httptest.NewRequest("DELETE", "/segments/events/"+oldest.Name, nil), httptest.NewRecorder()
					r.SetBasicAuth("admin", "x")
					if c.ctl.Handler().ServeHTTP(w, r); w.Code != http.StatusOK {
						t.Fatalf("got %d %s", w.Code, w.Body)
					}
					return w.Body.String()
				}
				c.stream.Add(0, `{"user":"a","n":1,"at":10}`, `{"user":"b","n":1,"at":10}`)
				c.awaitDurable(1)
				c.stream.Add(0, `{"user":"b","n":1000,"at":5}`, `{"user":"c","n":100,"at":5}`) // b is late, and stays so
				c.awaitDurable(2)
				if response := deleteOldest(); strings.Contains(response, "forgotten") {
					t.Errorf("got %s, want no warning", response)
				}
				c.stream.Add(0, `{"user":"a","n":10,"at":5}`)
				c.awaitTotal(2, 110)
				c.restart()
				c.awaitTotal(2, 110)

				c.srv.Close()
				if response := deleteOldest(); !strings.Contains(response, "not all servers have forgotten") {
					t.Errorf("got %s while the server is down, want a warning", response)
				}
			})
		})
	}
}

// A deletion must not wait for a segment that retention has retired, unless it names that segment.
func TestDeletionAfterRetention(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := startKeyed(t, 1, 2, keyedFull)[0]
		c.stream.Add(0, `{"user":"a","n":1,"at":10}`, `{"user":"b","n":1,"at":10}`)
		c.awaitDurable(1)
		oldest := c.srv.View().State().TableByName("events").Sorted()[0]
		retire := &pb.DeleteSegments{TableId: oldest.TableId, Segments: []string{oldest.Name}, Reason: clusterstate.ReasonRetention, Retain: true}
		if _, err := c.ctl.Propose(t.Context(), &pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: retire}}); err != nil {
			t.Fatal(err)
		}
		f := func(path string, wantDropped bool) {
			t.Helper()
			r, w := httptest.NewRequest("DELETE", path, nil), httptest.NewRecorder()
			r.SetBasicAuth("admin", "x")
			c.ctl.Handler().ServeHTTP(w, r)
			dropped := c.ctl.State().Segment(oldest.Name) == nil
			if w.Code != http.StatusOK || strings.Contains(w.Body.String(), "forgotten") || dropped != wantDropped {
				t.Errorf("%s: got %d %s, and dropped is %v", path, w.Code, w.Body, dropped)
			}
		}
		f("/segments/events?type=REALTIME", false) // matches no segment
		f("/segments/events/"+oldest.Name, true)
		c.stream.Add(0, `{"user":"a","n":10,"at":5}`)
		c.awaitTotal(1, 10)
	})
}

// Replicas forget the keys of a deleted segment at different rows, so one can accept a row that another records as late.
func TestRowThatAnotherReplicaRejectedIsHidden(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := startKeyed(t, 1, 3, `"dedupConfig":{"dedupEnabled":true}`)[0]
		propose := func(cmd *pb.Command) {
			if _, err := c.ctl.Propose(t.Context(), cmd); err != nil {
				t.Fatal(err)
			}
		}
		c.stream.Add(0, `{"user":"a","n":1}`, `{"user":"b","n":1}`, `{"user":"c","n":1}`)
		c.awaitDurable(1)
		oldest := c.srv.View().State().TableByName("events").Sorted()[0]
		propose(&pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: &pb.DeleteSegments{TableId: oldest.TableId, Segments: []string{oldest.Name}}}})
		eventually(t, "the keys are forgotten", func() bool { return c.srv.keys.All()[0].Index().First() == 3 })
		c.stream.Add(0, `{"user":"a","n":10}`, `{"user":"a","n":100}`)
		c.awaitTotal(1, 10)

		st := c.srv.View().State()
		late := &pb.SegmentRows{Segment: st.TableByName("events").Sorted()[0].Name, Version: st.Index, Rows: clusterstate.EncodeDeleteBitmap(roaring.BitmapOf(0))}
		writes := &pb.TableWrites{TableId: oldest.TableId, CatalogIndex: st.Index, Deletes: []*pb.SegmentRows{late}}
		propose(&pb.Command{Body: &pb.Command_CommitWrites{CommitWrites: &pb.CommitWrites{Tables: []*pb.TableWrites{writes}}}})
		c.awaitTotal(1, 100)
		c.restart()
		c.awaitTotal(1, 100)
	})
}

func TestLateRowsOfAWritableTableStayHidden(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newController(t, 1)
		c.start()
		conn := connectBroker(t, &writeSteps{Controller: c.ctl, c: c})
		const create = "CREATE TABLE e (id int PRIMARY KEY, ver int) WITH (mode = upsert, compare_by = ver, stream.writable = true, " + fedStream + ")"
		if _, err := conn.Exec(t.Context(), create); err != nil {
			t.Fatal(err)
		}
		const query = "SELECT id, ver FROM e ORDER BY id"
		time.Sleep(3 * time.Second) // the table finds the start of its stream
		c.stream.Add(0, `{"id":1,"ver":10}`)
		awaitResult(t, conn, query, "1 10\n")
		c.call("POST", "/tables/e/forceCommit", nil)
		time.Sleep(10 * time.Second)
		c.stream.Add(0, `{"id":1,"ver":5}`, `{"id":2,"ver":1}`)
		awaitResult(t, conn, query, "1 10\n2 1\n")

		oldest := c.srv.View().State().TableByName("e").Sorted()[0]
		c.call("POST", "/cluster/configs", []byte(`{"alluvium.snapshot.retention":"0s"}`))
		c.srv.Close()
		drop := &pb.DeleteSegments{TableId: oldest.TableId, Segments: []string{oldest.Name}, Retain: true}
		if _, err := c.ctl.Propose(t.Context(), &pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: drop}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute) // long enough for the controller to drop retired segments
		c.start()
		eventually(t, "the deleted segment is dropped", func() bool { return c.ctl.State().Segment(oldest.Name) == nil })
		awaitResult(t, conn, query, "2 1\n")
	})
}
