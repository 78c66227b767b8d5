package server

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/server/servertest"
)

// changeSource simulates a PostgreSQL table (id, n, body) whose changes Debezium sends to a Kafka topic.
type changeSource struct {
	stream     *servertest.Stream
	rng        *rand.Rand
	partitions int
	flatten    bool
	rows       map[int]string // current rows by ID, as "id n body"
	bodies     map[int]string
	lsn        int
	unsent     map[uint32][]ingest.Record // what the producer has buffered for each partition
}

func (s *changeSource) send(id int, value string) {
	r, partition := ingest.Record{Timestamp: time.Now().UnixMicro()}, s.rng.IntN(s.partitions)
	if id >= 0 {
		r.Key, partition = fmt.Appendf(nil, `{"id":%d}`, id), id%s.partitions
	}
	if value != "" {
		r.Value = []byte(value)
	}
	s.unsent[uint32(partition)] = append(s.unsent[uint32(partition)], r)
}

func (s *changeSource) emit(id int, op, row string) {
	s.send(id, fmt.Sprintf(`{"op":%q,%s"source":{"ts_ms":%d,"lsn":%d}}`, op, row, s.rng.IntN(1000), s.lsn))
}

func (s *changeSource) put(op string, id int, body string, unchanged bool) {
	s.rows[id], s.bodies[id] = fmt.Sprintln(id, s.lsn, body), body
	if unchanged {
		body = "__debezium_unavailable_value"
	}
	if row := fmt.Sprintf(`{"id":%d,"n":%d,"body":%q}`, id, s.lsn, body); s.flatten {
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

func (s *changeSource) change() {
	s.lsn++
	id, other := s.rng.IntN(10), s.rng.IntN(10)
	switch body, n := s.bodies[id], s.rng.IntN(40); {
	case n == 0 && !s.flatten:
		clear(s.rows)
		clear(s.bodies)
		s.emit(-1, "t", "")
	case body == "":
		s.put("c", id, fmt.Sprint("new", s.lsn), false)
	case n < 6:
		s.remove(id)
	case n < 20 && s.bodies[other] == "":
		s.remove(id)
		s.put("c", other, body, !s.flatten)
	case n < 32:
		s.put("u", id, body, true)
	default:
		s.put("u", id, fmt.Sprint("changed", s.lsn), false)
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

// A table equals the source of its change events, although the topic gains partitions, both while the
// table is being ingested and while all servers are down.
func TestChangeEventsInSeveralPartitions(t *testing.T) {
	const upsert = "WITH (mode = upsert, deleted_by = gone"
	for name, options := range map[string]string{
		"upsert": upsert, "flattened": upsert + ", compare_by = n", "buckets": upsert + ", buckets = 3",
		"temporal": "WITH SYSTEM VERSIONING WITH (buckets = 2",
	} {
		t.Run(name, func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) { testChangeEventsInSeveralPartitions(t, options, name == "flattened") })
		})
	}
}

func testChangeEventsInSeveralPartitions(t *testing.T, options string, flatten bool) {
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
		stream: first.stream, rng: rand.New(rand.NewPCG(3, 4)), partitions: 2, flatten: flatten,
		rows: map[int]string{}, bodies: map[int]string{}, unsent: map[uint32][]ingest.Record{},
	}
	grow := func() {
		s.burst()
		s.stream.AddPartition(uint32(s.partitions))
		s.partitions++
		s.burst()
	}
	check := func() {
		t.Helper()
		awaitResult(t, w.conn, "SELECT id, n, body FROM copy ORDER BY id", strings.Join(slices.Sorted(maps.Values(s.rows)), ""))
	}
	s.burst()
	check()
	first.call("POST", "/tables/copy/forceCommit", nil)
	grow()
	check()
	s.burst()
	for _, c := range w.servers {
		w.stop(c)
	}
	grow()
	for _, c := range w.servers {
		w.start(c)
	}
	check()

	// After a crash, the connector resends a key change whose old key has been used again.
	s.lsn++
	s.put("c", 90, "moved", false)
	lsn := s.lsn + 1
	for range 2 {
		s.lsn = lsn
		s.remove(90)
		s.put("c", 91, "moved", !flatten)
		s.lsn++
		s.put("c", 90, "reused", false)
		s.deliver()
		time.Sleep(5 * time.Second)
		check()
	}
	awaitResult(t, w.conn, "SELECT reason FROM system.ingestion_errors", "")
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
