//go:build integration

package clustertest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/segment/temporal/temporaltest"
)

// TestChangingRows compares replicated temporal and upsert tables with a model during kills,
// drains, rebalances, seals and merges.
func TestChangingRows(t *testing.T) {
	t.Parallel()
	c, ctx := Up(t), context.Background()
	must(t, c.Call(ctx, "POST", "/cluster/configs", []byte(`{"alluvium.merge.age":"0s","alluvium.rebalance":"off"}`), nil))
	conn, err := connect(ctx, c.Role("broker")[0].Addresses["pg"])
	must(t, err)
	defer conn.Close(ctx)
	_, err = conn.Exec(ctx, "SET read_consistency = linearizable")
	must(t, err)
	orders := newOrderStream(t, c)
	defer orders.watch(t)()

	since := time.Now()
	again := func(error) bool {
		time.Sleep(100 * time.Millisecond)
		return time.Since(since) < 3*time.Minute
	}
	for round := range scale(1, 20) {
		tables, histories := []string{"orders"}, []*temporaltest.Table(nil)
		for seed := uint64(6 * round); seed < uint64(6*round+6); seed++ {
			// Each bucket count is tested with both kinds of temporal table: one in which a row is
			// valid until the next row of its key (FORWARD), and one with explicit periods.
			buckets := [...]int{1, 2, 5}[seed%3]
			tab := temporaltest.NewTable(t, conn, fmt.Sprint("h", seed), seed, again, "replication = 2", temporaltest.Buckets(buckets))
			tab.Keys = max(tab.Keys, buckets)
			tables, histories = append(tables, tab.Name), append(histories, tab)
		}
		for _, upset := range disruptions(t, c, round, tables) {
			since = time.Now()
			upset()
			orders.send(t)
			for _, tab := range histories {
				tab.Step(t)
				tab.Check(t, uint64(len(tab.Commits)))
			}
			orders.check(t)
		}
		for _, tab := range histories {
			tab.CheckAll(t)
		}
	}
}

// disruptions returns the asynchronous disruptions to run between the steps of a round.
func disruptions(t *testing.T, c *Cluster, round int, tables []string) []func() {
	servers := c.Role("server")
	killed, drained := servers[round%len(servers)], servers[(round+1)%len(servers)]
	call := func(method, path string, body []byte) {
		until(t, method+" "+path+" succeeds", func() error {
			var refused *RejectedError
			err := c.Call(context.Background(), method, path, body, nil)
			if errors.As(err, &refused) && refused.Status == http.StatusConflict {
				// The operation is already running, or there is nothing to do.
				return nil
			}
			return err
		})
	}
	each := func(verb string) {
		for _, table := range tables {
			call("POST", "/tables/"+table+"/"+verb, nil)
		}
	}
	return []func(){
		func() {},
		func() { each("forceCommit") },
		func() { c.Kill(t, killed.Name) },
		func() { c.Start(t, killed.Name); each("forceCommit") },
		func() { call("POST", "/v1/instances/"+drained.Instance+"/drain", nil) },
		func() {
			for _, table := range tables {
				call("POST", "/v1/tasks", []byte(`{"type":"MergeRollupTask","table":"`+table+`"}`))
			}
		},
		func() { call("DELETE", "/v1/instances/"+drained.Instance+"/drain", nil); each("rebalance") },
		func() { c.Kill(t, drained.Name); c.Start(t, drained.Name) },
	}
}

// orderStream produces random order updates and tracks the latest state of each order.
type orderStream struct {
	c      *Cluster
	client *kgo.Client
	rng    *rand.Rand
	latest map[int]int64
	sent   int64
	shown  atomic.Int64 // number of keys that queries have already seen
}

func newOrderStream(t *testing.T, c *Cluster) *orderStream {
	topic := CreateTopic(t, 3)
	s := &orderStream{c: c, rng: rand.New(rand.NewPCG(1, 7)), latest: map[int]int64{}}
	must(t, execOne(context.Background(), c, s.rng,
		"CREATE TABLE orders (id int PRIMARY KEY, n bigint) WITH (stream = kafka, stream.topic = '"+
			topic.Name+"', stream.brokers = '"+
			topic.Broker+"', stream.start = smallest, stream.flush_rows = 700, mode = upsert, compare_by = n, replication = 2)"))
	var err error
	s.client, err = kgo.NewClient(kgo.SeedBrokers(topic.Broker), kgo.DefaultProduceTopic(topic.Name))
	must(t, err)
	t.Cleanup(s.client.Close)
	return s
}

// send produces 1,000 order updates. About a tenth are out of order and must not replace a newer
// update.
func (s *orderStream) send(t *testing.T) {
	var records []*kgo.Record
	for range 1000 {
		s.sent++
		id, n := s.rng.IntN(2000), s.sent
		if s.rng.IntN(10) == 0 {
			n = -n
		}
		if was, ok := s.latest[id]; !ok || n > was {
			s.latest[id] = n
		}
		records = append(records, &kgo.Record{Key: []byte(strconv.Itoa(id)), Value: fmt.Appendf(nil, `{"id":%d,"n":%d}`, id, n)})
	}
	must(t, s.client.ProduceSync(context.Background(), records...).FirstErr())
}

// check waits until the table shows the latest state of each order.
func (s *orderStream) check(t *testing.T) {
	want := [2]int64{int64(len(s.latest))}
	for id, n := range s.latest {
		want[1] += int64(id+1) * n
	}
	until(t, "the latest orders are visible", func() error {
		var got [2]int64
		if err := s.c.Query(context.Background(), "SELECT count(*), coalesce(sum((id + 1) * n), 0)::bigint FROM orders",
			&got[0], &got[1]); err != nil || got == want {
			return err
		}
		return fmt.Errorf("keys and sum are %v, want %v", got, want)
	})
	s.shown.Store(want[0])
}

// watch queries continuously. Queries may fail while a server is down, but must not return wrong
// results.
func (s *orderStream) watch(t *testing.T) (stop func()) {
	return background(t, func(ctx context.Context) {
		for i := 0; ctx.Err() == nil; i++ {
			var rows, keys int64
			least := s.shown.Load()
			_, err := s.c.QueryFrom(ctx, i, "SELECT count(*), count(DISTINCT id + 0) FROM orders", &rows, &keys)
			if err == nil && (rows != keys || keys < least) {
				s.c.Errorf(t, "%d rows of %d keys, of which there were %d before", rows, keys, least)
			}
			time.Sleep(30 * time.Millisecond)
		}
	})
}
