package controller

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
)

// fakeBroker counts requests and responds with a configurable handler.
type fakeBroker struct {
	*httptest.Server
	requests atomic.Int32
	act      atomic.Pointer[http.HandlerFunc]
}

func newFakeBroker(t *testing.T, n *testNode, id string, tags ...string) *fakeBroker {
	b := &fakeBroker{}
	b.Server = serveHTTP(memnet.Listen(), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b.requests.Add(1)
		io.Copy(io.Discard, r.Body)
		if act := b.act.Load(); act != nil {
			(*act)(w, r)
			return
		}
		io.WriteString(w, id)
	}))
	t.Cleanup(b.Close)
	host, port := lookup.SplitAddr(b.Listener.Addr().String())
	register(t, n, &pb.Instance{Id: id, Role: pb.Role_ROLE_BROKER, Host: host, Port: port, HttpAddr: b.Listener.Addr().String(), Tags: tags})
	return b
}

func (b *fakeBroker) setHandler(f http.HandlerFunc) { b.act.Store(&f) }

// hangUp closes the connection without a response, like a killed process.
func hangUp(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

// After a broker dies, only read-only statements are retried.
func TestOnlyReadOnlyQueriesAreRetried(t *testing.T) {
	testutil.VirtualTime(t, testOnlyReadOnlyQueriesAreRetried)
}

func testOnlyReadOnlyQueriesAreRetried(t *testing.T) {
	n := startSingleNode(t, func(c *Config) {
		c.ReadsOnly = func(sql string) bool { return strings.HasPrefix(sql, "select") }
	})
	lost, well := newFakeBroker(t, n, "Broker_a"), newFakeBroker(t, n, "Broker_b")
	ask := func(sql string) (status int) {
		t.Helper()
		status, _ = n.call(t, "POST", "/sql", `{"sql":"`+sql+`","queryOptions":{"dialect":"postgres"}}`) // as the console sends it
		return status
	}
	lost.setHandler(hangUp)
	for range 4 {
		if status := ask("select 1"); status != 200 {
			t.Errorf("query with one broker down: status %d", status)
		}
	}
	well.requests.Store(0)
	lost.requests.Store(0)
	failed := int32(0)
	for range 4 {
		if ask("insert into t values (1)") != 200 {
			failed++
		}
	}
	if failed == 0 || lost.requests.Load() != failed || well.requests.Load() != 4-failed {
		t.Errorf("%d of 4 inserts failed; the lost broker got %d, the other %d", failed, lost.requests.Load(), well.requests.Load())
	}
	lost.setHandler(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(503) }) // still starting, so nothing was executed
	for range 4 {
		if status := ask("insert into t values (1)"); status != 200 {
			t.Errorf("insert with one broker not ready: status %d", status)
		}
	}
	lost.setHandler(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(api.SQLStateHeader, "08007") // the commit may have succeeded
		w.WriteHeader(503)
	})
	if a, b := ask("insert into t values (1)"), ask("insert into t values (2)"); a != 503 && b != 503 {
		t.Error("an insert with an unknown outcome was repeated on another broker")
	}
	lost.setHandler(func(w http.ResponseWriter, _ *http.Request) {
		w.Write(make([]byte, 1<<20))
		panic(http.ErrAbortHandler)
	})
	for range 2 {
		res, err := n.http.Client().Post(n.http.URL+"/sql", "application/json", strings.NewReader(`{"sql":"select 1"}`))
		if err != nil {
			t.Fatal(err)
		}
		if raw, err := io.ReadAll(res.Body); err == nil && len(raw) > 100 {
			t.Error("a truncated response was forwarded as complete")
		}
		res.Body.Close()
	}
}

// tableWatcher records the tables that a broker's watch received.
type tableWatcher struct {
	mu     sync.Mutex
	tables map[string]string // by table: "own" if this broker serves it, else its tenant
}

func (w *tableWatcher) take(ev *pb.WatchEvent) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range ev.Changes {
		if t := c.GetTable(); t != nil {
			w.tables[t.Name] = "own"
			if c.Hidden {
				w.tables[t.Name] = clusterstate.BrokerTenant(t)
			}
		}
	}
	return nil
}

func (w *tableWatcher) of(table string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.tables[table]
}

