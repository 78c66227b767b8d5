//go:build integration

package clustertest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

const killSchema = `{"schemaName":"kills",
 "dimensionFieldSpecs":[{"name":"userID","dataType":"STRING"},{"name":"department","dataType":"STRING"},{"name":"seq","dataType":"LONG"}],
 "metricFieldSpecs":[{"name":"price","dataType":"INT"}],
 "dateTimeFieldSpecs":[{"name":"arrival","dataType":"TIMESTAMP","format":"TIMESTAMP","granularity":"1:MILLISECONDS"}]}`

const killTable = `{"tableName":"kills","tableType":"REALTIME",
 "segmentsConfig":{"timeColumnName":"arrival","schemaName":"kills","replication":"1"},
 "tableIndexConfig":{"invertedIndexColumns":["department"],"streamConfigs":{
  "streamType":"kafka","stream.kafka.topic.name":"%s","stream.kafka.broker.list":"%s",
  "stream.kafka.decoder.class.name":"json","stream.kafka.consumer.prop.auto.offset.reset":"smallest",
  "realtime.segment.flush.threshold.rows":"15000","realtime.segment.flush.threshold.time":"8s"}},
 "ingestionConfig":{"transformConfigs":[{"columnName":"arrival","transformFunction":"__metadata$recordTimestamp"}]},
 "tenants":{},"metadata":{}}`

// killTableConfig returns the config of the table "kills", which consumes a topic.
func killTableConfig(topic Topic) string { return fmt.Sprintf(killTable, topic.Name, topic.Broker) }

// createKillTable creates the table "kills" and its topic. edits are pairs of an old and a new
// string to replace in the table's config.
func createKillTable(t *testing.T, c *Cluster, edits ...string) Topic {
	t.Helper()
	topic := CreateTopic(t, 4)
	must(t, c.Call(t.Context(), "POST", "/schemas", []byte(killSchema), nil))
	must(t, c.Call(t.Context(), "POST", "/tables", []byte(strings.NewReplacer(edits...).Replace(killTableConfig(topic))), nil))
	return topic
}

// TestKillLoop kills processes of every role with SIGKILL at random times during ingestion and
// queries. The row count must never decrease. At the end, the table's row count, sum and partition
// offsets must match the records that Kafka acknowledged.
func TestKillLoop(t *testing.T) {
	t.Parallel()
	t.Run("roles apart", func(t *testing.T) { t.Parallel(); killLoop(t, Up(t)) })
	t.Run("standalone", func(t *testing.T) { t.Parallel(); killLoop(t, Up(t, Standalone)) })
}

func killLoop(t *testing.T, c *Cluster) {
	kills := scale(16, 30)
	var ledger Ledger
	stopProducer := startProducer(t, createKillTable(t, c), 3000, &ledger)
	var asked, failed atomic.Int64
	stopQueries := background(t, func(ctx context.Context) { watchQueries(ctx, c, &ledger, &asked, &failed, t) })

	waitRows(t, c, 5000, time.Minute)
	rng := rand.New(rand.NewPCG(uint64(time.Now().UnixNano()), 1))
	for i := range kills {
		victim := pick(c, rng, i)
		t.Logf("kill %d: %s after %d rows", i+1, victim, ledger.Records.Load())
		c.Kill(t, victim)
		time.Sleep(time.Duration(rng.IntN(2000)) * time.Millisecond)
		c.Start(t, victim)
		time.Sleep(time.Duration(rng.IntN(3000)) * time.Millisecond)
	}
	stopQueries()
	stopProducer()
	t.Logf("produced %d records; %d queries, %d failed", ledger.Records.Load(), asked.Load(), failed.Load())
	verify(t, c, &ledger)
}

// pick chooses the next process to kill. It cycles through the roles and picks a random instance of
// the role.
func pick(c *Cluster, rng *rand.Rand, i int) string {
	role := []string{"server", "controller", "server", "broker"}[i%4]
	ps := c.Role(role)
	return ps[rng.IntN(len(ps))].Name
}

