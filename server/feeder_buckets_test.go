package server

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/server/streams"
)

// sharedFeed is a cluster of three servers and a broker. All three servers ingest one stream into
// the table "fed", which has several buckets.
type sharedFeed struct {
	*replicatedWrites
	first *cluster
	sent  map[uint32]int // number of records produced, by stream partition
	total int
}

const (
	feedPartitions = 6
	keysPerGroup   = 4
	versionedFeed  = "WITH SYSTEM VERSIONING WITH (replication = 2"
)

// newSharedFeed starts the cluster and creates the table. options is the part of the CREATE TABLE
// statement after the columns. It must end in an unclosed WITH list, to which the stream options
// are appended.
func newSharedFeed(t *testing.T, partitions int, options string) *sharedFeed {
	f := startFeedCluster(t, partitions)
	f.exec("CREATE TABLE fed (id int PRIMARY KEY, n int NOT NULL, body text) " + options +
		", buckets = 6, stream = kafka, stream.brokers = 'none:1', stream.topic = 'fed', stream.start = smallest)")
	f.awaitLeases(partitions, f.servers...)
	return f
}

// startFeedCluster starts the cluster without a table.
func startFeedCluster(t *testing.T, partitions int, tunings ...func(*Server)) *sharedFeed {
	w := &replicatedWrites{t: t, servers: startServers(t, 3, partitions, func(*cluster) {}, tunings...)}
	for _, c := range w.servers {
		w.running.Store(c.id, c.srv)
	}
	f := &sharedFeed{replicatedWrites: w, first: w.servers[0], sent: map[uint32]int{}}
	f.first.serveController()
	w.conn = connectTo(t, f.first.ctl, w)
	return f
}

func (f *sharedFeed) exec(sql string) {
	f.t.Helper()
	if _, err := f.conn.Exec(f.t.Context(), sql); err != nil {
		f.t.Fatal(err)
	}
}

// awaitLeases waits until the stream's partitions are evenly distributed over the given servers.
func (f *sharedFeed) awaitLeases(partitions int, servers ...*cluster) {
	f.t.Helper()
	testutil.Eventually(f.t, func() error { return checkLeases(partitions, servers) })
}

func checkLeases(partitions int, servers []*cluster) error {
	var shares []int
	read, total := map[uint32]bool{}, 0
	for _, c := range servers {
		reports := slices.DeleteFunc(c.srv.consumers.FeedReports(), func(r *pb.ConsumerReport) bool {
			return !streams.Fetching(r.State) || r.State == streams.ConsumerEnded
		})
		for _, r := range reports {
			read[r.Partition] = true
		}
		shares, total = append(shares, len(reports)), total+len(reports)
	}
	if total != partitions || len(read) != partitions || slices.Max(shares)-slices.Min(shares) > 1 {
		return fmt.Errorf("the servers read %v of the partitions %v", shares, read)
	}
	return nil
}

// update produces a stream record that updates one of the keys of a group. Every second record is
// too large to be stored inline in a commit.
func (f *sharedFeed) update(partition uint32, group int) {
	n := f.sent[partition]
	f.sent[partition]++
	f.total++
	body := strings.Repeat("x", n%2*clusterstate.MaxInlineBlockBytes)
	f.first.stream.Add(partition, fmt.Sprintf(`{"id":%d,"n":%d,"body":%q}`, group*keysPerGroup+n%keysPerGroup, f.total, body))
}

// lag returns the largest number of uncommitted records in a partition.
func (f *sharedFeed) lag() (most int) {
	st, lags := f.first.ctl.State(), maps.Clone(f.sent)
	for _, at := range st.Partition(st.TableByName("fed").Id, clusterstate.WritePartition).GetStreamPositions() {
		offset, _ := strconv.Atoi(at.OffsetText)
		lags[at.Partition] -= offset
	}
	return slices.Max(slices.Collect(maps.Values(lags)))
}

// produce appends a record to each partition in every commit interval, and fails if one of them stays
// uncommitted for longer than maxPause. The limit is exact, because time is virtual.
func (f *sharedFeed) produce(d, maxPause time.Duration) {
	f.t.Helper()
	for range d / schema.DefaultCommitTime {
		for p := range feedPartitions {
			f.update(uint32(p), p)
		}
		time.Sleep(schema.DefaultCommitTime)
		if pause := time.Duration(f.lag()) * schema.DefaultCommitTime; pause > maxPause {
			f.t.Fatalf("a partition has paused for %v", pause)
		}
	}
}

// checkRows checks that every record was committed once, and that the last update of each key won.
// The last records must have updated each key once.
func (f *sharedFeed) checkRows(keys int) {
	f.t.Helper()
	eventually(f.t, "all records are committed", func() bool { return f.lag() == 0 })
	st, rows := f.first.ctl.State(), 0
	tab := st.TableByName("fed")
	for b := range clusterstate.Buckets(tab) {
		rows += int(st.NextSeq(tab.Id, b) - b.FirstSeq())
	}
	if rows != f.total {
		f.t.Fatalf("%d records became %d rows", f.total, rows)
	}
	awaitResult(f.t, f.conn, "SELECT count(*), min(n), max(n) FROM fed", fmt.Sprintln(keys, f.total-keys+1, f.total))
}

