package server

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/server/servertest"
	"github.com/alluviumdb/alluvium/server/streams"
)

const (
	rateSchema = `{"schemaName":%q,"dimensionFieldSpecs":[{"name":"id","dataType":"INT"},{"name":"field","dataType":"STRING","path":"$.quotes[*].field"},
 {"name":"source","dataType":"STRING","path":"$.meta.source"},{"name":"vf","dataType":"DATE","path":"$.quotes[*].from"},{"name":"vt","dataType":"DATE","path":"$.quotes[*].to"}],
 "metricFieldSpecs":[{"name":"px","dataType":"INT","path":"$.quotes[*].px"}]}`
	rateTable = `{"tableName":%q,"tableType":%q,"segmentsConfig":{"replication":"1"},"tenants":{},"metadata":{},
 "temporalConfig":{"mode":"PERIOD","keyColumns":["id","field"],"validFrom":"vf","validTo":"vt"},
 "tableIndexConfig":{%s}}`
	rateStream = `"streamConfigs":{"streamType":"kafka","stream.kafka.topic.name":"rates","stream.kafka.broker.list":"none:1","realtime.segment.flush.threshold.rows":"150","alluvium.op":"$.quotes[*].op"%s}`
)

func (c *cluster) makeRates(name, typ, stream string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	if _, err := c.ctl.EnsureTable(ctx, fmt.Appendf(nil, rateSchema, name), fmt.Appendf(nil, rateTable, name, typ, stream)); err != nil {
		c.t.Fatal(err)
	}
}

// rowsText returns the rows of a query as text, one per line.
func rowsText(conn *pgx.Conn, sql string) (string, error) {
	rows, err := conn.Query(context.Background(), sql)
	if err != nil {
		return "", err
	}
	defer rows.Close()
	var b strings.Builder
	for rows.Next() {
		v, err := rows.Values()
		if err != nil {
			return "", err
		}
		fmt.Fprintln(&b, v...)
	}
	return b.String(), rows.Err()
}

// awaitRows repeats a query until accept is true for its rows, and returns these rows.
func awaitRows(t testing.TB, conn *pgx.Conn, sql, what string, accept func(rows string) bool) (rows string) {
	t.Helper()
	testutil.Eventually(t, func() (err error) {
		if rows, err = rowsText(conn, sql); err != nil || !accept(rows) {
			return errors.Join(fmt.Errorf("%s returns:\n%swant:\n%s", sql, rows, what), err)
		}
		return nil
	})
	return rows
}

// awaitResult repeats a query until it returns exactly the given rows.
func awaitResult(t testing.TB, conn *pgx.Conn, sql, want string) {
	t.Helper()
	awaitRows(t, conn, sql, want, func(rows string) bool { return rows == want })
}

// TestStreamOfTemporalTable writes the same events to one table through a stream and to another
// with SQL. The tables must match despite crashes and lost responses.
func TestStreamOfTemporalTable(t *testing.T) {
	testutil.Slow(t)
	testutil.VirtualTime(t, testStreamOfTemporalTable)
}

