package server

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/kinesis/kinesisfake"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// kinesisEvents is a cluster whose table "events" reads a fake Kinesis stream directly.
type kinesisEvents struct {
	*cluster
	fake   *kinesisfake.Server
	client *kinesis.Client
	age    time.Duration // of new records
}

func newKinesisEvents(t *testing.T, age time.Duration) kinesisEvents {
	testutil.Slow(t)
	t.Parallel() // on the real clock, because the fake Kinesis uses sockets
	c, fake, client := newKinesisCluster(t, aws.String("events"))
	fake.SetClock(func() time.Time { return time.Now().Add(-age) })
	return kinesisEvents{c, fake, client, age}
}

func (c kinesisEvents) createTable(replicas, rows int) {
	c.t.Helper()
	config := strings.NewReplacer("kafka.broker.list", "kinesis.region", "kafka", "kinesis").Replace(string(eventTable(replicas, rows, "")))
	if _, err := c.ctl.EnsureTable(c.t.Context(), []byte(eventSchema), []byte(config)); err != nil {
		c.t.Fatal(err)
	}
}

// put adds event n to the stream, and returns a function that expires it and all earlier events.
func (c kinesisEvents) put(n int) (expire func()) {
	c.t.Helper()
	name := aws.String("events")
	record := &kinesis.PutRecordInput{StreamName: name, Data: fmt.Appendf(nil, `{"user":"u","n":%d}`, n), PartitionKey: name}
	if _, err := c.client.PutRecord(c.t.Context(), record); err != nil {
		c.t.Fatal(err)
	}
	time.Sleep(2 * time.Millisecond) // arrival times have the resolution of a millisecond
	after := time.Now().Add(-c.age)
	time.Sleep(2 * time.Millisecond)
	return func() { c.fake.Trim(*name, after) }
}

// replay moves the table's offset back to the position to, waits for the load that re-ingests the records to commit
// or abort, and returns that load.
func (c kinesisEvents) replay(to string) *pb.Load {
	c.t.Helper()
	var plan struct{ Load uint64 }
	eventually(c.t, "the controller knows that the table has consumed records", func() bool {
		c.callJSON("POST", "/v1/tables/events/offsets", `{"to":"`+to+`"}`, &plan)
		return plan.Load != 0
	})
	eventually(c.t, "the replay ends", func() bool { return c.ctl.State().Load(plan.Load).GetStatus() != pb.LoadStatus_LOAD_OPEN })
	return c.ctl.State().Load(plan.Load)
}

// The first segment of a shard starts at the trim horizon, from where Kinesis skips expired records without a sign.
// A replay must not replace the segment with the remaining records.
func TestReplayFromTrimHorizonKeepsExpiredRows(t *testing.T) {
	c := newKinesisEvents(t, 0)
	c.createTable(1, 1000)
	expire := c.put(0)
	c.put(1)
	c.awaitEvents(2)
	if l := c.replay("smallest"); l.Status != pb.LoadStatus_LOAD_COMMITTED {
		t.Fatalf("the first replay is %v", l)
	}
	c.awaitEvents(2)
	expire()
	if l := c.replay("smallest"); l.Status != pb.LoadStatus_LOAD_ABORTED {
		t.Fatalf("the second replay is %v", l)
	}
	c.awaitEvents(2)
}

// A reader does not notice a loss if its position is younger than the retention, as after the retention has grown.
func TestReplayWithFewerRecordsAborts(t *testing.T) {
	c := newKinesisEvents(t, 0)
	c.createTable(1, 2)
	c.put(0)
	c.put(1)
	c.awaitDurable(1)
	expire := c.put(2)
	c.put(3)
	c.awaitDurable(2)
	expire()
	c.restart() // the shard's buffer still has the records
	c.awaitEvents(4)
	if l := c.replay(time.Now().Add(-time.Hour).Format(time.RFC3339)); !strings.Contains(l.Reason, "1 records of segment") {
		t.Fatalf("the replay is %v", l)
	}
	c.awaitEvents(4)
}

