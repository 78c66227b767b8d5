package server

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// awaitStopped waits until the cluster state shows partition 0 as stopped, and returns the reason.
func (c *cluster) awaitStopped() string {
	c.t.Helper()
	var stop *pb.PartitionStop
	eventually(c.t, "the partition is known to be stopped", func() bool {
		if t := c.srv.View().State().TableByName("events"); t != nil {
			stop = t.Partitions[0].GetStop()
		}
		return stop != nil
	})
	return stop.Reason
}

// awaitResumed waits until the table has n rows and no partition is stopped.
func (c *cluster) awaitResumed(n int64) {
	c.t.Helper()
	eventually(c.t, "the partition resumes", func() bool {
		got, _, err := c.total()
		return err == nil && got == n && c.srv.View().State().TableByName("events").Partitions[0].Stop == nil
	})
	if h, _ := c.srv.Health(); h["table events partition 0"] != "" {
		c.t.Errorf("health still says %v", h)
	}
}

// When unread records expire, the partition stops with an error message that suggests ways to
// resume. Each suggestion must work.
func TestGapRemedies(t *testing.T) {
	testutil.Slow(t)
	testutil.VirtualTime(t, testGapRemedies)
}

func testGapRemedies(t *testing.T) {
	f := func(rows int64, missing int64, act func(c *cluster)) {
		t.Helper()
		c := newCluster(t, 1, 1000, "")
		c.add(0, 0, 100)
		c.awaitEvents(100)
		c.loseRecords()
		why := c.awaitStopped()
		for _, call := range []string{"POST /tables/events/resumeConsumption?consumeFrom=smallest", `"alluvium.on.gap": "resume"`, "50 missing"} {
			if !strings.Contains(why, call) {
				t.Errorf("the reason %q does not say %q", why, call)
			}
		}
		act(c)
		c.awaitResumed(rows)
		if g := c.gaps(1)[0]; g.Missing != missing {
			t.Errorf("gap %v, want %d missing", g, missing)
		}
		c.checkLedger()
	}
	resume := func(from string) func(*cluster) {
		return func(c *cluster) { c.call("POST", "/tables/events/resumeConsumption"+from, nil) }
	}
	f(150, 50, resume(""))
	f(150, 50, resume("?consumeFrom=smallest"))
	f(100, 100, resume("?consumeFrom=largest"))
	f(110, 90, resume("?consumeFrom=offset:190&partitions=0"))
	f(150, 50, func(c *cluster) { c.call("PUT", "/tables/events", eventTable(1, 1000, `,"alluvium.on.gap":"resume"`)) })
}

// A request to resume at an expired offset is reported as an error, and a later valid request still
// works.
func TestImpossibleResume(t *testing.T) { testutil.VirtualTime(t, testImpossibleResume) }

func testImpossibleResume(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 100)
	c.awaitEvents(100)
	c.loseRecords()
	c.awaitStopped()
	c.call("POST", "/tables/events/resumeConsumption?consumeFrom=offset:20", nil)
	eventually(t, "the refusal", func() bool { return strings.Contains(c.awaitStopped(), "the stream begins at 150") })
	c.call("POST", "/tables/events/resumeConsumption?consumeFrom=smallest", nil)
	c.awaitResumed(150)
}

// A truncated stream stops the partition until an operator chooses where to resume.
func TestStreamTruncated(t *testing.T) { testutil.VirtualTime(t, testStreamTruncated) }

func testStreamTruncated(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 100)
	c.awaitEvents(100)
	c.srv.Close()
	c.stream.Truncate(0, 60)
	c.start()
	if why := c.awaitStopped(); !strings.Contains(why, "beyond the end of the stream (60)") || !strings.Contains(why, "consumeFrom=largest") {
		t.Errorf("reason %q", why)
	}
	c.call("POST", "/tables/events/resumeConsumption?consumeFrom=largest", nil)
	c.awaitResumed(100)
	c.add(0, 100, 10)
	c.awaitResumed(110)
}

// A partition that stopped because its offset was beyond the end of the stream resumes by itself
// once the stream reaches that offset again.
func TestStopEndsByItself(t *testing.T) { testutil.VirtualTime(t, testStopEndsByItself) }

func testStopEndsByItself(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 100)
	c.awaitEvents(100)
	c.srv.Close()
	c.stream.Truncate(0, 60)
	c.start()
	c.awaitStopped()
	c.srv.Close()
	c.add(0, 60, 60)
	c.start()
	c.awaitResumed(120)
}

// A server is away while the records that only it has read expire. With on_gap = resume, the server that
// takes over must not skip them until the other one has returned or an operator has given up on it.
func TestResumeWaitsForAReturningServer(t *testing.T) {
	const resume = `,"alluvium.on.gap":"resume"`
	// Each setup returns a stopped server that has read 50 records, and one that has read fewer.
	setups := map[string]func(t *testing.T) (away, other *cluster){
		"lagging replica": func(t *testing.T) (away, other *cluster) {
			r := newReplicas(t, 2, 1, 1000, resume)
			away, other = r[0], r[1]
			away.add(0, 0, 20)
			other.awaitEvents(20)
			other.srv.Close()
			away.add(0, 20, 30)
			away.awaitEvents(50)
			away.srv.Close()
			away.disconnect()
			away.stream.Trim(0, 50)
			other.start()
			return away, other
		},
		"reassigned segment": func(t *testing.T) (away, other *cluster) {
			away = newCluster(t, 1, 1000, resume)
			away.add(0, 0, 50)
			away.awaitEvents(50)
			other = away.second()
			away.srv.Close()
			away.disconnect()
			away.stream.Trim(0, 50)
			other.move(other.id, all)
			// Age the journal, because a server removes old journals of segments that are not assigned to it.
			seg := other.segments(pb.SegmentStatus_SEGMENT_CONSUMING)[0]
			old := time.Now().Add(-24 * time.Hour)
			if err := os.Chtimes(away.srv.env.JournalDir(seg.TableId, seg.Name), old, old); err != nil {
				t.Fatal(err)
			}
			return away, other
		},
	}
	for name, setup := range setups {
		run := func(outcome string, finish func(t *testing.T, away, other *cluster)) {
			t.Run(name+"/"+outcome, func(t *testing.T) {
				testutil.VirtualTime(t, func(t *testing.T) {
					away, other := setup(t)
					other.add(0, 50, 10)
					if why := other.awaitStopped(); !strings.Contains(why, away.id+" may still have their rows") {
						t.Fatalf("the partition stopped because %s", why)
					}
					finish(t, away, other)
				})
			})
		}
		run("server returns", func(_ *testing.T, away, other *cluster) {
			away.start()
			time.Sleep(time.Minute) // wait for the next attempt to copy the journal
			other.awaitEvents(60)
			other.awaitResumed(60)
		})
		run("operator resumes", func(t *testing.T, _, other *cluster) {
			before, _, err := other.total()
			if err != nil {
				t.Fatal(err)
			}
			other.call("POST", "/tables/events/resumeConsumption", nil)
			other.awaitResumed(before + 10)
		})
	}
}

// If no replica has the expired records, the replicas skip the gap instead of waiting for each other.
func TestReplicasResumeAfterACommonGap(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		r := newReplicas(t, 2, 1, 1000, `,"alluvium.on.gap":"resume"`)
		r[0].add(0, 0, 100)
		r[0].awaitEvents(100)
		r[1].awaitEvents(100)
		r[1].srv.Close()
		r[1].disconnect()
		r[0].loseRecords()
		r[1].start()
		for _, c := range r {
			c.awaitResumed(150)
		}
	})
}
