package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sort"
	"strings"
	"sync"
	"time"
)

// Records of a stream are numbered from 1 in each partition, and their content follows from their
// number. A result is therefore determined by one position per partition, and the checkers verify
// that it is exactly the result for some prefix of the partition.

// flushTime is the age at which a stream segment is sealed.
const flushTime = 20 * time.Second

// maxStaleness is how long a stream position that one read has returned may remain invisible to others.
// With more than one faulty node, a read may exceed it if it carries a warning.
const maxStaleness = 2 * time.Second

// topic produces the records of one table and tracks the positions that reads have returned.
type topic struct {
	cluster Cluster
	table   string
	options string
	record  func(partition int, seq int64) string
	// committed is true if the table ingests records through transaction commits. A broker cannot
	// learn of commits during an election, so a warning always excuses a stale read of such a table.
	committed bool

	mu       sync.Mutex
	produced []int64 // number of records sent to each partition, including unacknowledged ones
	// observed holds the read history of each stream partition: the last record number that a read
	// returned, and when. Both the record numbers and the times ascend.
	observed [][]observation
	// acknowledged holds, in the same form, when the stream accepted each batch of records.
	acknowledged [][]observation
}

type observation struct {
	at       time.Time
	position int64
}

func newTopic(cluster Cluster, cfg Config, table string, record func(partition int, seq int64) string) *topic {
	options := cfg.withReplication(fmt.Sprintf("%s, stream.flush_rows = %d, stream.flush_time = '%v'",
		cluster.CreateTopic(table, cfg.Brokers), cfg.SegmentRows, flushTime))
	return &topic{cluster: cluster, table: table, options: options, record: record,
		produced: make([]int64, cfg.Brokers), observed: make([][]observation, cfg.Brokers), acknowledged: make([][]observation, cfg.Brokers)}
}

func (t *topic) name() string { return t.table }