func TestFeedersHandOverPartitions(t *testing.T) {
	testutil.SlowUnlessRace(t)
	for name, options := range map[string]string{"temporal": versionedFeed, "upsert": "WITH (replication = 2, mode = upsert, stream.writable = true"} {
		t.Run(name, func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) { testFeedersHandOverPartitions(newSharedFeed(t, feedPartitions, options)) })
		})
	}
}

func testFeedersHandOverPartitions(f *sharedFeed) {
	const handover, failover = time.Second, 4 * time.Second
	a, b, c := f.servers[0], f.servers[1], f.servers[2]
	step := func(d, maxPause time.Duration, feeders ...*cluster) {
		f.t.Helper()
		f.produce(d, maxPause)
		f.awaitLeases(feedPartitions, feeders...)
		f.checkRows(feedPartitions * keysPerGroup)
	}
	step(time.Second, handover, a, b, c)

	var draining sync.WaitGroup
	draining.Go(func() { c.srv.Drain(f.t.Context()); f.stop(c) })
	defer draining.Wait()
	step(2*time.Second, handover, a, b)
	draining.Wait()
	c.tune = func(s *Server) { s.feeds.MaxUnappendedRows = 0 }
	f.start(c)
	step(3*time.Second, handover, a, b, c)

	b.disconnect()
	b.kill()
	f.running.Delete(b.id)
	step(5*time.Second, failover, a, c)
	f.start(b)
	step(3*time.Second, handover, a, b, c)

	// Move the table's buckets without a graceful handover, so the servers may have to read some
	// stream records again.
	a.place([]string{a.id, b.id}, 0, func(*pb.Segment) bool { return true })
	f.produce(3*time.Second, failover)
	f.checkRows(feedPartitions * keysPerGroup)
}

func TestOneFeederTakesOverAfterAChangeToOneBucket(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := newSharedFeed(t, feedPartitions, versionedFeed)
		f.first.startMinion()
		f.exec("ALTER TABLE fed SET (buckets = 1)")
		f.produce(5*time.Second, 4*time.Second)
		awaitResult(t, f.conn, "SELECT count(*), max(n) FROM fed", fmt.Sprintln(feedPartitions*keysPerGroup, f.total))
	})
}

func TestFeedersShareCommits(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := newSharedFeed(t, feedPartitions, versionedFeed)
		// Start partway through a commit interval, away from its boundaries.
		time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(1100 * time.Millisecond)))
		f.produce(time.Second, time.Second)
		before := f.first.srv.View().State().Head()
		f.produce(2*time.Second, 0)
		if commits := f.first.srv.View().State().Head() - before; commits != 8 {
			t.Errorf("%d commits in 8 intervals", commits)
		}
		f.checkRows(feedPartitions * keysPerGroup)
	})
}

// A server that still responds to its peers, but cannot read the stream or commit, loses its stream
// partitions to the other servers until it recovers.
func TestImpairedFeederYields(t *testing.T) {
	testutil.SlowUnlessRace(t)
	testutil.VirtualTime(t, func(t *testing.T) {
		f := newSharedFeed(t, feedPartitions, versionedFeed)
		c := f.servers[2]
		source := &unreachableStream{Stream: c.stream}
		f.stop(c)
		c.open = func() ingest.Source { return source }
		c.tune = func(s *Server) { s.feeds.FailoverAfter, s.feeds.RecheckInterval = 3*time.Second, time.Second }
		f.start(c)
		for _, fault := range []*atomic.Bool{&source.away, &source.failFetches, &c.link.rejectProposals} {
			f.awaitLeases(feedPartitions, f.servers...)
			fault.Store(true)
			f.produce(2*time.Second, time.Minute)
			f.checkRows(feedPartitions * keysPerGroup)
			fault.Store(false)
		}
		lose := func() bool { return true }
		f.awaitLeases(feedPartitions, f.servers...)
		c.link.loses.Store(&lose)
		f.produce(2*time.Second, time.Minute)
		f.checkRows(feedPartitions * keysPerGroup)
	})
}

// A child stream partition is not read until its parent is finished, even if different servers read
// them. Pausing stops all feeders.
func TestFeedersFollowResharding(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := newSharedFeed(t, 1, versionedFeed)
		for group := range 3 {
			f.first.stream.AddPartition(uint32(1+group), 0)
		}
		// The child partitions' records are produced first but must be applied last, so give them
		// the higher values of n.
		f.total = 3 * keysPerGroup
		for i := range 3 * keysPerGroup {
			f.update(uint32(1+i/keysPerGroup), i/keysPerGroup)
		}
		time.Sleep(3 * time.Second)
		f.total = 0
		for i := range 3 * keysPerGroup {
			f.update(0, i/keysPerGroup)
		}
		f.total *= 2
		f.first.stream.ClosePartition(0)
		f.checkRows(3 * keysPerGroup)
		f.awaitLeases(3, f.servers...)

		var status pauseStatus
		f.first.callJSON("POST", "/tables/fed/pauseConsumption", "", &status)
		awaitResult(t, f.conn, "SELECT state, count(*) FROM system.consumers WHERE partition BETWEEN 1 AND 3 GROUP BY 1", "PAUSED 3\n")
		f.first.stream.Add(1, `{"id":100,"n":0}`)
		f.sent[1]++
		f.first.callJSON("POST", "/tables/fed/resumeConsumption?consumeFrom=largest", "", &status)
		f.awaitLeases(3, f.servers...)
		f.checkRows(3 * keysPerGroup)
	})
}

