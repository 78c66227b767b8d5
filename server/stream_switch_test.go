package server

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/ledger"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/server/servertest"
	"github.com/alluviumdb/alluvium/server/streams"
)

// gaps waits until the cluster state records n gaps (ranges of stream records that were skipped),
// and returns them.
func (c *cluster) gaps(n int) []*pb.Gap {
	c.t.Helper()
	eventually(c.t, fmt.Sprintf("%d gaps", n), func() bool { return len(c.srv.View().State().Gaps) >= n })
	gaps := c.srv.View().State().Gaps
	if len(gaps) != n {
		c.t.Fatalf("%d gaps, want %d: %v", len(gaps), n, gaps)
	}
	return gaps
}

// checkLedger checks that, in every partition, the segments and the recorded gaps together account
// for the consumed stream offsets.
func (c *cluster) checkLedger() []ledger.Partition {
	c.t.Helper()
	st := c.ctl.State()
	parts := ledger.Check(slices.Collect(st.Segments()), slices.Collect(st.Gaps()))
	for _, p := range parts {
		if len(p.Problems) > 0 {
			c.t.Errorf("partition %d: %v", p.Partition, p.Problems)
		}
	}
	return parts
}

// When a stream is deleted and recreated, the table keeps the old stream's rows. The new stream is
// read from its start, whether it is shorter or longer than the old one.
func TestStreamRecreatedWhileConsuming(t *testing.T) {
	testutil.Slow(t)
	testutil.VirtualTime(t, testStreamRecreatedWhileConsuming)
}

func testStreamRecreatedWhileConsuming(t *testing.T) {
	for _, n := range []int{30, 100, 400} {
		c := newCluster(t, 1, 1000, "")
		c.add(0, 0, 100)
		c.awaitEvents(100)
		c.stream.Recreate(1)
		c.add(0, 100, n)
		c.awaitEvents(100 + n)
		g := c.gaps(1)[0]
		if g.FromText != "100" || g.ToText != "0" || g.Missing != -1 || !strings.Contains(g.Reason, "recreated") {
			t.Errorf("gap %v", g)
		}
		p := c.checkLedger()[0]
		if len(p.Generations) != 2 || p.Generations[0].Rows != 100 || p.Generations[0].Stream == p.Generations[1].Stream {
			t.Errorf("generations %+v", p.Generations)
		}
		c.awaitDurable(1)
		c.restart()
		c.awaitEvents(100 + n)
	}
}

func TestStreamRecreatedWhileDown(t *testing.T) {
	testutil.VirtualTime(t, testStreamRecreatedWhileDown)
}

func testStreamRecreatedWhileDown(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.add(0, 0, 100)
	c.awaitDurable(1)
	c.srv.Close()
	c.stream.Recreate(1)
	c.add(0, 100, 300)
	c.start()
	c.awaitEvents(400)
	c.gaps(1)
	c.checkLedger()
}

func TestStreamRecreatedBeforeFirstSeal(t *testing.T) {
	testutil.VirtualTime(t, testStreamRecreatedBeforeFirstSeal)
}

func testStreamRecreatedBeforeFirstSeal(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 300)
	c.awaitEvents(300)
	c.srv.Close()
	c.stream.Recreate(1)
	c.add(0, 300, 20)
	c.start()
	c.awaitEvents(320)
	c.gaps(1)
	c.checkLedger()
}

