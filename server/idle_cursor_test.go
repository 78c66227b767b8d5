package server

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/broker/scatter"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
)

// The fragment of an idle cursor waits for the broker to take its next batch, where cancellation does not reach it.
func TestIdleCursorYieldsServerMemory(t *testing.T) {
	for _, remote := range []bool{false, true} {
		t.Run(fmt.Sprint("remote=", remote), func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) { testIdleCursorYieldsServerMemory(t, remote) })
		})
	}
}

func testIdleCursorYieldsServerMemory(t *testing.T, remote bool) {
	c := newController(t, 1)
	c.memory = resource.NewPool(256 << 20)
	c.start()
	dialer := scatter.NewDialer(testSecret, api.WithDialer(memnet.Dial))
	defer dialer.Close()
	var servers scatter.Servers = dialer
	if !remote {
		servers = scatter.Local{ID: c.srv.ID(), S: c.srv, Others: dialer}
	}
	conn := connectTo(t, c.ctl, servers)
	for _, sql := range []string{
		"CREATE TABLE t AS SELECT i FROM generate_series(1, 100000) i",
		"BEGIN", "DECLARE c CURSOR FOR SELECT repeat(i::text, 100) FROM t", "FETCH c",
	} {
		if _, err := conn.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(time.Second)
	held := c.memory.Used()
	if held == 0 {
		t.Fatal("the cursor holds no memory")
	}
	// Fill the pool with statements that each hold less than the cursor, and have no user who could overdraw it.
	for range c.memory.Size() / (held / 4) {
		other := c.memory.Open(context.Background(), 0, func(error) {})
		defer other.Close()
		if err := other.Reserve(held / 4); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := conn.Exec(t.Context(), "FETCH ALL c"); err == nil {
		t.Error("the cursor has not lost its memory")
	}
}
