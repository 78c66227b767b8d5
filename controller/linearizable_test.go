package controller

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/settings"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
)

// gate blocks connections while it is closed, to simulate a paused or partitioned controller.
type gate struct {
	mu     sync.Mutex
	opened chan struct{} // closed to release blocked connections; nil while the gate is open
}

func (g *gate) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.opened == nil {
		g.opened = make(chan struct{})
	}
}

func (g *gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.opened != nil {
		close(g.opened)
		g.opened = nil
	}
}

func (g *gate) pass() {
	g.mu.Lock()
	opened := g.opened
	g.mu.Unlock()
	if opened != nil {
		<-opened
	}
}

// gatedListener accepts connections whose reads and writes block while the gate g is closed.
type gatedListener struct {
	net.Listener
	g *gate
}

func (l gatedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return gatedConn{c, l.g}, err
}

type gatedConn struct {
	net.Conn
	g *gate
}

func (c gatedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.g.pass()
	return n, err
}

func (c gatedConn) Write(p []byte) (int, error) {
	c.g.pass()
	return c.Conn.Write(p)
}

// registerOp is a read or write of a register, which the test implements as a cluster setting.
type registerOp struct {
	key   string
	write string // the value to write; "" for a read
}

var registerModel = porcupine.Model{
	Partition: func(h []porcupine.Operation) [][]porcupine.Operation {
		byKey := map[string][]porcupine.Operation{}
		for _, op := range h {
			k := op.Input.(registerOp).key
			byKey[k] = append(byKey[k], op)
		}
		var out [][]porcupine.Operation
		for _, ops := range byKey {
			out = append(out, ops)
		}
		return out
	},
	Init: func() any { return "" },
	Step: func(st, in, out any) (bool, any) {
		if op := in.(registerOp); op.write != "" {
			return true, op.write
		}
		return out.(string) == st.(string), st
	},
}

// history records the clients' operations for the linearizability check.
type history struct {
	mu    sync.Mutex
	ops   []porcupine.Operation
	start time.Time
	http  *http.Client
}

func (h *history) reads() (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, op := range h.ops {
		if op.Input.(registerOp).write == "" {
			n++
		}
	}
	return n
}

func (h *history) add(client int, in registerOp, call time.Duration, out string, known bool) {
	end := time.Since(h.start)
	if !known {
		end = 1 << 60 // a failed write may take effect at any later time, or never
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops = append(h.ops, porcupine.Operation{ClientId: client, Input: in, Call: int64(call), Output: out, Return: int64(end)})
}

var registers = []string{settings.ReassignGrace, settings.LoadExpiry, settings.SnapshotRetention}

// client reads and writes random cluster settings through random controllers until ctx is done, and
// records each operation in the history.
func (h *history) client(ctx context.Context, id int, urls func() []string) {
	rng := rand.New(rand.NewPCG(uint64(id), 7))
	for n := 1; ctx.Err() == nil; n++ {
		all := urls()
		url := all[rng.IntN(len(all))] + "/cluster/configs"
		op := registerOp{key: registers[rng.IntN(len(registers))]}
		method, body := "GET", ""
		if rng.IntN(2) == 0 {
			op.write = fmt.Sprintf("%dms", id*1_000_000+n)
			method, body = "POST", fmt.Sprintf(`{%q:%q}`, op.key, op.write)
		}
		call := time.Since(h.start)
		rctx, cancel := context.WithTimeout(ctx, 3*time.Second)
		value, status := ask(rctx, h.http, method, url, body, op.key)
		cancel()
		switch {
		case op.write == "" && status == http.StatusOK:
			h.add(id, op, call, value, true)
		case op.write != "":
			h.add(id, op, call, "", status == http.StatusOK)
		}
		time.Sleep(time.Duration(rng.IntN(10)) * time.Millisecond)
	}
}

func ask(ctx context.Context, client *http.Client, method, url, body, key string) (value string, status int) {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return "", 0
	}
	req.Header.Set(httpapi.LatestHeader, httpapi.LatestValue)
	res, err := client.Do(req)
	if err != nil {
		return "", 0
	}
	defer res.Body.Close()
	raw, err := io.ReadAll(res.Body)
	var doc map[string]any
	if err != nil || method == "GET" && json.Unmarshal(raw, &doc) != nil {
		return "", 0
	}
	value, _ = doc[key].(string)
	return value, res.StatusCode
}