// A replica that lacks rows of a replaced stream must not end the segment before the replica that has them.
func TestSwitchWaitsForRowsOfOldStream(t *testing.T) {
	run := func(name string, finish func(away, other *cluster)) {
		t.Run(name, func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				r := newReplicas(t, 2, 1, 1000, "")
				away, other := r[0], r[1]
				away.add(0, 0, 20)
				other.awaitEvents(20)
				other.srv.Close()
				away.add(0, 20, 30)
				away.awaitEvents(50)
				away.srv.Close()
				away.disconnect()
				away.stream.Recreate(1)
				other.add(0, 50, 10)
				other.start()
				if why := other.awaitStopped(); !strings.Contains(why, away.id+" may still have rows") {
					t.Fatalf("the partition stopped because %s", why)
				}
				finish(away, other)
			})
		})
	}
	run("server returns", func(away, other *cluster) {
		away.start()
		other.awaitEvents(60)
		other.awaitResumed(60)
	})
	run("server returns after a seek", func(away, other *cluster) {
		other.callJSON("POST", "/v1/tables/events/offsets", `{"offsets":{"0":"largest"}}`, new(any))
		withdraw := &pb.StopPartitionRequest{
			ProtocolVersion: api.ProtocolVersion, InstanceId: other.id, Segment: other.segments(pb.SegmentStatus_SEGMENT_CONSUMING)[0].Name,
		}
		if _, err := other.ctl.StopPartition(other.t.Context(), withdraw); err != nil { // as after copying the rows
			other.t.Fatal(err)
		}
		away.start()
		other.add(0, 50, 5)
		time.Sleep(time.Minute)
		other.awaitResumed(55)
	})
	run("operator resumes", func(_, other *cluster) {
		other.call("POST", "/tables/events/resumeConsumption", nil)
		other.awaitResumed(30)
	})
	run("operator resumes at an offset", func(_, other *cluster) {
		other.call("POST", "/tables/events/resumeConsumption?consumeFrom=offset:7", nil)
		other.awaitResumed(23)
	})
}

// The offset at which a paused table resumes belongs to the new stream, whichever way it compares with the old offset.
func TestResumeInNewStream(t *testing.T) {
	for from, skipped := range map[string]int{"smallest": 0, "offset:5": 5, "offset:10": 10, "largest": 30} {
		t.Run(from, func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				c := newCluster(t, 1, 1000, "")
				c.add(0, 0, 10)
				c.awaitEvents(10)
				c.call("POST", "/tables/events/pauseConsumption", nil)
				c.awaitPaused()
				c.stream.Recreate(1)
				c.add(0, 10-skipped, 30)
				c.call("POST", "/tables/events/resumeConsumption?consumeFrom="+from, nil)
				c.add(0, 40-skipped, 5)
				time.Sleep(time.Minute)
				c.awaitEvents(45 - skipped)
				if g := c.gaps(1)[0]; g.FromText != "10" || g.ToText != fmt.Sprint(skipped) {
					t.Errorf("gap %v", g)
				}
				for l := range c.ctl.State().Loads() {
					t.Errorf("the old segments are replayed from the new stream: %v", l)
				}
				c.checkLedger()
			})
		})
	}
}

// A server must not resolve an offset in the former topic because it has yet to learn of the new one.
func TestResumeWhileServerLags(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newController(t, 1)
		c.open = func() ingest.Source {
			if c.srv.View().State().TableByName("events").Def.Config.Stream.Topic == "events" {
				return c.stream
			}
			other := servertest.NewStream(1)
			other.SetIdentity("other")
			other.Add(0, slices.Repeat([]string{`{"n":0}`}, 30)...)
			return other
		}
		c.start()
		c.makeTable(1, 1000, "")
		c.add(0, 0, 10)
		c.awaitEvents(10)
		c.call("POST", "/tables/events/pauseConsumption", nil)
		c.awaitPaused()
		resumeView := c.link.lag.hold(t)
		c.call("PUT", "/tables/events", []byte(strings.Replace(string(eventTable(1, 1000, "")), `topic.name":"events"`, `topic.name":"other"`, 1)))
		time.AfterFunc(200*time.Millisecond, resumeView)
		c.call("POST", "/tables/events/resumeConsumption?consumeFrom=largest", nil)
		if g := c.gaps(1)[0]; g.ToText != "30" {
			t.Errorf("gap %v", g)
		}
	})
}

// A seek must not duplicate the records of a stream to which the table returns.
func TestSeekInFormerStream(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 1, 1000, "")
		c.stream.SetIdentity("first")
		c.add(0, 0, 10)
		c.awaitEvents(10)
		c.stream.Recreate(1)
		c.add(0, 10, 5)
		c.awaitEvents(15)
		c.call("POST", "/tables/events/pauseConsumption", nil)
		c.awaitPaused()
		c.stream.Recreate(1)
		c.stream.SetIdentity("first")
		c.add(0, 0, 10)
		var plan struct{ Moves []struct{ Problem string } }
		c.callJSON("POST", "/v1/tables/events/offsets?dryRun=true", `{"to":"smallest"}`, &plan)
		if len(plan.Moves) != 1 || !strings.Contains(plan.Moves[0].Problem, "up to offset 10") {
			t.Errorf("plan: %+v", plan)
		}
	})
}

