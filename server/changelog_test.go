package server

import (
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/server/servertest"
)

var changeSeeds = flag.Uint64("change-seeds", 1, "number of seeds for the randomized tests of change events and deliveries")

// changeSource simulates a PostgreSQL table (id, n, body) whose changes Debezium sends to a Kafka topic.
type changeSource struct {
	stream     *servertest.Stream
	rng        *rand.Rand
	partitions int
	flatten    bool
	rows       map[int]string // current rows by ID, as "id n body"
	bodies     map[int]string
	changes    int    // number of changes so far
	header     string // of the records that are being sent
	noHeaders  bool   // the stream drops headers, like Kinesis
	oversized  bool   // the producer drops some updates of the body

	// The position and commit time of the current change.
	previousCommit, transaction, lsn int
	committed                        time.Time

	log    []sourceRecord             // the records since the connector's last checkpoint
	unsent map[uint32][]ingest.Record // what the producer has buffered for each partition
}

// sourceRecord is a record for a row, or for the whole table if id is negative.
type sourceRecord struct {
	change, id int
	value      string
	header     string
}

func (s *changeSource) send(id int, value string) {
	s.log = append(s.log, sourceRecord{s.changes, id, value, s.header})
	s.produce(s.log[len(s.log)-1])
}

func (s *changeSource) produce(x sourceRecord) {
	if s.oversized && strings.Contains(x.value, fmt.Sprintf(`"changed%d"`, x.change)) && s.rng.IntN(4) > 0 {
		return
	}
	r, partition := ingest.Record{Timestamp: time.Now().UnixMicro()}, s.rng.IntN(s.partitions)
	if x.id >= 0 {
		r.Key, partition = fmt.Appendf(nil, `{"id":%d}`, x.id), x.id%s.partitions
	}
	if x.header != "" && !s.noHeaders {
		r.Meta = &ingest.Metadata{Headers: []ingest.Header{{Key: x.header}}}
	}
	if x.value != "" {
		r.Value = []byte(x.value)
	}
	s.unsent[uint32(partition)] = append(s.unsent[uint32(partition)], r)
}

func (s *changeSource) emit(id int, op, row string) {
	s.send(id, fmt.Sprintf(`{"op":%q,%s"source":{"ts_ms":%d,"sequence":"[\"%d\",\"%d\"]","lsn":%[5]d,"txId":%d}}`,
		op, row, s.committed.UnixMilli(), s.previousCommit, s.lsn, s.transaction))
}

// next starts a change, often in a new transaction. Transactions overlap, so neither the LSNs nor the
// commit times ascend.
func (s *changeSource) next() {
	s.changes++
	if s.lsn++; s.rng.IntN(3) == 0 || time.Since(s.committed) > time.Second {
		s.transaction++
		s.previousCommit += 100
		s.lsn, s.committed = s.previousCommit+s.rng.IntN(1000), time.Now().Add(-time.Duration(s.rng.IntN(3))*time.Millisecond)
	}
}

func (s *changeSource) put(op string, id int, body string, unchanged bool) {
	s.rows[id], s.bodies[id] = fmt.Sprintln(id, s.changes, body), body
	if unchanged {
		body = "__debezium_unavailable_value"
	}
	if row := fmt.Sprintf(`{"id":%d,"n":%d,"body":%q}`, id, s.changes, body); s.flatten {
		s.send(id, row)
	} else {
		s.emit(id, op, `"after":`+row+",")
	}
}

func (s *changeSource) remove(id int) {
	delete(s.rows, id)
	if delete(s.bodies, id); !s.flatten {
		s.emit(id, "d", fmt.Sprintf(`"before":{"id":%d},`, id))
	}
	s.send(id, "")
}

func (s *changeSource) changeKey(from, to int) {
	body := s.bodies[from]
	s.header = "__debezium.newkey"
	s.remove(from)
	s.header = "__debezium.oldkey"
	s.put("c", to, body, !s.flatten && (from >= 90 || s.rng.IntN(4) > 0))
	s.header = ""
}

