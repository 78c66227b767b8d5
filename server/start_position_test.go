package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// A table that starts at "largest" reads the records that follow its creation, however late it can list the stream.
func TestLargestWithLateDiscovery(t *testing.T) {
	const create = "CREATE TABLE t (n int PRIMARY KEY) WITH (mode = upsert, replication = 1, " +
		"stream = kafka, stream.topic = 't', stream.brokers = 'none:1', stream.start = largest%s)"
	f := func(name string, before func(c *cluster), after func(c *cluster, exec func(sql string))) {
		for kind, options := range map[string]string{"direct": "", "transactional": ", stream.writable = true"} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				testutil.VirtualTime(t, func(t *testing.T) {
					c := newController(t, 1)
					c.start()
					c.serveController()
					conn := connectBroker(t, &writeSteps{Controller: c.ctl, c: c})
					exec := func(sql string) {
						if _, err := conn.Exec(t.Context(), sql); err != nil {
							t.Fatal(err)
						}
					}
					c.add(0, 0, 1)
					time.Sleep(time.Second)
					before(c)
					exec(fmt.Sprintf(create, options))
					after(c, exec)
					time.Sleep(time.Minute)
					c.add(0, 2, 1)
					awaitResult(t, conn, "SELECT string_agg(n::text, ' ' ORDER BY n) FROM t", "1 2\n")
				})
			})
		}
	}
	f("missing", func(c *cluster) { c.stream.Delete() }, func(c *cluster, _ func(string)) {
		time.Sleep(time.Minute + time.Millisecond)
		c.stream.Recreate(1)
		c.stream.AddRecord(0, ingest.Record{Value: []byte(`{"n":1}`), Timestamp: 1}) // producers can set any timestamp
	})
	f("created while the server is down", func(c *cluster) { c.stream.Delete() }, func(c *cluster, _ func(string)) {
		time.Sleep(time.Minute)
		c.srv.Close()
		c.stream.Recreate(1)
		c.stream.AddRecord(0, ingest.Record{Value: []byte(`{"n":1}`), Timestamp: 1})
		c.loseDisk()
	})
	f("missing, then replaced by an existing topic", func(c *cluster) { c.stream.Delete() }, func(c *cluster, exec func(string)) {
		time.Sleep(time.Minute)
		c.srv.Close()
		c.stream.Recreate(1)
		c.add(0, 0, 1)
		time.Sleep(time.Second)
		exec("ALTER TABLE t SET (stream.topic = 'other')")
		c.add(0, 1, 1)
		time.Sleep(time.Minute)
		c.start()
	})
	startCheckOnly := func(c *cluster) {
		c.srv.Close()
		c.open = func() ingest.Source { return checkOnlyStream{c.stream} }
		c.start()
		time.Sleep(time.Minute)
	}
	startListing := func(c *cluster) {
		c.srv.Close()
		c.open = nil
		c.loseDisk()
	}
	addBackdated := func(c *cluster, exec func(string)) {
		c.stream.AddRecord(0, ingest.Record{Value: []byte(`{"n":1}`), Timestamp: 1})
		time.Sleep(time.Minute)
		exec("ALTER TABLE t SET (stream.brokers = 'other:1')") // must not move the start
		startListing(c)
	}
	f("unreachable after the check", startCheckOnly, addBackdated)
	f("unreachable after the check of another topic", startCheckOnly, func(c *cluster, exec func(string)) {
		c.add(0, 0, 1)
		exec("ALTER TABLE t SET (stream.topic = 'other')")
		addBackdated(c, exec)
	})
	f("partition added before the first listing", startCheckOnly, func(c *cluster, exec func(string)) {
		c.stream.AddPartition(1)
		c.stream.AddRecord(1, ingest.Record{Value: []byte(`{"n":1}`), Timestamp: 1})
		exec("ALTER TABLE t SET (stream.brokers = 'other:1')")
		startListing(c)
	})
	f("reported missing by a stale broker", startCheckOnly, func(c *cluster, _ func(string)) {
		c.add(0, 1, 1)
		c.stream.Fail(ingest.ErrNoStream)
		startListing(c)
		time.Sleep(time.Minute)
		c.stream.Fail(nil)
	})
	f("former topic reported missing after the change", func(c *cluster) { c.srv.Close() }, func(c *cluster, exec func(string)) {
		c.stream.Delete()
		deliverReport := c.link.partitions.hold(c.t)
		c.start()
		time.Sleep(time.Second)
		c.stream.Recreate(1)
		c.add(0, 0, 1)
		exec("ALTER TABLE t SET (stream.topic = 'other')")
		c.stream.AddRecord(0, ingest.Record{Value: []byte(`{"n":1}`), Timestamp: 1})
		c.stream.Fail(errors.New("connection refused"))
		deliverReport()
		time.Sleep(time.Minute)
		c.stream.Fail(nil)
	})
	f("missing when its settings change", func(c *cluster) {
		c.stream.Delete()
		startCheckOnly(c)
	}, func(c *cluster, exec func(string)) {
		exec("ALTER TABLE t SET (stream.brokers = 'other:1')")
		c.stream.Recreate(1)
		c.stream.AddRecord(0, ingest.Record{Value: []byte(`{"n":1}`), Timestamp: 1})
		startListing(c)
	})
	f("start changed without a check", startCheckOnly, func(c *cluster, exec func(string)) {
		exec("ALTER TABLE t SET (stream.start = smallest)")
		c.add(0, 7, 1)
		c.srv.Close()
		time.Sleep(time.Minute)
		exec("ALTER TABLE t SET (stream.start = largest)")
		time.Sleep(time.Minute)
		c.add(0, 1, 1)
		startListing(c)
	})
	f("branched before the first listing", startCheckOnly, func(c *cluster, exec func(string)) {
		c.add(0, 1, 1)
		time.Sleep(time.Minute)
		c.post("/v1/tables/t/branch", `{"name":"twin"}`, http.StatusOK)
		exec("DROP TABLE t")
		exec("ALTER TABLE twin RENAME TO t")
		startListing(c)
	})
	f("undropped before the first listing", startCheckOnly, func(c *cluster, exec func(string)) {
		c.dropAndUndrop("t", func() { time.Sleep(time.Minute) })
		addBackdated(c, exec)
	})
	f("unreachable", func(c *cluster) {
		c.srv.Close() // CREATE TABLE would reject the error
	}, func(c *cluster, _ func(string)) {
		c.stream.Fail(errors.New("connection refused"))
		c.start()
		time.Sleep(time.Minute)
		c.add(0, 1, 1)
		c.stream.Fail(nil)
	})
	f("altered while the server is down", func(c *cluster) { c.srv.Close() }, func(c *cluster, exec func(string)) {
		time.Sleep(time.Minute)
		c.add(0, 1, 1)
		time.Sleep(time.Minute)
		exec("ALTER TABLE t ADD COLUMN s text")
		exec("ALTER TABLE t SET (stream.brokers = 'other:1')")
		c.start()
	})
}

// checkOnlyStream is reachable for the check of DDL, which has a deadline, but not for partition discovery.
type checkOnlyStream struct{ ingest.Source }

func (s checkOnlyStream) Partitions(ctx context.Context) ([]ingest.Partition, error) {
	if _, ok := ctx.Deadline(); !ok {
		return nil, errors.New("connection refused")
	}
	return s.Source.Partitions(ctx)
}