// TestLinearizable reads and writes settings on all controllers while leaders are killed, paused
// and partitioned, and checks that the history is linearizable. ALLUVIUM_LINEARIZABLE sets a longer
// duration.
func TestLinearizable(t *testing.T) {
	testutil.SlowUnlessRace(t)
	t.Parallel() // uses real rather than virtual time, so that requests overlap
	length := 6 * time.Second
	if d, err := time.ParseDuration(os.Getenv("ALLUVIUM_LINEARIZABLE")); err == nil {
		length = d
	}
	gates := map[string]*gate{}
	nodes := startThreeVoters(t, func(c *Config) {
		g := &gate{}
		gates[c.ID], c.DataDir, c.RaftListener = g, t.TempDir(), gatedListener{c.RaftListener, g}
		c.dial = func(addr string, _ time.Duration) (net.Conn, error) {
			g.pass()
			conn, err := memnet.Dial(context.Background(), addr)
			if err != nil {
				return nil, err
			}
			return gatedConn{conn, g}, nil
		}
	})
	defer func() {
		for _, g := range gates {
			g.open()
		}
	}()
	h := &history{start: time.Now(), http: &http.Client{Transport: &http.Transport{DialContext: memnet.DialContext}}}
	defer h.http.CloseIdleConnections()
	// Give every setting a known initial value.
	for _, key := range registers {
		if value, status := ask(t.Context(), h.http, "POST", nodes[0].http.URL+"/cluster/configs",
			fmt.Sprintf(`{%q:"1ms"}`, key), key); status != http.StatusOK {
			t.Fatalf("%s: %d %s", key, status, value)
		}
		h.add(0, registerOp{key, "1ms"}, 0, "", true)
	}
	var mu sync.Mutex
	urls := func() (out []string) {
		mu.Lock()
		defer mu.Unlock()
		for _, n := range nodes {
			out = append(out, n.http.URL)
		}
		return out
	}
	// On a slow machine, the run continues until enough reads have been answered.
	const minReads = 20
	ctx, cancel := context.WithTimeout(t.Context(), length+testutil.Timeout)
	defer cancel()
	end := time.Now().Add(length)
	var clients sync.WaitGroup
	for id := 1; id <= 5; id++ {
		clients.Go(func() { h.client(ctx, id, urls) })
	}
	for fault := 0; ctx.Err() == nil && (time.Now().Before(end) || h.reads() < minReads); fault++ {
		time.Sleep(700 * time.Millisecond)
		l := leader(t, nodes)
		if fault%3 < 2 {
			// Pause the leader's Raft traffic, alternating between a short and a long pause.
			gates[l.id].close()
			time.Sleep(time.Duration(1+fault%3*4) * 200 * time.Millisecond)
			gates[l.id].open()
			continue
		}
		l.stop()
		cfg := l.cfg
		g := gates[l.id]
		cfg.RaftListener, cfg.GRPCListener = gatedListener{memnet.ListenAt(l.raftL.Addr().String()), g}, memnet.ListenAt(l.grpcL.Addr().String())
		again := start(t, cfg)
		mu.Lock()
		for i := range nodes {
			if nodes[i] == l {
				nodes[i] = again
			}
		}
		mu.Unlock()
	}
	cancel()
	clients.Wait()
	reads := h.reads()
	t.Logf("%d operations, %d of them reads", len(h.ops), reads)
	if reads < minReads {
		t.Error("too few reads were answered to prove anything")
	}
	if res := porcupine.CheckOperationsTimeout(registerModel, h.ops, time.Minute); res == porcupine.Illegal {
		t.Error("the history is not linearizable")
	}
}