func (s *changeSource) change() {
	s.next()
	id, other := s.rng.IntN(10), s.rng.IntN(10)
	switch body, n := s.bodies[id], s.rng.IntN(40); {
	case n == 0 && !s.flatten:
		// TRUNCATE locks the table, so it commits after all earlier changes.
		s.transaction, s.previousCommit, s.committed = s.transaction+1, s.previousCommit+100, time.Now()
		clear(s.rows)
		clear(s.bodies)
		s.emit(-1, "t", "")
	case body == "":
		s.put("c", id, fmt.Sprint("new", s.changes), false)
	case n < 6:
		s.remove(id)
	case n < 20 && s.bodies[other] == "":
		s.changeKey(id, other)
	case n < 32:
		s.put("u", id, body, true)
	default:
		s.put("u", id, fmt.Sprint("changed", s.changes), false)
	}
}

// burst makes changes within one millisecond, and delivers them one partition after the other.
func (s *changeSource) burst() {
	for range 25 {
		s.change()
	}
	s.deliver()
}

func (s *changeSource) deliver() {
	for _, partition := range s.rng.Perm(s.partitions) {
		for _, r := range s.unsent[uint32(partition)] {
			s.stream.AddRecord(uint32(partition), r)
		}
		time.Sleep(80 * time.Millisecond)
	}
	clear(s.unsent)
}

// crash delivers only a random number of the first records that the producer has buffered for each partition.
func (s *changeSource) crash() {
	for partition := range uint32(s.partitions) {
		s.unsent[partition] = s.unsent[partition][:s.rng.IntN(len(s.unsent[partition])+1)]
	}
	s.deliver()
}

// restart restarts the connector, which buffers the changes after the given one again.
func (s *changeSource) restart(checkpoint int) {
	time.Sleep(2 * time.Second)
	s.log = slices.DeleteFunc(s.log, func(r sourceRecord) bool { return r.change <= checkpoint })
	for _, r := range s.log {
		s.produce(r)
	}
}

func (s *changeSource) resend(checkpoint int) {
	s.restart(checkpoint)
	s.deliver()
}

func (s *changeSource) addPartition() {
	s.stream.AddPartition(uint32(s.partitions))
	s.partitions++
}

// A table equals the source of its change events, although the topic gains partitions, both while the
// table is being ingested and while all servers are down, and although the connector resends events.
func TestChangeEventsInSeveralPartitions(t *testing.T) {
	const upsert = "WITH (mode = upsert, deleted_by = gone"
	for name, options := range map[string]string{
		"upsert": upsert, "flattened": upsert + ", compare_by = n", "buckets": upsert + ", buckets = 3",
		"temporal": "WITH SYSTEM VERSIONING WITH (buckets = 2",
	} {
		for seed := range *changeSeeds {
			t.Run(fmt.Sprint(name, seed), func(t *testing.T) {
				testutil.VirtualTime(t, func(t *testing.T) { testChangeEventsInSeveralPartitions(t, options, name == "flattened", seed) })
			})
		}
	}
}