// When a change event omits an unchanged value, the ingesting server must read it from the stored
// row, even if only another server holds that row's bucket.
func TestOmittedValuesInRemoteBuckets(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		const keys, omitted = 12, "__debezium_unavailable_value"
		f := newSharedFeed(t, 1, "WITH SYSTEM VERSIONING WITH (replication = 1, stream.decoder = debezium")
		emit := func(op string, id, n int, body string) {
			f.sent[0]++
			f.first.stream.Add(0, fmt.Sprintf(`{"op":%q,"before":{"id":%d},"after":{"id":%[2]d,"n":%d,"body":%q},"source":{"ts_ms":1}}`, op, id, n, body))
		}
		for id := range keys {
			emit("c", id, 0, fmt.Sprint("body", id))
		}
		for id := range keys {
			emit("u", id, 1, omitted)
		}
		for id := range keys {
			// Change each primary key with a delete and an insert, more than a commit interval apart.
			emit("d", id, 0, "")
			time.Sleep(300 * time.Millisecond)
			emit("c", id+100, 2, omitted)
		}
		awaitResult(t, f.conn, "SELECT count(*), count(*) FILTER (WHERE n = 2 AND body = 'body' || id - 100) FROM fed", fmt.Sprintln(keys, keys))
		f.first.stream.Add(0, `{"op":"t","source":{"ts_ms":1}}`)
		awaitResult(t, f.conn, "SELECT count(*) FROM fed", "0\n")
	})
}

// While the only replica of a bucket is unavailable, stream ingestion loses no records.
// Each server still reports the records that it rejects.
func TestFeedersSurviveUnreplicatedBucket(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := newSharedFeed(t, feedPartitions, "WITH SYSTEM VERSIONING WITH (replication = 1")
		f.stop(f.servers[2])
		for p := range uint32(feedPartitions) {
			f.first.stream.Add(p, `{"id":"not a number"}`)
			f.sent[p]++
		}
		f.produce(4*time.Second, time.Minute)
		f.start(f.servers[2])
		f.checkRows(feedPartitions * keysPerGroup)
		awaitResult(t, f.conn, "SELECT count(*), count(DISTINCT partition) FROM system.ingestion_errors", "6 6\n")
	})
}

// The ingestion rate limit applies to the whole table, not to each server. Each server records the
// gaps (expired stream records) in the partitions that it reads.
func TestFeedersShareRateLimitAndRecordGaps(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		const records = 40 // per partition; the limit allows each partition two per second
		f := newSharedFeed(t, feedPartitions, versionedFeed+`, stream.on_gap = resume, "stream.topic.consumption.rate.limit" = '12'`)
		f.first.stream.RandomizeBatches(1)
		for i := range records * feedPartitions {
			f.update(uint32(i%feedPartitions), i%feedPartitions)
		}
		time.Sleep(5 * time.Second)
		if read := records - f.lag(); read > 16 {
			t.Fatalf("every partition has committed at least %d records in 5 seconds", read)
		}
		for p := range uint32(feedPartitions) {
			f.first.stream.Trim(p, records-keysPerGroup)
		}
		const keys = feedPartitions * keysPerGroup
		awaitResult(t, f.conn, "SELECT count(*), min(n) FROM fed", fmt.Sprintln(keys, f.total-keys+1))
		awaitResult(t, f.conn,
			"SELECT count(*), (sum(rows_lost) + (SELECT sum(rows) FROM system.commits))::bigint FROM system.ingestion_gaps",
			fmt.Sprintln(feedPartitions, f.total))
	})
}

// Stream ingestion must pause on all servers (backpressure) while a bucket's only replica cannot read
// the committed blocks.
func TestFeedersWaitForStalledConsumer(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := newSharedFeed(t, feedPartitions, "WITH SYSTEM VERSIONING WITH (replication = 1")
		c := f.servers[2]
		f.stop(c)
		c.deep, c.tune = &flakyStore{Store: c.deep}, func(s *Server) { s.feeds.MaxUnappendedRows = 0 }
		f.start(c)
		f.awaitLeases(feedPartitions, f.servers...)
		c.deep.failReads.Store(true)
		f.produce(4*time.Second, time.Minute)
		before := f.first.ctl.State().CommitLog().Head()
		f.produce(2*time.Second, time.Minute)
		if commits := f.first.ctl.State().CommitLog().Head() - before; commits > 0 {
			t.Errorf("%d commits while the consumer was stalled", commits)
		}
		c.deep.failReads.Store(false)
		f.checkRows(feedPartitions * keysPerGroup)
	})
}