func testStreamOfTemporalTable(t *testing.T) {
	const partitions, records = 3, 120
	c := newController(t, partitions)
	c.start()
	w := &writeSteps{Controller: c.ctl, c: c}
	conn := connectBroker(t, w)
	c.makeRates("fed", "REALTIME", fmt.Sprintf(rateStream, `,"alluvium.commit.rows":"20","alluvium.commit.time":"20ms"`))
	c.makeRates("put", "OFFLINE", "")
	r := rand.New(rand.NewPCG(7, 11))
	c.stream.RandomizeBatches(9)
	lose := func() bool { return rand.IntN(4) == 0 } // called concurrently, so it must not use r
	day := func(n int) string { return time.Date(2024, 1, 1+n, 0, 0, 0, 0, time.UTC).Format(time.DateOnly) }
	var sql []string
	refused := 0
	for n := range records {
		id := r.IntN(5)
		if r.IntN(20) == 0 { // an invalid row rejects only its own record
			c.stream.Add(uint32(id%partitions),
				fmt.Sprintf(`{"id":%d,"quotes":[{"field":"a","px":1,"from":"2024-01-01"},{"field":"a","px":1,"from":"2024-01-05","to":"2024-01-05"}]}`, id))
			refused++
			continue
		}
		var quotes []string
		for range r.IntN(4) {
			field, from := string(rune('a'+r.IntN(2))), r.IntN(12)
			to, end, op := `"`+day(from+1+r.IntN(5))+`"`, "", ""
			if r.IntN(6) == 0 {
				to = "null"
			}
			if end = strings.ReplaceAll(to, `"`, "'"); r.IntN(5) == 0 {
				op = `,"op":"delete"`
				until := " TO " + end
				if to == "null" {
					until = " TO 'infinity'"
				}
				sql = append(sql,
					fmt.Sprintf("DELETE FROM put FOR PORTION OF VALID_TIME FROM '%s'%s WHERE id = %d AND field = '%s'",
						day(from), until, id, field))
			} else {
				sql = append(sql,
					fmt.Sprintf("PUT INTO put (id, field, source, vf, vt, px) VALUES (%d, '%s', 's%d', '%s', %s, %d)",
						id, field, n, day(from), end, n))
			}
			quotes = append(quotes, fmt.Sprintf(`{"field":%q,"px":%d,"from":%q,"to":%s%s}`, field, n, day(from), to, op))
		}
		c.stream.Add(uint32(id%partitions), fmt.Sprintf(`{"id":%d,"quotes":[%s],"meta":{"source":"s%d"}}`, id, strings.Join(quotes, ","), n))
		switch n {
		case 40:
			c.link.loses.Store(&lose)
		case 60:
			c.kill()
			c.start()
		case 100:
			c.link.loses.Store(nil)
			c.restart()
		}
	}
	for _, s := range sql {
		if _, err := conn.Exec(context.Background(), s); err != nil {
			t.Fatalf("%s: %v", s, err)
		}
	}
	for _, q := range []string{
		"SELECT id, field, source, vf, vt, px FROM %s ORDER BY 1, 2, 4",
		"SELECT id, field, px FROM %s FOR VALID_TIME AS OF '2024-01-07' ORDER BY 1, 2",
		"SELECT count(*), sum(px) FROM %s",
	} {
		want, err := rowsText(conn, fmt.Sprintf(q, "put"))
		if want == "" || err != nil {
			t.Fatalf("no rows for %s: %v", q, err)
		}
		awaitResult(t, conn, fmt.Sprintf(q, "fed"), want)
	}
	told := fmt.Sprintf("%[1]d %[1]d the end of valid time", refused)
	awaitRows(t, conn, "SELECT count(*), count(DISTINCT partition || ':' || offset_text), min(reason) FROM system.ingestion_errors WHERE table_name = 'fed'",
		told, func(rows string) bool { return strings.HasPrefix(rows, told) })
	if got, err := rowsText(conn, "SELECT DISTINCT author FROM system.commits WHERE 'fed' = ANY (tables)"); got != "kafka:rates\n" || err != nil {
		t.Errorf("authors of the stream's commits: %s, %v", got, err)
	}
}

// TestMarkersEndCommits checks that marker records set commit boundaries and messages.
func TestMarkersEndCommits(t *testing.T) { testutil.VirtualTime(t, testMarkersEndCommits) }

func testMarkersEndCommits(t *testing.T) {
	c := newController(t, 2)
	c.tune = func(s *Server) { s.feeds.MaxBufferedBytes = 4 << 10 } // force uncommitted rows to spill
	c.start()
	conn := connectBroker(t, &writeSteps{Controller: c.ctl, c: c})
	c.makeRates("fed", "REALTIME", fmt.Sprintf(rateStream, `,"alluvium.commit.marker":"batch end"`))
	add := func(part uint32, n int) {
		for i := range n {
			c.stream.Add(part,
				fmt.Sprintf(`{"id":%d,"quotes":[{"field":"f","px":%d,"from":"2024-01-01"},{"field":"g","px":%d,"from":"2024-01-01"}]}`,
					part, i, i))
		}
	}
	add(0, 60)
	add(1, 3)
	c.stream.Add(0, `{"batch end":"first"}`)
	add(0, 70)
	c.stream.Add(0, `{"batch end":true}`)
	add(0, 5) // never committed, because no marker follows
	c.stream.Add(1, `{"batch end":"first"}`)
	want := "kafka:rates first 0:0-61 1:0-4 126\n"
	const commits = "SELECT author, message, token, rows FROM system.commits ORDER BY commit"
	awaitResult(t, conn, commits, want)
	c.kill()
	c.start()
	c.stream.Add(1, `{"batch end":true}`)
	want += "kafka:rates <nil> 0:61-132 1:4-5 140\n"
	awaitResult(t, conn, commits, want)
}