func testChangeEventsInSeveralPartitions(t *testing.T, options string, flatten bool, seed uint64) {
	w := &replicatedWrites{t: t, servers: startServers(t, 2, 2, func(*cluster) {})}
	for _, c := range w.servers {
		w.running.Store(c.id, c.srv)
	}
	first := w.servers[0]
	first.serveController()
	w.conn = connectTo(t, first.ctl, w)
	if _, err := w.conn.Exec(t.Context(), "CREATE TABLE copy (id int PRIMARY KEY, n int NOT NULL, body text NOT NULL, gone boolean) "+options+
		", replication = 1, stream = kafka, stream.brokers = 'none:1', stream.topic = 'changes', stream.start = smallest, stream.decoder = debezium)"); err != nil {
		t.Fatal(err)
	}
	s := &changeSource{
		stream: first.stream, rng: rand.New(rand.NewPCG(seed, 4)), partitions: 2, flatten: flatten,
		rows: map[int]string{}, bodies: map[int]string{}, unsent: map[uint32][]ingest.Record{},
	}
	grow := func() {
		s.burst()
		s.addPartition()
		s.burst()
	}
	rejected := 0
	check := func() {
		t.Helper()
		s.next()
		s.put("c", 99, "end", false) // otherwise the table would match before it has read resent events
		s.deliver()
		awaitResult(t, w.conn, "SELECT id, n, body FROM copy ORDER BY id::text", strings.Join(slices.Sorted(maps.Values(s.rows)), ""))
		awaitResult(t, w.conn, "SELECT count(*) FROM system.ingestion_errors", fmt.Sprintln(rejected))
	}
	whileDown := func(f func()) {
		for _, c := range w.servers {
			w.stop(c)
		}
		f()
		for _, c := range w.servers {
			w.start(c)
		}
	}
	s.burst()
	check()
	first.call("POST", "/tables/copy/forceCommit", nil)
	grow()
	check()
	s.burst()
	whileDown(grow)
	check()

	// The connector resends a swap of two keys, to the same feeder, to a new feeder and to other partitions.
	insertPair := func() {
		for id := 90; id <= 91; id++ {
			s.next()
			s.put("c", id, fmt.Sprint("was", id), false)
		}
	}
	insertPair()
	swapKeys := func() {
		for _, keys := range [][2]int{{90, 94}, {91, 90}, {94, 91}} {
			s.next()
			s.changeKey(keys[0], keys[1])
		}
	}
	swap := func() (checkpoint int) {
		checkpoint = s.changes
		swapKeys()
		check()
		return checkpoint
	}
	checkpoint := swap()
	s.resend(checkpoint)
	check()
	whileDown(func() { s.resend(checkpoint) })
	check()
	checkpoint = swap()
	s.addPartition()
	s.resend(checkpoint)
	check()

	for round := 0; round < 4 && !flatten; round++ { // flattened events have no positions
		if round == 2 { // the source fails over to a database with lower positions
			time.Sleep(2 * time.Second)
			s.previousCommit, s.transaction = 0, 0
		}
		s.burst()
		checkpoint = s.changes - s.rng.IntN(25)
		for range 25 {
			s.change()
		}
		if s.crash(); s.rng.IntN(3) == 0 { // the connector crashes again while it resends
			s.restart(checkpoint)
			s.crash()
		}
		if round%2 == 1 {
			time.Sleep(2 * time.Second)
			whileDown(func() {})
		}
		if s.rng.IntN(3) == 0 {
			s.addPartition()
		}
		s.resend(checkpoint)
		check()
	}
	if flatten {
		return
	}

	// The producer loses two oversized records, but delivers later ones, before the connector fails.
	insertPair()
	check()
	checkpoint = s.changes
	s.next()
	s.put("c", 95, "oversized", false)
	s.next()
	s.put("u", 90, "oversized", false)
	clear(s.unsent)
	s.next()
	s.put("u", 90, "oversized", true)
	s.deliver()
	s.resend(checkpoint)
	check()

	// A new feeder applies such a record too.
	checkpoint = s.changes
	s.next()
	s.put("c", 92, "oversized", false)
	clear(s.unsent)
	s.next()
	s.put("u", 99, "later", false)
	s.deliver()
	time.Sleep(2 * time.Second)
	whileDown(func() { s.resend(checkpoint) })
	check()

	// The lost record belongs to a row whose key then changes twice.
	checkpoint = s.changes
	s.next()
	s.put("u", 90, "oversized before a swap", false)
	clear(s.unsent)
	swapKeys()
	s.deliver()
	s.resend(checkpoint)
	check()

	// Any update can be too large.
	s.oversized = true
	checkpoint = s.changes
	s.burst()
	s.burst()
	s.oversized = false
	s.resend(checkpoint)
	check()

	// A crash loses either half of a key change, after which the old key is used again.
	split := func(lost int) (checkpoint int) {
		insertPair()
		s.next()
		s.remove(91)
		check()
		checkpoint = s.changes
		s.next()
		s.changeKey(90, 91)
		s.next()
		s.put("c", 90, "again", false)
		delete(s.unsent, uint32(lost%s.partitions))
		s.deliver()
		return checkpoint
	}
	for lost := 90; lost <= 91; lost++ {
		checkpoint = split(lost)
		awaitResult(t, w.conn, "SELECT bool_or(error LIKE '%waiting for its other event%') FROM system.consumers", "true\n")
		whileDown(func() { s.resend(checkpoint) })
		check()
	}

	// A new feeder receives a swap again, in other partitions.
	insertPair()
	checkpoint = swap()
	whileDown(func() {
		s.addPartition()
		s.resend(checkpoint)
	})
	check()

	// A snapshot row is sent in the same instant as a key change, to the partition of its insert.
	insertPair()
	s.next()
	s.remove(91)
	check()
	s.next()
	s.put("r", 91-s.partitions, "snapshot", false)
	s.changeKey(90, 91)
	s.deliver()
	awaitResult(t, w.conn, "SELECT id FROM copy WHERE id IN (90, 91)", "91\n")

	// An inserted value that equals the placeholder is rejected, and does not pause the table.
	s.next()
	s.put("c", 96, "", true)
	delete(s.rows, 96)
	rejected++
	check()

	// The table pauses if the values are gone, and a snapshot restores the row.
	repair := func() {
		t.Helper()
		awaitResult(t, w.conn, "SELECT bool_and(state = 'PAUSED' AND error LIKE '%omits values%') FROM system.consumers WHERE partition < 99", "true\n")
		first.post("/tables/copy/resumeConsumption", "", http.StatusConflict)
		first.call("POST", "/tables/copy/resumeConsumption?force=true", nil)
		s.next()
		s.put("r", 91, s.bodies[91], false)
		rejected++
		check()
	}
	s.noHeaders = true
	s.resend(split(91))
	repair()
	s.noHeaders = false

	// It also pauses if the feeder that has read a resent value stops before the key change that needs it.
	checkpoint = s.changes
	s.next()
	s.put("u", 90, "oversized before a restart", false)
	clear(s.unsent)
	swapKeys()
	s.deliver()
	time.Sleep(2 * time.Second)
	s.produce(s.log[slices.IndexFunc(s.log, func(r sourceRecord) bool { return r.change > checkpoint })])
	s.deliver()
	time.Sleep(12 * time.Second) // events without rows are committed late
	whileDown(func() { s.resend(checkpoint + 1) })
	repair()
	if strings.Contains(options, "buckets") { // the rest is slow, and the same for all tables
		return
	}
	split(90) // and the connector never sends the delete
	time.Sleep(62 * time.Second)
	s.next()
	s.put("u", 90, "again", false)
	s.deliver()
	repair()

	// The connector resends more key changes than a commit records. That is reported once.
	checkpoint = s.changes
	s.next()
	s.put("u", 99, "before", false)
	for range 70 {
		for _, keys := range [][2]int{{90, 97}, {97, 90}, {91, 97}, {97, 91}} {
			s.next()
			s.changeKey(keys[0], keys[1])
		}
	}
	check()
	s.resend(checkpoint)
	rejected++
	check()
}

