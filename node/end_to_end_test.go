package node

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// orderStream is a Kafka topic with two partitions. Order number i, from 1 on, has the city
// orderCities[i%3] and the amount 10*i.
type orderStream struct {
	t      *testing.T
	addr   string
	client *kgo.Client
	lastID int
}

var orderCities = [3]string{"Bonn", "Oslo", "Rome"}

func newOrderStream(t *testing.T) *orderStream {
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(kafka.Close)
	s := &orderStream{t: t, addr: kafka.ListenAddrs()[0]}
	s.client, err = kgo.NewClient(kgo.SeedBrokers(s.addr), kgo.DefaultProduceTopic("orders"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.client.Close)
	return s
}

// produceUpTo sends the orders up to and including lastID, alternating between the partitions.
func (s *orderStream) produceUpTo(lastID int) {
	s.t.Helper()
	var records []*kgo.Record
	for id := s.lastID + 1; id <= lastID; id++ {
		value := fmt.Appendf(nil, `{"id":%d,"city":%q,"amount":%d}`, id, orderCities[id%3], 10*id)
		records = append(records, &kgo.Record{Partition: int32(id % 2), Value: value})
	}
	if err := s.client.ProduceSync(s.t.Context(), records...).FirstErr(); err != nil {
		s.t.Fatal(err)
	}
	s.lastID = lastID
}

// expireUpTo deletes the orders up to and including an even lastID, as retention would.
func (s *orderStream) expireUpTo(lastID int) {
	s.t.Helper()
	var offsets kadm.Offsets
	for partition := range int32(2) {
		offsets.AddOffset("orders", partition, int64(lastID/2), -1)
	}
	deleted, err := kadm.NewClient(s.client).DeleteRecords(s.t.Context(), offsets)
	if err != nil || deleted.Error() != nil {
		s.t.Fatal(err, deleted.Error())
	}
}

// TestStreamToSQLAcrossRestart is the end-to-end test of the main job: records go from Kafka into
// consuming segments, are sealed and uploaded to the deep store, and are queried over the
// PostgreSQL protocol, each exactly once, before and after a restart.
func TestStreamToSQLAcrossRestart(t *testing.T) {
	t.Parallel()
	const (
		// A lost or duplicated record changes a count or a sum.
		totals = "SELECT city, count(*), count(DISTINCT id), sum(amount) FROM orders GROUP BY city ORDER BY city"
		of300  = "Bonn|100|100|151500\nOslo|100|100|149500\nRome|100|100|150500"
		of450  = "Bonn|150|150|339750\nOslo|150|150|336750\nRome|150|150|338250"
		of600  = "Bonn|200|200|603000\nOslo|200|200|599000\nRome|200|200|601000"
		// The lookup reads rows that were ingested before and after the first segments were sealed.
		lookup      = "SELECT id, city, amount FROM orders WHERE id IN (1, 300, 301, 450) ORDER BY id"
		lookupRows  = "1|Oslo|10\n300|Bonn|3000\n301|Oslo|3010\n450|Bonn|4500"
		durableRows = "SELECT count(*), sum(rows) FROM system.segments WHERE state = 'DURABLE'"
	)
	stream := newOrderStream(t)
	c := &batchCluster{Node: startSecuredNode(t, nil), t: t}
	deepStore := filepath.Join(c.cfg.DataDir, "deep-store")
	conn := c.connect()
	expect := func(sql, want string) {
		t.Helper()
		if err := checkAnswer(conn, sql, want); err != nil {
			t.Fatal(err)
		}
	}
	expectFiles := func(want int) {
		t.Helper()
		if files := segmentFiles(deepStore); len(files) != want {
			t.Fatalf("the deep store has the segment files %v, want %d", files, want)
		}
	}
	// Disable caching, so that every query actually reads the segments.
	script(t, conn, "SET result_cache = off", fmt.Sprintf(`CREATE TABLE orders (id bigint, city text, amount bigint)
		WITH (stream = kafka, stream.topic = orders, stream.brokers = '%s', stream.start = smallest)`, stream.addr))

	// Rows are visible while their segments are consuming.
	stream.produceUpTo(300)
	awaitAnswer(t, conn, totals, of300)
	expect("SELECT state, count(*) FROM system.segments GROUP BY state", "CONSUMING|2")
	expectFiles(0)

	// Sealing uploads one file per partition and does not change the results.
	c.do("POST", "/tables/orders/forceCommit", nil, nil)
	testutil.Eventually(t, func() error {
		expect(totals, of300)
		return checkAnswer(conn, durableRows, "2|300")
	})
	expectFiles(2)
	expect(totals, of300)

	// Queries combine sealed and consuming segments.
	stream.produceUpTo(450)
	awaitAnswer(t, conn, totals, of450)
	expect(lookup, lookupRows)

	// The sealed rows disappear from the stream and from the server's disk, so that after the
	// restart they can only come from the deep store.
	c.Close()
	stream.expireUpTo(300)
	localCopies := segmentFiles(filepath.Join(c.cfg.DataDir, "server"))
	if len(localCopies) != 2 {
		t.Fatalf("the server has the segment files %v, want 2", localCopies)
	}
	for _, path := range localCopies {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
	c.restart()
	conn = c.connect()
	// Queries may fail while the server loads its segments, but must never return partial results.
	testutil.Eventually(t, func() error {
		got := answer(conn, totals)
		if strings.HasPrefix(got, "ERROR") {
			return fmt.Errorf("%s: %s", totals, got)
		}
		if got != of450 {
			t.Fatalf("the first result after the restart is %q, want %q", got, of450)
		}
		return nil
	})
	expect(lookup, lookupRows)

	// Ingestion continues where it stopped.
	stream.produceUpTo(600)
	awaitAnswer(t, conn, totals, of600)
	c.do("POST", "/tables/orders/forceCommit", nil, nil)
	awaitAnswer(t, conn, durableRows, "4|600")
	expectFiles(4)
	expect(totals, of600)
	expect("SELECT count(*) FROM system.ingestion_gaps", "0")
	c.checkAudit("orders")
}
