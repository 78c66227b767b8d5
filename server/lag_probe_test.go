package server

import (
	"fmt"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/server/streams"
)

// awaitLag waits until the server reports a lag for partition 0 of a stream, and returns the report.
func (c *cluster) awaitLag(state string, records int64) (report *pb.ConsumerReport) {
	c.t.Helper()
	testutil.Eventually(c.t, func() error {
		reports := c.srv.heartbeat().Consumers
		for _, report = range reports {
			if report.Partition == 0 && report.State == state && report.LagRecords == records && report.LagMillis >= 0 {
				return nil
			}
		}
		return fmt.Errorf("no consumer is %s with a lag of %d records: %v", state, records, reports)
	})
	return report
}

func TestLagOfIdleAndPausedPartitions(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 1, 1000, "")
		c.serveController()
		c.awaitLag(streams.ConsumerConsuming, 0) // the partition has never had a record
		c.add(0, 0, 1000)
		c.awaitDurable(1)
		c.awaitLag(streams.ConsumerConsuming, 0) // the new segment has not fetched a batch
		c.callJSON("POST", "/tables/events/pauseConsumption", "", &struct{}{})
		c.awaitLag(streams.ConsumerPaused, 0)
		time.Sleep(time.Minute)
		c.add(0, 1000, 100)
		time.Sleep(30 * time.Second)
		c.restart()
		r := c.awaitLag(streams.ConsumerPaused, 100)
		if age := time.Duration(r.LagMillis) * time.Millisecond; age < 30*time.Second || age > 45*time.Second {
			t.Errorf("lag of %v, want the age of the first unread record, about 30s", age)
		}
		if r.HighWatermarkText != "1100" {
			t.Errorf("the end of the partition is %q, want 1100", r.HighWatermarkText)
		}
		c.stream.Fail(fmt.Errorf("stream is down"))
		c.awaitUnknownLag()
	})
}

func (c *cluster) awaitUnknownLag() {
	c.t.Helper()
	testutil.Eventually(c.t, func() error {
		if r := c.srv.heartbeat().Consumers[0]; r.LagRecords != -1 {
			return fmt.Errorf("the lag is still known: %v", r)
		}
		return nil
	})
}

func TestLagOfPausedTemporalTable(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newController(t, 1)
		c.tune = func(s *Server) { s.feeds.ElectionInterval = 10 * time.Millisecond }
		c.start()
		c.serveController()
		c.makeRates("fed", "REALTIME", fmt.Sprintf(rateStream, ""))
		c.awaitLag(streams.ConsumerConsuming, 0)
		c.callJSON("POST", "/tables/fed/pauseConsumption", "", &struct{}{})
		c.awaitLag(streams.ConsumerPaused, 0)
		c.restart() // the new process must report lag without having consumed
		c.stream.Add(0, `{"id":1}`, `{"id":2}`)
		c.awaitLag(streams.ConsumerPaused, 2)
	})
}

func TestLagOfFeederThatCannotCommit(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newController(t, 1)
		c.start()
		c.makeRates("fed", "REALTIME", fmt.Sprintf(rateStream, ""))
		c.awaitLag(streams.ConsumerConsuming, 0)
		release := c.link.commits.hold(t)
		const record = `{"id":1,"quotes":[{"field":"f","px":1,"from":"2024-01-01"}]}`
		c.stream.Add(0, record, record)
		c.awaitLag(streams.ConsumerRetrying, 2)
		release()
		c.awaitLag(streams.ConsumerConsuming, 0)
	})
}
