package node

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// cdcSource simulates a source table (id, op, body) that emits Debezium events. The op column holds
// a sequence number that is unique to each row version.
type cdcSource struct {
	bodies  map[int]string
	rows    map[int]string // current rows by id, as "id|op|body"
	history []string
	events  []string
	millis  int
}

func (s *cdcSource) emit(op, row string) {
	s.millis++
	s.events = append(s.events, fmt.Sprintf(`{"op":%q,%s"source":{"ts_ms":%d}}`, op, row, s.millis))
}

func (s *cdcSource) put(op string, id int, body string, omit bool) {
	s.bodies[id], s.rows[id] = body, fmt.Sprintf("%d|%d|%s", id, len(s.history), body)
	if omit {
		body = "__debezium_unavailable_value"
	}
	s.emit(op, fmt.Sprintf(`"after":{"id":%d,"op":%d,"body":%q},`, id, len(s.history), body))
	s.history = append(s.history, s.rows[id])
}

func (s *cdcSource) remove(id int) {
	delete(s.bodies, id)
	delete(s.rows, id)
	s.emit("d", fmt.Sprintf(`"before":{"id":%d,"op":null,"body":null},`, id))
	s.events = append(s.events, `{"schema":null,"payload":null}`) // a tombstone
}

func (s *cdcSource) truncate() {
	s.bodies, s.rows = map[int]string{}, map[int]string{}
	s.emit("t", "")
}

func (s *cdcSource) change(rng *rand.Rand) {
	id, other := rng.IntN(8), rng.IntN(8)
	switch body, n := s.bodies[id], rng.IntN(40); {
	case n == 0:
		s.truncate()
	case body == "":
		s.put("c", id, fmt.Sprint("new", s.millis), false)
	case n < 8:
		s.remove(id)
	case n < 20 && s.bodies[other] == "":
		s.remove(id)
		s.put("c", other, body, true)
	case n < 32:
		s.put("u", id, body, true)
	default:
		s.put("u", id, fmt.Sprint("changed", s.millis), false)
	}
}

// TestDebeziumHistory compares the rows and the history of temporal tables with their source.
func TestDebeziumHistory(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	producer, brokers := fakeKafka(t, kfake.SeedTopics(1, "notes"))
	c := newBatchCluster(t)
	conn := c.connect()
	create := func(name, columns, topic, options string) string {
		sql := streamTableSQL(name, "id int, op int NOT NULL, body text NOT NULL, "+columns, brokers,
			topic, "stream.decoder = debezium, stream.commit_rows = 1"+options)
		return strings.Replace(sql, "WITH", "WITH SYSTEM VERSIONING WITH", 1)
	}
	const period = "since timestamptz, until timestamptz NOT NULL DEFAULT '9999-12-31', KEY (id), PERIOD FOR VALID_TIME (since, until)"
	script(t, conn, create("notes", "PRIMARY KEY (id)", "notes", ", buckets = 3"),
		create("timeline", period, "notes", ", paths = 'since = $.__source_ts_ms'"))
	scripted(t, conn, create("own_period", period, "notes", "")+" -- 22023")

	s := &cdcSource{}
	current := func() []string { return slices.Sorted(maps.Values(s.rows)) }
	check := func() {
		t.Helper()
		produceValues(t, producer, "notes", s.events...)
		s.events = nil
		awaitTextRows(t, conn, "SELECT id, op, body FROM HISTORY(notes) ORDER BY op", s.history...)
		awaitTextRows(t, conn, "SELECT id, op, body FROM notes ORDER BY id", current()...)
		awaitTextRows(t, conn, "SELECT DISTINCT id, op, body FROM HISTORY(timeline) ORDER BY op", s.history...)
		awaitTextRows(t, conn, "SELECT id, op, body FROM timeline FOR VALID_TIME AS OF now() ORDER BY id", current()...)
	}
	s.truncate()
	rng := rand.New(rand.NewPCG(1, 2))
	for range 3 {
		for range 40 {
			s.change(rng)
		}
		check()
		c.try("POST", "/tables/notes/forceCommit", nil)
	}

	// After a restart, the values that a key change omits come from the stored row.
	s.put("r", 8, "moved", false)
	then, millis := current(), s.millis
	check()
	conn.Close(t.Context())
	c.restart()
	conn = c.connect()
	s.remove(8)
	s.put("c", 9, "moved", true)
	s.emit("u", `"after":{"id":77,"op":0,"body":"__debezium_unavailable_value"},`)
	s.put("u", 9, "moved", true)
	check()
	awaitTextRows(t, conn, fmt.Sprintf("SELECT id, op, body FROM timeline FOR VALID_TIME AS OF '1970-01-01 00:00:00.%03d+00' ORDER BY id", millis), then...)
	awaitTextRows(t, conn, "SELECT left(reason, 42) FROM system.ingestion_errors WHERE table_name LIKE 'notes%'", "body: the event omits this unchanged value")
	if got, err := answers(conn, "VERIFY notes"); err != nil || strings.Count(got, "ok") != strings.Count(got, "\n") {
		t.Errorf("VERIFY: %v\n%s", err, got)
	}
	s.truncate()
	check()
}