// unlistableStream fails a number of partition listings.
type unlistableStream struct {
	*servertest.Stream
	silent atomic.Int32 // remaining failures
}

func (s *unlistableStream) Partitions(ctx context.Context) ([]ingest.Partition, error) {
	if s.silent.Add(-1) >= 0 {
		return nil, errors.New("too many requests")
	}
	return s.Stream.Partitions(ctx)
}

// After a stream partition splits, the child partitions are read after their parent, whether or not
// the server was running during the split.
func TestChildPartitionsAreReadAfterParents(t *testing.T) {
	testutil.VirtualTime(t, testChildPartitionsAreReadAfterParents)
}

func testChildPartitionsAreReadAfterParents(t *testing.T) {
	c := newController(t, 1)
	s := &unlistableStream{Stream: c.stream}
	c.open = func() ingest.Source { return s }
	c.start()
	c.makeRates("fed", "REALTIME", fmt.Sprintf(rateStream, `,"alluvium.on.gap":"resume"`))
	add := func(part uint32) {
		c.stream.Add(part, `{"id":1,"quotes":[{"field":"f","px":1,"from":"2024-01-01"}]}`)
	}
	has := func(rows uint64) {
		t.Helper()
		eventually(t, fmt.Sprintf("%d rows", rows), func() bool { return c.srv.View().State().TableByName("fed").Written() == rows })
	}
	add(0)
	has(1)
	s.silent.Store(1)
	eventually(t, "a refusal", func() bool { return s.silent.Load() < 0 })
	c.stream.AddPartition(1, 0)
	add(1)
	c.stream.ClosePartition(0)
	has(2)

	c.srv.Close()
	add(1)
	c.stream.AddPartition(2, 1)
	c.stream.ExpirePartition(1)
	add(2)
	c.start()
	has(3)
	// A server that has reached its limit of concurrent segment copies must still respond to probes
	// from its peers.
	for range cap(c.srv.peerSlots) {
		c.srv.peerSlots <- struct{}{}
	}
	st := c.srv.View().State()
	if !c.srv.feeds.PeerCanFeed(st.Instances[c.id], st.TableByName("fed").Bucket(0).Segment()) {
		t.Error("a busy server is considered unreachable")
	}
	if gaps := c.gaps(1); gaps[0].Partition != 1 || gaps[0].Missing != 1 {
		t.Errorf("gaps: %v", gaps)
	}
}

// shardedStream starts a partition as Kinesis does: the reader detects expired records only if the caller
// says when the partition did not exist yet.
type shardedStream struct {
	*servertest.Stream
	createdAfter atomic.Int64 // the last time that a caller gave, in Unix ms
}

func (s *shardedStream) Resolve(ctx context.Context, part uint32, start ingest.Start) (ingest.Offset, error) {
	if start.Timestamp == 0 {
		return s.Stream.Resolve(ctx, part, start)
	}
	s.createdAfter.Store(start.Timestamp)
	return s.ParseOffset("0")
}