// A seek in a stream that the table never reaches is no permission to skip a later gap in its own stream.
func TestSeekInOtherStreamSkipsNoGap(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 1, 1000, "")
		c.stream.SetIdentity("first")
		c.add(0, 0, 10)
		c.awaitEvents(10)
		c.call("POST", "/tables/events/pauseConsumption", nil)
		c.awaitPaused()
		c.add(0, 10, 30)
		c.stream.SetIdentity("second")
		c.callJSON("POST", "/v1/tables/events/offsets", `{"to":"largest"}`, new(any))
		c.stream.SetIdentity("first")
		c.stream.Trim(0, 20)
		c.call("POST", "/tables/events/resumeConsumption", nil)
		c.awaitStopped()
		c.call("POST", "/tables/events/resumeConsumption", nil)
		c.awaitResumed(30)
	})
}

// A table continues where it has left a stream, even if it no longer has a segment from that stream.
func TestReturnToStreamWithoutSegments(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 1, 1000, "")
		c.stream.SetIdentity("first")
		c.add(0, 100, 10)
		c.awaitTotal(10, 1045)
		c.stream.Recreate(1)
		c.awaitDurable(1)
		seg := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0]
		drop := &pb.DeleteSegments{TableId: seg.TableId, Segments: []string{seg.Name}}
		if _, err := c.ctl.Propose(t.Context(), &pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: drop}}); err != nil {
			t.Fatal(err)
		}
		c.add(0, 0, 5)
		c.awaitTotal(5, 10)
		c.stream.Recreate(1)
		c.stream.SetIdentity("first")
		c.add(0, 100, 10)
		c.add(0, 5, 3)
		c.awaitEvents(8)
	})
}

// Transactional ingestion continues where it has left a stream, or where an operator says.
func TestTransactionalStreamSwitches(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newController(t, 1)
		c.start()
		c.serveController()
		conn := connectBroker(t, &writeSteps{Controller: c.ctl, c: c})
		fill := func(identity string, ids ...int) {
			c.stream.Recreate(1)
			c.stream.SetIdentity(identity)
			for _, id := range ids {
				c.stream.Add(0, fmt.Sprintf(`{"id":%d,"quotes":[{"field":"f","px":1,"from":"2024-01-01"}]}`, id))
			}
		}
		sees := func(want string) {
			t.Helper()
			time.Sleep(3 * streams.SwitchDelay)
			awaitResult(t, conn, "SELECT string_agg(id::text, ' ' ORDER BY id) FROM fed", want+"\n")
		}
		fill("first", 1, 2)
		c.makeRates("fed", "REALTIME", fmt.Sprintf(rateStream, ""))
		sees("1 2")
		if _, err := conn.Exec(t.Context(), "DELETE FROM fed WHERE id = 1"); err != nil {
			t.Fatal(err)
		}
		fill("second", 3)
		sees("2 3")
		fill("first", 1, 2, 4)
		sees("2 3 4")

		c.call("POST", "/tables/fed/pauseConsumption", nil)
		time.Sleep(streams.SwitchDelay)
		fill("third", 1, 5, 6, 7)
		c.call("POST", "/tables/fed/resumeConsumption?consumeFrom=offset:3", nil)
		sees("2 3 4 7")
	})
}

// A deleted stream may come back later with different partitions.
func TestStreamDeletedAndMadeLater(t *testing.T) {
	testutil.VirtualTime(t, testStreamDeletedAndMadeLater)
}