// watchQueries polls the row count, which may lag, but must never decrease or exceed the records
// sent.
func watchQueries(ctx context.Context, c *Cluster, l *Ledger, asked, failed *atomic.Int64, t *testing.T) {
	for last := int64(0); ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		var n int64
		err := c.Query(ctx, "SELECT count(*) FROM kills", &n)
		asked.Add(1)
		if err != nil {
			failed.Add(1)
			continue
		}
		if n < last {
			t.Errorf("count(*) = %d after %d", n, last)
		}
		last = n
		if most := l.Records.Load() + 20_000; n > most {
			t.Errorf("count(*) = %d, but only about %d records were sent", n, most)
		}
	}
}

// watchAvailability counts the rows of "kills" until stop is called. No query may fail, and the
// count may never decrease.
func watchAvailability(t *testing.T, c *Cluster, asked *atomic.Int64) (stop func()) {
	return background(t, func(ctx context.Context) {
		for last := int64(0); ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			var n int64
			if err := c.Query(context.WithoutCancel(ctx), "SELECT count(*) FROM kills", &n); err != nil {
				c.Errorf(t, "after %d queries: %v", asked.Load(), err)
				continue
			}
			if n < last {
				c.Errorf(t, "count(*) = %d after %d", n, last)
			}
			last = n
			asked.Add(1)
		}
	})
}

func waitRows(t *testing.T, c *Cluster, want int64, limit time.Duration) {
	t.Helper()
	waitCount(t, c, "SELECT count(*) FROM kills", want, limit)
}

// waitCount waits until a query returns a count of at least want.
func waitCount(t *testing.T, c *Cluster, query string, want int64, limit time.Duration) {
	t.Helper()
	untilWithin(t, limit, fmt.Sprintf("%q returns at least %d", query, want), func() error {
		var n int64
		if err := c.Query(t.Context(), query, &n); err != nil || n >= want {
			return err
		}
		return fmt.Errorf("it returns %d", n)
	})
}

// waitProgress waits until clients have increased a counter by n.
func waitProgress(t *testing.T, counter *atomic.Int64, n int64, limit time.Duration) {
	t.Helper()
	before := counter.Load()
	untilWithin(t, limit, fmt.Sprintf("%d more statements succeed", n), func() error {
		if done := counter.Load() - before; done < n {
			return fmt.Errorf("%d have succeeded", done)
		}
		return nil
	})
}

func verify(t *testing.T, c *Cluster, l *Ledger) {
	t.Helper()
	waitRows(t, c, l.Records.Load(), 2*time.Minute)
	time.Sleep(2 * time.Second) // give duplicate rows time to appear
	var n, sum, distinct int64
	must(t, c.Query(context.Background(), "SELECT count(*), sum(price)::bigint, count(DISTINCT seq) FROM kills", &n, &sum, &distinct))
	if n != l.Records.Load() || sum != l.Price.Load() || distinct != n {
		t.Errorf("table holds %d rows, price %d, %d distinct; produced %d, price %d", n, sum, distinct, l.Records.Load(), l.Price.Load())
	}
	auditTable(t, c, "kills")
	for p, next := range l.Next {
		var rows int64
		must(t, c.Query(context.Background(), fmt.Sprintf("SELECT count(*) FROM kills WHERE _partition = %d", p), &rows))
		if rows != next {
			t.Errorf("partition %d: %d rows, the stream has %d records", p, rows, next)
		}
	}
}

func auditTable(t *testing.T, c *Cluster, table string) {
	t.Helper()
	cmd := exec.Command(filepath.Join(c.Root, "bin/alluvium"), "table", "verify", table,
		"--controller", "http://"+c.Role("controller")[0].Addresses["http"])
	cmd.Env = append(os.Environ(), "ALLUVIUM_PASSWORD="+Password)
	out, err := cmd.CombinedOutput()
	t.Logf("audit:\n%s", out)
	if err != nil {
		t.Errorf("table verify: %v", err)
	}
}