// Partitions that are created during an outage have a gap if their records expire before the outage ends.
// That includes a partition that has expired entirely, and so is never listed.
func TestPartitionsCreatedDuringOutage(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		const record = `{"id":1,"quotes":[{"field":"f","px":1,"from":"2024-01-01"}]}`
		c := newController(t, 1)
		s := &shardedStream{Stream: c.stream}
		c.open = func() ingest.Source { return s }
		c.start()
		c.makeRates("fed", "REALTIME", fmt.Sprintf(rateStream, `,"alluvium.on.gap":"resume"`))
		awaitWritten := func(rows uint64) {
			t.Helper()
			eventually(t, fmt.Sprintf("%d rows", rows), func() bool { return c.srv.View().State().TableByName("fed").Written() == rows })
		}
		s.Add(0, record)
		awaitWritten(1)
		registered := time.Now().UnixMilli()
		time.Sleep(time.Second)
		s.Add(0, record)
		awaitWritten(2)

		c.srv.Close()
		stopped := time.Now().UnixMilli()
		time.Sleep(time.Second)
		s.ClosePartition(0)
		s.AddPartition(1, 0)
		s.Add(1, record)
		s.ExpirePartition(1)
		s.AddPartition(2)
		s.Add(2, record, record, record)
		s.Trim(2, 2)
		c.start()
		awaitWritten(3)
		for _, g := range c.gaps(2) {
			if g.Missing != int64(g.Partition) { // partition n has lost n records
				t.Errorf("gap: %v", g)
			}
		}
		if at := s.createdAfter.Load(); at <= registered || at > stopped {
			t.Errorf("the partitions were created after %d, want the last listing in (%d, %d]", at, registered, stopped)
		}
	})
}

// leaderlessStream lists partition 1, but cannot find its offsets while offline is set.
type leaderlessStream struct {
	*servertest.Stream
	offline atomic.Bool
}

func (s *leaderlessStream) Resolve(ctx context.Context, part uint32, start ingest.Start) (ingest.Offset, error) {
	if part == 1 && s.offline.Load() {
		return "", errors.New("the partition has no leader")
	}
	return s.Stream.Resolve(ctx, part, start)
}

// A new partition that cannot be registered must not keep a new session from reading the other partitions.
func TestFeederStartsDespiteOfflineNewPartition(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		const record = `{"id":1,"quotes":[{"field":"f","px":1,"from":"2024-01-01"}]}`
		c := newController(t, 1)
		s := &leaderlessStream{Stream: c.stream}
		c.open = func() ingest.Source { return s }
		c.start()
		c.makeRates("fed", "REALTIME", fmt.Sprintf(rateStream, ""))
		awaitWritten := func(rows uint64) {
			t.Helper()
			eventually(t, fmt.Sprintf("%d rows", rows), func() bool { return c.srv.View().State().TableByName("fed").Written() == rows })
		}
		s.Add(0, record)
		awaitWritten(1)

		s.offline.Store(true)
		s.AddPartition(1)
		s.Add(1, record)
		c.restart()
		s.Add(0, record)
		awaitWritten(2)
		s.offline.Store(false)
		awaitWritten(3)
	})
}

// The listing keeps failing if one of several topics has been deleted. A new session must read the other partitions, as
// the previous one did.
func TestFeederStartsDespiteFailingListing(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := startFeedCluster(t, feedPartitions)
		var fails atomic.Bool
		for _, c := range f.servers {
			c.open = func() ingest.Source { return failingListing{c.stream, fails.Load} }
		}
		f.restartServers()
		f.createVersioned("one (id int PRIMARY KEY)", "fed", "buckets = 1")
		f.createVersioned("shared (id int PRIMARY KEY)", "fed", "buckets = 6")
		for round := range 2 {
			for p := range feedPartitions {
				f.send(p, `{"id":%d}`, round*feedPartitions+p)
			}
			time.Sleep(time.Minute)
			for _, table := range []string{"one", "shared"} {
				awaitResult(t, f.conn, "SELECT count(*) FROM "+table, fmt.Sprintln((round+1)*feedPartitions))
			}
			fails.Store(true)
			f.restartServers()
		}
	})
}

// TestOffsetsOfTransactionalIngestion pauses stream ingestion into a temporal table, resumes it at
// a later offset, and rewinds it.
func TestOffsetsOfTransactionalIngestion(t *testing.T) {
	testutil.VirtualTime(t, testOffsetsOfTransactionalIngestion)
}