func testStreamDeletedAndMadeLater(t *testing.T) {
	c := newCluster(t, 3, 1000, "")
	for p := range uint32(3) {
		c.add(p, int(p)*10, 10)
	}
	c.awaitEvents(30)
	c.stream.Delete()
	eventually(t, "the error is reported", func() bool {
		h, _ := c.srv.Health()
		return strings.Contains(h["stream events"], "does not exist")
	})
	c.awaitEvents(30)
	c.stream.Recreate(1)
	c.add(0, 30, 10)
	c.awaitEvents(40)
	eventually(t, "removed partitions report no error", func() bool {
		states := map[uint32]string{}
		for _, x := range c.srv.consumers.All() {
			r := x.Describe()
			states[r.Partition] = r.State
		}
		h, _ := c.srv.Health()
		return states[0] == streams.ConsumerConsuming && states[1] == streams.ConsumerNoPartition &&
			states[2] == streams.ConsumerNoPartition && h["stream events"] == "ok"
	})
	// The missing partitions return, plus a fourth.
	c.stream.AddPartition(1)
	c.stream.AddPartition(2)
	c.stream.AddPartition(3)
	for p := range uint32(4) {
		c.add(p, 40+int(p)*10, 10)
	}
	c.awaitEvents(80)
	c.gaps(3)
	c.checkLedger()
}

func TestStreamRecreatedTwice(t *testing.T) {
	testutil.VirtualTime(t, testStreamRecreatedTwice)
}

func testStreamRecreatedTwice(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 10)
	c.awaitEvents(10)
	c.stream.Recreate(1)
	c.add(0, 500, 5)
	c.stream.Recreate(1)
	c.add(0, 10, 10)
	eventually(t, "the rows of the last stream", func() bool { n, _, err := c.total(); return err == nil && n >= 20 })
	c.checkLedger()
}

// A lost segment must not be rebuilt from a recreated stream, in which the same offsets hold
// different records.
func TestOldGenerationIsNotReadFromTheNewStream(t *testing.T) {
	testutil.VirtualTime(t, testOldGenerationIsNotReadFromTheNewStream)
}

func testOldGenerationIsNotReadFromTheNewStream(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.add(0, 0, 100)
	c.awaitDurable(1)
	seg := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0]
	c.stream.Recreate(1)
	c.add(0, 5000, 150)
	c.awaitDurable(2)
	c.srv.Close()
	mustRemove(t, c.srv.env.SegmentPath(seg.TableId, seg.Name), c.dir+"/deep")
	c.start()
	eventually(t, "the reason", func() bool {
		h, _ := c.srv.Health()
		return strings.Contains(h["segments"], "cannot re-ingest the 100 records of segment "+seg.Name) &&
			strings.Contains(h["segments"], "DELETE /segments/events/"+seg.Name+"?lost=true")
	})
	c.call("DELETE", "/segments/events/"+seg.Name+"?lost=true", nil)
	eventually(t, "queries succeed without the segment", func() bool { n, _, err := c.total(); return err == nil && n == 150 })
	if p := c.checkLedger()[0]; p.Missing != -1 || p.Gaps != 2 {
		t.Errorf("account %+v", p)
	}
}

// Random stream recreations, seeks and restarts neither duplicate rows nor lose them without a
// recorded gap.
func TestRandomStreamRecreations(t *testing.T) {
	testutil.Slow(t)
	testutil.VirtualTime(t, testRandomStreamRecreations)
}

func testRandomStreamRecreations(t *testing.T) {
	for seed := range uint64(4) {
		rng := rand.New(rand.NewPCG(seed, 7))
		c := newCluster(t, 2, 60, "")
		next := 0
		for range 8 {
			for p := range uint32(2) {
				n := rng.IntN(100)
				c.add(p, next, n)
				next += n
			}
			c.awaitEvents(next) // consume everything before the stream is deleted
			switch step := rng.IntN(6); step {
			case 0:
				c.stream.Recreate(2)
			case 1:
				c.stream.Delete()
				c.stream.Recreate(2)
			case 2:
				eventually(t, "all built", func() bool { return len(c.segments(pb.SegmentStatus_SEGMENT_ENDED)) == 0 })
				c.restart()
			case 3, 4: // seek past some records, in this stream or in a new one
				c.call("POST", "/tables/events/pauseConsumption", nil)
				c.awaitPaused()
				if step == 4 {
					c.stream.Recreate(2)
				}
				c.add(0, 0, rng.IntN(100))
				c.call("POST", "/tables/events/resumeConsumption?consumeFrom=largest", nil)
			}
		}
		c.awaitEvents(next)
		c.checkLedger()
	}
}