// A table that resolves keys within each stream partition takes no record that was produced after the stream
// gained a partition, even if the servers have not discovered that partition yet. The documented steps then
// replace it with a table that has the latest row of every key.
func TestAddedPartitionLeavesNoKeyTwice(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newController(t, 2)
		c.start()
		c.serveController()
		conn := connectBroker(t, &writeSteps{Controller: c.ctl, c: c})
		exec := func(sql string) {
			t.Helper()
			if _, err := conn.Exec(t.Context(), sql); err != nil {
				t.Fatal(err)
			}
		}
		const definition = " (id int PRIMARY KEY, n int) WITH (mode = upsert, replication = 1, " +
			"stream = kafka, stream.brokers = 'none:1', stream.topic = 'orders', "
		exec("CREATE TABLE orders" + definition + "stream.start = smallest)")
		produce := func(partitions, keys int) {
			for id := range keys {
				c.stream.Add(uint32(id%partitions), fmt.Sprintf(`{"id":%d,"n":%d}`, id, partitions))
			}
		}
		const query = "SELECT count(*), count(DISTINCT id), max(n) FROM orders"
		produce(2, 30)
		awaitResult(t, conn, query, "30 30 2\n")
		c.stream.AddPartition(2)
		produce(3, 20)
		awaitResult(t, conn, "SELECT state, count(*) FROM system.consumers GROUP BY 1", "PAUSED 3\n")
		c.kill()
		c.start()
		time.Sleep(time.Second)
		awaitResult(t, conn, query, "30 30 2\n")

		c.stream.Trim(1, 15) // only the paused table has some of the keys
		exec("CREATE TABLE orders_new" + definition + "stream.writable = true, stream.start = largest, compare_by = n)")
		exec("INSERT INTO orders_new SELECT * FROM orders")
		awaitResult(t, conn, "SELECT count(*) FROM system.consumers WHERE table_name = 'orders_new' AND partition BETWEEN 0 AND 2", "3\n")
		c.call("POST", "/v1/tables/orders_new/offsets", []byte(`{"to":"smallest"}`))
		exec("DROP TABLE orders")
		exec("ALTER TABLE orders_new RENAME TO orders")
		awaitResult(t, conn, "SELECT n, count(*), min(id), max(id) FROM orders GROUP BY n ORDER BY n", "2 10 20 29\n3 20 0 19\n")
	})
}