// write appends records to one partition. The client of broker i writes to partition i, so each
// partition has a single producer.
func (t *topic) write(_ context.Context, c *client) error {
	records := make([]string, 1+c.rng.IntN(30))
	t.mu.Lock()
	for i := range records {
		t.produced[c.broker]++
		records[i] = t.record(c.broker, t.produced[c.broker])
	}
	t.mu.Unlock()
	if err := t.cluster.Produce(t.table, c.broker, records); err != nil {
		return violationf("the producer failed, so the content of the stream is unknown: %v", err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.acknowledged[c.broker] = append(t.acknowledged[c.broker], observation{time.Now(), t.produced[c.broker]})
	return nil
}

// checkIngestion returns a violation if a read that began at started lacks a record although both the
// record and the phase are older than writeRecoveryTime. The caller holds t.mu.
func (t *topic) checkIngestion(p *phase, started time.Time, partition int, position int64) error {
	batches := t.acknowledged[partition]
	next := sort.Search(len(batches), func(i int) bool { return batches[i].position > position })
	if next == len(batches) {
		return nil
	}
	if age := min(started.Sub(batches[next].at), started.Sub(p.since)); age > writeRecoveryTime {
		return violationf("partition %d has not ingested record %d for %v after the fault of one node", partition, position+1, age)
	}
	return nil
}

// checkPositions validates the result of a read that began at started. positions holds the number
// of the last visible record of each partition. It must not exceed what was produced, decrease for
// one client, or lag other reads for longer than maxStaleness.
func (t *topic) checkPositions(c *client, started time.Time, positions map[int]int64) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for partition, produced := range t.produced {
		position, history := positions[partition], t.observed[partition]
		switch {
		case position > produced:
			return violationf("partition %d is at record %d, but only %d were produced", partition, position, produced)
		case position < c.positions[partition]:
			return violationf("partition %d went back from record %d to %d", partition, c.positions[partition], position)
		case c.final && position < produced:
			return fmt.Errorf("partition %d has ingested only %d of %d records", partition, position, produced)
		}
		c.positions[partition] = position
		if p := c.runner.phase.Load(); p.ingestionResumes && p.promisesReads(c.broker) {
			if err := t.checkIngestion(p, started, partition, position); err != nil {
				return err
			}
		}
		if !c.stale || !t.committed && c.runner.phase.Load().promisesReads(c.broker) {
			for i := len(history) - 1; i >= 0 && history[i].position > position; i-- {
				if age := started.Sub(history[i].at); age > maxStaleness {
					return violationf("partition %d is at record %d, but a read returned %d already %v earlier", partition, position, history[i].position, age)
				}
			}
		}
		if len(history) == 0 || history[len(history)-1].position < position {
			t.observed[partition] = append(history, observation{time.Now(), position})
		}
	}
	return nil
}

// events is an append-only stream table. Each record must be present exactly once.
type events struct{ *topic }

func newEvents(cluster Cluster, cfg Config) events {
	return events{newTopic(cluster, cfg, "events", func(partition int, seq int64) string {
		return fmt.Sprintf(`{"part":%d,"seq":%d,"label":"label-%d"}`, partition, seq, seq%7)
	})}
}

func (e events) setup(string) []string {
	return []string{"CREATE TABLE events (part int, seq bigint, label text) WITH (" + e.options + ")"}
}

func (e events) check(ctx context.Context, c *client) error {
	return e.checkExactlyOnce(ctx, c, "part", "events GROUP BY 1")
}

// checkExactlyOnce checks that a relation contains a gap-free prefix of every stream partition,
// without duplicates. part is the SQL expression for a row's partition. from is the rest of the
// query, which must group by part.
func (t *topic) checkExactlyOnce(ctx context.Context, c *client, part, from string) error {
	started := time.Now()
	rows, err := c.read(ctx, "SELECT %s, count(*), max(seq), sum(seq)::bigint FROM %s", part, from)
	if err != nil {
		return err
	}
	positions := map[int]int64{}
	for _, row := range rows {
		partition, count, last, sum := int(row[0]), row[1], row[2], row[3]
		if count != last || sum != last*(last+1)/2 {
			return violationf("partition %d has %d rows with the sum %d, which are not records 1 to %d", partition, count, sum, last)
		}
		positions[partition] = last
	}
	return t.checkPositions(c, started, positions)
}

// devices is an upsert stream table. Each key must have exactly its latest record.
type devices struct{ *topic }

// devicesPerPartition is the number of keys that the records of a partition cycle through.
const devicesPerPartition = 40

func newDevices(cluster Cluster, cfg Config) devices {
	return devices{newTopic(cluster, cfg, "devices", deviceRecord)}
}

func deviceRecord(partition int, seq int64) string {
	return fmt.Sprintf(`{"id":%d,"seq":%d}`, int64(partition)*devicesPerPartition+seq%devicesPerPartition, seq)
}

func (d devices) setup(string) []string {
	return []string{"CREATE TABLE devices (id int PRIMARY KEY, seq bigint) WITH (mode = upsert, compare_by = seq, " + d.options + ")"}
}

func (d devices) check(ctx context.Context, c *client) error {
	started := time.Now()
	rows, err := c.read(ctx, "SELECT id, seq FROM %s", d.table)
	if err != nil {
		return err
	}
	latest, err := byUniqueKey(rows)
	if err != nil {
		return err
	}
	positions := map[int]int64{}
	for id, seq := range latest {
		partition := int(id / devicesPerPartition)
		positions[partition] = max(positions[partition], seq)
	}
	for partition, last := range positions {
		for seq := max(1, last-devicesPerPartition+1); seq <= last; seq++ {
			if id := int64(partition)*devicesPerPartition + seq%devicesPerPartition; latest[id] != seq {
				return violationf("key %d has record %d instead of %d in a partition that is at record %d", id, latest[id], seq, last)
			}
		}
	}
	return d.checkPositions(c, started, positions)
}

// quotes is a temporal stream table with several buckets. Like devices, it must show a prefix of each
// stream partition, although the partition's keys are on different servers. Its history must have
// every record exactly once.
type quotes struct{ devices }

// One record in largeQuoteInterval has a note of largeQuoteBytes. Its batch is too large for the Raft
// log, so the server must upload it.
const (
	largeQuoteInterval = 100
	largeQuoteBytes    = 40 << 10
)

func newQuotes(cluster Cluster, cfg Config) quotes {
	t := newTopic(cluster, cfg, "quotes", func(partition int, seq int64) string {
		record := deviceRecord(partition, seq)
		if seq%largeQuoteInterval != 0 {
			return record
		}
		note, random := make([]byte, largeQuoteBytes), rand.New(rand.NewPCG(uint64(partition), uint64(seq)))
		for i := range note {
			note[i] = 'a' + byte(random.IntN(26))
		}
		return strings.Replace(record, "}", fmt.Sprintf(`,"note":"%s"}`, note), 1)
	})
	t.options, t.committed = fmt.Sprint(t.options, ", buckets = ", cfg.MaxBuckets), true
	return quotes{devices{t}}
}

func (q quotes) setup(string) []string {
	return []string{"CREATE TABLE quotes (id int PRIMARY KEY, seq bigint, note text) WITH SYSTEM VERSIONING WITH (" + q.options + ")"}
}

func (q quotes) check(ctx context.Context, c *client) error {
	if err := q.devices.check(ctx, c); err != nil || !c.final {
		return err
	}
	return q.checkExactlyOnce(ctx, c, fmt.Sprint("id / ", devicesPerPartition), "HISTORY(quotes) GROUP BY 1 WITH SHADOWED")
}

// meters is a partial upsert table. Like devices, it has the latest record of each key. It also counts
// the records of each key, so a row depends on all earlier segments of its partition.
type meters struct{ devices }

func newMeters(cluster Cluster, cfg Config) meters {
	return meters{devices{newTopic(cluster, cfg, "meters", func(partition int, seq int64) string {
		return strings.Replace(deviceRecord(partition, seq), "}", `,"readings":1}`, 1)
	})}}
}

func (m meters) setup(string) []string {
	return []string{`CREATE TABLE meters (id int PRIMARY KEY, seq bigint, readings bigint) WITH (mode = partial_upsert, compare_by = seq,
		config = '{"upsertConfig":{"partialUpsertStrategies":{"readings":"INCREMENT"}}}', ` + m.options + ")"}
}

func (m meters) check(ctx context.Context, c *client) error {
	rows, err := c.read(ctx, "SELECT id, seq, readings FROM meters")
	if err != nil {
		return err
	}
	for _, row := range rows {
		if want := (row[1]-1)/devicesPerPartition + 1; row[2] != want {
			return violationf("key %d has counted %d instead of %d records up to record %d", row[0], row[2], want, row[1])
		}
	}
	return m.devices.check(ctx, c)
}

// byUniqueKey maps the first column of rows to the second. A repeated key is a violation.
func byUniqueKey(rows [][]int64) (map[int64]int64, error) {
	values := make(map[int64]int64, len(rows))
	for _, row := range rows {
		if other, exists := values[row[0]]; exists {
			return nil, violationf("key %d appears twice, with the values %d and %d", row[0], other, row[1])
		}
		values[row[0]] = row[1]
	}
	return values, nil
}