func testOffsetsOfTransactionalIngestion(t *testing.T) {
	c := newController(t, 1)
	c.tune = func(s *Server) { s.feeds.ElectionInterval = 10 * time.Millisecond }
	c.start()
	c.serveController()
	conn := connectBroker(t, &writeSteps{Controller: c.ctl, c: c})
	c.makeRates("fed", "REALTIME", fmt.Sprintf(rateStream, ""))
	add := func(px int) {
		c.stream.Add(0, fmt.Sprintf(`{"id":%d,"quotes":[{"field":"f","px":%d,"from":"2024-01-01"}]}`, px%2, px))
	}
	sees := func(want string) {
		t.Helper()
		awaitResult(t, conn, "SELECT string_agg(id || ':' || px, ' ' ORDER BY id) FROM fed", want+"\n")
	}
	add(1)
	sees("1:1")
	var status struct {
		PauseFlag bool `json:"pauseFlag"`
	}
	c.callJSON("POST", "/tables/fed/pauseConsumption", "", &status)
	if !status.PauseFlag {
		t.Error("the table is not paused")
	}
	eventually(t, "the feeder is paused", func() bool {
		reports := c.srv.consumers.FeedReports()
		return len(reports) == 1 && reports[0].State == streams.ConsumerPaused
	})
	eventually(t, "the pause status omits the segment of SQL writes", func() bool {
		var p pauseStatus
		c.callJSON("GET", "/tables/fed/pauseStatus", "", &p)
		return len(p.ConsumingSegments) == 0
	})
	add(3)
	add(5)
	add(2)
	if _, err := conn.Exec(t.Context(), "PUT INTO fed (id, field, vf, px) VALUES (1, 'f', '2024-01-01', 7)"); err != nil {
		t.Fatal(err)
	}
	sees("1:7")
	c.callJSON("POST", "/tables/fed/resumeConsumption?consumeFrom=offset:3", "", &status)
	sees("0:2 1:7")
	if gaps := c.gaps(1); gaps[0].Missing != 2 {
		t.Errorf("gaps: %v", gaps)
	}
	var plan struct {
		Moves []struct{ Action, From, To string }
	}
	c.callJSON("POST", "/v1/tables/fed/offsets?dryRun=true", `{"to":"smallest"}`, &plan)
	if len(plan.Moves) != 1 || plan.Moves[0].Action != "recommit" || plan.Moves[0].From != "4" || plan.Moves[0].To != "0" {
		t.Errorf("plan: %+v", plan)
	}
	c.callJSON("POST", "/v1/tables/fed/offsets", `{"to":"smallest"}`, &plan)
	sees("0:2 1:5")
}

// A table that has started at the end of a resharded stream reads the closed shards when it seeks back.
func TestReplayIncludesClosedShards(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newController(t, 1)
		for id := range uint32(4) {
			c.stream.AddPartition(id+1, id)
			c.stream.ClosePartition(id)
		}
		c.stream.Add(0, `{"id":0,"n":0}`)
		c.stream.Add(1, `{"id":1,"n":1}`)
		for range 500 {
			c.stream.Add(1, `{"id":2,"n":1}`)
		}
		c.stream.Add(4, `{"id":2,"n":4}`) // two empty shards separate the versions of this key
		c.start()
		c.serveController()
		conn := connectBroker(t, &writeSteps{Controller: c.ctl, c: c})
		create := "CREATE TABLE latest (id int PRIMARY KEY, n int) WITH (mode = upsert, stream.writable = true, " + fedStream + ")"
		if _, err := conn.Exec(t.Context(), strings.Replace(create, "smallest", "largest", 1)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute) // the table reaches the end of each closed shard
		c.stream.ExpirePartition(0)
		// The table would end up with the old version of key 2.
		c.post("/v1/tables/latest/offsets", `{"to":"smallest","partitions":[1]}`, http.StatusConflict)
		c.post("/v1/tables/latest/offsets", `{"to":"smallest","offsets":{"4":"largest"}}`, http.StatusConflict)
		var plan struct{ Moves []struct{ Partition int } }
		c.callJSON("POST", "/v1/tables/latest/offsets", `{"to":"smallest"}`, &plan)
		if got, want := fmt.Sprint(plan.Moves), "[{1} {2} {3} {4}]"; got != want {
			t.Errorf("the seek moves partitions %s, want %s", got, want)
		}
		time.Sleep(time.Minute)
		awaitResult(t, conn, "SELECT id, n FROM latest ORDER BY id", "1 1\n2 4\n")
	})
}