// Positions in the source decide between events that were sent together, whatever their timestamps in the
// source. Much later events win even if their positions are lower, as after a failover of the source.
func TestChangeEventsFollowSourcePositions(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newController(t, 2)
		c.start()
		conn := connectBroker(t, &writeSteps{Controller: c.ctl, c: c})
		if _, err := conn.Exec(t.Context(), "CREATE TABLE copy (id int PRIMARY KEY, n int, gone boolean) WITH (mode = upsert, deleted_by = gone, "+
			"compare_by = n, replication = 1, stream = kafka, stream.brokers = 'none:1', stream.topic = 'copy', stream.decoder = debezium)"); err != nil {
			t.Fatal(err)
		}
		sent, n := time.Now(), 0
		emit := func(partition uint32, op string, id, lsn int) {
			n++
			event := fmt.Appendf(nil, `{"op":%q,"before":{"id":%d},"after":{"id":%[2]d,"n":%d},"source":{"ts_ms":%d,"lsn":%d}}`, op, id, n, 100-n, lsn)
			c.stream.AddRecord(partition, ingest.Record{Value: event, Timestamp: sent.UnixMicro()})
		}
		const query = "SELECT string_agg(id || ':' || n, ' ' ORDER BY id) FROM copy"
		emit(0, "r", 1, 50)
		emit(0, "u", 1, 40) // its transaction was open during the snapshot
		emit(0, "c", 2, 70)
		emit(0, "d", 2, 60)
		awaitResult(t, conn, query, "1:2 2:3\n")

		emit(1, "t", 0, 65)
		awaitResult(t, conn, "SELECT reason FROM system.ingestion_errors", "the TRUNCATE event arrived after later changes had been applied\n")
		emit(1, "t", 0, 90)
		awaitResult(t, conn, query, "<nil>\n")
		emit(0, "c", 3, 80)
		sent = time.Now()
		emit(0, "c", 2, 5)
		awaitResult(t, conn, query, "2:8\n")
	})
}

// Small events become large batches in a wide table. The sequencer needs a batch of every partition, but the pool
// cannot hold them all.
func TestBacklogOfWideChangeEventsExceedsThePool(t *testing.T) {
	testutil.Slow(t)
	testutil.VirtualTime(t, func(t *testing.T) {
		const partitions, events, columns = 4, 4000, 1000
		f := startFeedCluster(t, partitions, func(s *Server) { s.env.Memory, s.feeds.MaxBufferedBytes = resource.NewPool(16<<20), 8<<20 })
		f.first.stream.RandomizeBatches(math.MaxInt32) // each batch has all records
		for id := range events {
			f.first.stream.Add(uint32(id%partitions), fmt.Sprintf(`{"op":"c","after":{"id":%d},"source":{"ts_ms":1,"lsn":%[1]d}}`, id))
		}
		create := "CREATE TABLE fed (id int PRIMARY KEY, gone boolean"
		for i := range columns {
			create += fmt.Sprintf(", c%d bigint", i)
		}
		f.exec(create + ") WITH (mode = upsert, deleted_by = gone, replication = 1, stream.decoder = debezium, " + fedStream + ")")
		awaitResult(t, f.conn, "SELECT count(*), sum(id)::int FROM fed", fmt.Sprintln(events, events*(events-1)/2))
	})
}