// Kinesis reports expired records only when it has a later record. Otherwise the shard looks idle.
func TestReplayOfExpiredSegmentsAborts(t *testing.T) {
	for name, rows := range map[string]int{"idle shard": 2, "later record": 3} {
		t.Run(name, func(t *testing.T) {
			c := newKinesisEvents(t, 48*time.Hour)
			c.createTable(1, 1)
			var expire []func()
			for n := range rows {
				expire = append(expire, c.put(n))
				c.awaitDurable(n + 1)
			}
			expire[1]()
			if l := c.replay("smallest"); l.Status != pb.LoadStatus_LOAD_ABORTED || !strings.Contains(l.Reason, "expired") {
				t.Fatalf("the replay is %v", l)
			}
			c.awaitEvents(rows)
		})
	}
}

// The end of a shard whose records have all expired is a time, which sorts before the position after any record.
func TestSeekToEndOfExpiredShard(t *testing.T) {
	c := newKinesisEvents(t, 0)
	c.createTable(1, 2)
	c.put(0)
	expire := c.put(1)
	c.awaitDurable(1)
	expire()
	c.restart() // the shard's buffer still has the records
	c.awaitEvents(2)
	var plan rest.MovePlan
	c.callJSON("POST", "/v1/tables/events/offsets", `{"to":"largest"}`, &plan)
	if len(plan.Moves) != 1 || plan.Moves[0].Action != "none" {
		t.Fatalf("the plan is %+v", plan)
	}
	c.put(2)
	c.awaitEvents(3)
}

// A consuming segment that is read again must start at the same record, although the trim horizon has moved on.
func TestUndropReportsExpiredFirstRecords(t *testing.T) {
	c := newKinesisEvents(t, 0)
	expire := c.put(0)
	c.put(1)
	c.createTable(1, 1000)
	c.awaitEvents(2)
	c.call("POST", "/cluster/configs", []byte(`{"alluvium.restore.window":"24h"}`))
	c.srv.Close()
	c.dropAndUndrop("events", expire)
	c.loseDisk()
	if reason := c.awaitStopped(); !strings.Contains(reason, "expired") {
		t.Errorf("the partition has stopped because %s", reason)
	}
	c.call("POST", "/tables/events/resumeConsumption", nil)
	c.awaitResumed(1)
	c.gaps(1)
}

// The oldest record of a full stream can expire as soon as a new table has fetched it.
func TestFirstRecordExpiresAfterItsFetch(t *testing.T) {
	c := newKinesisEvents(t, 0)
	expire := c.put(0)
	c.put(1)
	loseResponse := func() (before, after bool) { expire(); return false, c.link.cut.Swap(nil) != nil }
	c.link.cut.Store(&loseResponse)
	c.createTable(1, 1000)
	c.awaitEvents(2)
	if c.link.cut.Load() != nil {
		t.Error("the rows are visible before the controller knows the first record")
	}
	c.put(2)
	c.awaitEvents(3)
}

// The slow replica has learned of the segment before the other replica has chosen its first record.
func TestReplicasStartAtTheSameRecord(t *testing.T) {
	c := newKinesisEvents(t, 0)
	b := *c.cluster
	b.id, b.data, b.link = "Server_test_2", c.data+"2", &link{Controller: c.ctl}
	fetch := make(chan struct{})
	b.open = func() ingest.Source { return delayedSource{c.open(), fetch} }
	b.start()
	eventually(t, "both servers are known", func() bool { return c.ctl.State().Instance(c.id) != nil && c.ctl.State().Instance(b.id) != nil })
	c.createTable(2, 1000)
	eventually(t, "the slow replica has a consumer", func() bool { return len(b.srv.consumers.All()) > 0 })
	expire := c.put(0)
	c.put(1)
	c.awaitEvents(2)
	c.flushJournals()
	expire()
	close(fetch)
	b.awaitEvents(2)
}

// delayedSource opens no reader until ready is closed.
type delayedSource struct {
	ingest.Source
	ready <-chan struct{}
}

func (s delayedSource) Open(ctx context.Context, partition uint32, at ingest.Position) (ingest.Reader, error) {
	select {
	case <-s.ready:
	case <-ctx.Done():
	}
	return s.Source.Open(ctx, partition, at)
}