func TestReplayNeverRepeatsAnIncrement(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newController(t, 1)
		c.start()
		c.serveController()
		conn := connectBroker(t, &writeSteps{Controller: c.ctl, c: c})
		const create = `CREATE TABLE sums (id int PRIMARY KEY, n int) WITH (mode = partial_upsert, stream.writable = true,
			config = '{"upsertConfig":{"partialUpsertStrategies":{"n":"INCREMENT"}}}', ` + fedStream + ")"
		if _, err := conn.Exec(t.Context(), create); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second) // the table finds the start of its stream
		c.stream.Add(0, `{"id":1,"n":10}`)
		awaitResult(t, conn, "SELECT n FROM sums", "10\n")
		if status := c.status("POST", "/v1/tables/sums/offsets", []byte(`{"to":"smallest"}`)); status != http.StatusConflict {
			t.Errorf("the replay has status %d", status)
		}
		c.stream.Add(0, `{"id":1,"n":1}`)
		awaitResult(t, conn, "SELECT n FROM sums", "11\n")
	})
}

// unreachableStream fails all requests while away is set.
type unreachableStream struct {
	*servertest.Stream
	away        atomic.Bool
	failFetches atomic.Bool
}

var errAway = errors.New("no route to the stream")

func (s *unreachableStream) Partitions(ctx context.Context) ([]ingest.Partition, error) {
	if s.away.Load() {
		return nil, errAway
	}
	return s.Stream.Partitions(ctx)
}

func (s *unreachableStream) Open(ctx context.Context, part uint32, at ingest.Position) (ingest.Reader, error) {
	r, err := s.Stream.Open(ctx, part, at)
	return farReader{r, s}, err
}

type farReader struct {
	ingest.Reader
	s *unreachableStream
}

func (r farReader) Fetch(ctx context.Context) (*ingest.RawBatch, error) {
	if r.s.away.Load() || r.s.failFetches.Load() {
		return nil, errAway
	}
	return r.Reader.Fetch(ctx)
}

// A second server takes over stream ingestion while the first cannot reach the stream.
func TestFeederFailover(t *testing.T) { testutil.VirtualTime(t, testFeederFailover) }

func testFeederFailover(t *testing.T) {
	c := newController(t, 1)
	c.tune = func(s *Server) {
		s.feeds.ElectionInterval, s.feeds.FailoverAfter, s.feeds.RecheckInterval = 10*time.Millisecond, 200*time.Millisecond, 100*time.Millisecond
	}
	both := [2]*unreachableStream{{Stream: c.stream}, {Stream: c.stream}}
	c.open = func() ingest.Source { return both[0] }
	c.start()
	b := c.second()
	b.open = func() ingest.Source { return both[1] }
	schemaDoc, tableDoc := fmt.Appendf(nil, rateSchema, "fed"), fmt.Sprintf(rateTable, "fed", "REALTIME", fmt.Sprintf(rateStream, ""))
	if _, err := c.ctl.EnsureTable(t.Context(), schemaDoc, []byte(strings.Replace(tableDoc, `"replication":"1"`, `"replication":"2"`, 1))); err != nil {
		t.Fatal(err)
	}
	servers := [2]*Server{c.srv, b.srv}
	feeds := func() int {
		for i, s := range servers {
			if t := s.View().State().TableByName("fed"); t != nil && t.Def != nil {
				if len(s.consumers.FeedReports()) > 0 {
					return i
				}
			}
		}
		return -1
	}
	rows := uint64(0)
	add := func() {
		t.Helper()
		rows++
		c.stream.Add(0, `{"id":1,"quotes":[{"field":"f","px":1,"from":"2024-01-01"}]}`)
		eventually(t, fmt.Sprintf("%d rows", rows), func() bool { return c.srv.View().State().TableByName("fed").Written() == rows })
	}
	add()
	first := feeds()
	both[first].away.Store(true)
	add()
	eventually(t, "the other server feeds", func() bool { return feeds() == 1-first })
	both[first].away.Store(false)
	both[1-first].away.Store(true)
	add()
}