// TestBrokerTenants assigns a table to one broker tenant and then moves it to another.
func TestBrokerTenants(t *testing.T) { testutil.VirtualTime(t, testBrokerTenants) }

func testBrokerTenants(t *testing.T) {
	n := startSingleNode(t, func(c *Config) {
		c.TableNames = func(sql string) ([]string, error) { return []string{"events_REALTIME"}, nil }
	})
	newFakeBroker(t, n, "Broker_a", "a")
	newFakeBroker(t, n, "Broker_b", "b_BROKER")
	register(t, n, serverInstance("Server_1", 1))
	var told [2]tableWatcher
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	for i, id := range []string{"Broker_a", "Broker_b"} {
		told[i].tables = map[string]string{}
		all.Go(func() { n.Watch(ctx, &pb.WatchRequest{InstanceId: id, Broker: &pb.Instance{Id: id}}, told[i].take) })
	}
	f := func(method, path, body string, status int, want string) {
		t.Helper()
		if got, answer := n.call(t, method, path, body); got != status || !strings.Contains(answer, want) {
			t.Errorf("%s %s: %d %s, want %d with %s", method, path, got, answer, status, want)
		}
	}
	on := func(tenant string) string {
		return strings.Replace(testTable, `"tableType"`, `"tenants":{"broker":"`+tenant+`"},"tableType"`, 1)
	}
	f("POST", "/schemas", testSchema, 200, "")
	f("POST", "/tables", on("c"), 422, "no broker has tag c_BROKER")
	f("POST", "/tables", on("a"), 200, "")
	f("PUT", "/tables/events", on("c"), 422, "no broker has tag c_BROKER")
	f("POST", "/cluster/configs", `{"alluvium.broker.linger":"0s"}`, 200, "")
	check := func(broker, a, b string) {
		t.Helper()
		for range 3 {
			f("POST", "/sql", `{"sql":"select * from events"}`, 200, broker)
		}
		f("GET", "/v2/brokers/tables/events?state=ONLINE", "", 200, `[{"instanceName":"`+broker+`"`)
		f("GET", "/brokers/tables", "", 200, `{"events":["`+broker+`"]}`)
		eventually(t, "each broker knows whose the table is", func() bool { return told[0].of("events") == a && told[1].of("events") == b })
	}
	check("Broker_a", "own", "a")
	f("PUT", "/tables/events", on("b"), 200, "")
	check("Broker_b", "b", "own")
	f("PUT", "/instances/Broker_a/updateTags?tags=a,b", "", 200, "")
	eventually(t, "a broker with both tags has the table as well", func() bool { return told[0].of("events") == "own" })

	// Brokers of the same tenant share quotas.
	register(t, n, &pb.Instance{Id: "Broker_c", Role: pb.Role_ROLE_BROKER, Tags: []string{"c"}})
	if a, c := n.liveness.CountPeerBrokers("Broker_a"), n.liveness.CountPeerBrokers("Broker_c"); a != 2 || c != 1 {
		t.Errorf("%d and %d brokers share quotas", a, c)
	}
	// Clients are not sent to a broker that is about to stop.
	if _, err := n.Heartbeat(ctx, &pb.HeartbeatRequest{InstanceId: "Broker_b", Draining: true}); err != nil {
		t.Fatal(err)
	}
	var online []string
	n.get(t, "/brokers/tables/events?state=ONLINE", &online)
	if !slices.Equal(online, []string{"Broker_a"}) {
		t.Errorf("brokers %v", online)
	}
}

// Clients send their passwords to the listed brokers, so an operator must not be able to add a host.
func TestAnnouncedBrokerIsNotListed(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, func(*Config) {})
		newFakeBroker(t, n, "Broker_a", "DefaultTenant_BROKER")
		if status, body := n.call(t, "POST", "/instances", `{"host":"elsewhere","port":8099,"type":"BROKER","tags":["DefaultTenant_BROKER"]}`); status != 200 {
			t.Fatal(status, body)
		}
		if _, body := n.call(t, "GET", "/v2/brokers/tenants/DefaultTenant", ""); !strings.Contains(body, "Broker_a") || strings.Contains(body, "elsewhere") {
			t.Error(body)
		}
	})
}
