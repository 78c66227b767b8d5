//go:build integration

package clustertest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const insertSchema = `{"schemaName":"written","dimensionFieldSpecs":[{"name":"client","dataType":"INT"},{"name":"n","dataType":"INT"}]}`

const insertTable = `{"tableName":"written","tableType":"OFFLINE","segmentsConfig":{"schemaName":"written","replication":"%d"},
 "tableIndexConfig":{},"tenants":{},"metadata":{}}`

// TestKillsDuringInserts kills processes of every role with SIGKILL while clients insert rows.
// Acknowledged rows must be present exactly once, and unacknowledged rows at most once.
func TestKillsDuringInserts(t *testing.T) {
	t.Parallel()
	t.Run("roles apart", func(t *testing.T) { t.Parallel(); killInserts(t, Up(t), 2, scale(12, 20)) })
	t.Run("standalone", func(t *testing.T) { t.Parallel(); killInserts(t, Up(t, Standalone), 1, 10) })
}

func killInserts(t *testing.T, c *Cluster, replicas, kills int) {
	ctx := context.Background()
	must(t, c.Call(ctx, "POST", "/schemas", []byte(insertSchema), nil))
	must(t, c.Call(ctx, "POST", "/tables", fmt.Appendf(nil, insertTable, replicas), nil))
	checkReadYourWrites(t, c)
	wctx, stop := context.WithCancel(ctx)
	defer stop()
	const clients = 8
	acknowledged := make([][]int32, clients)
	var wg sync.WaitGroup
	var count atomic.Int64
	for i := range clients {
		wg.Go(func() { acknowledged[i] = insertUntil(wctx, c, i, &count) })
	}
	rng := rand.New(rand.NewPCG(uint64(time.Now().UnixNano()), 2))
	for i := range kills {
		waitProgress(t, &count, 50, time.Minute)
		victim := pick(c, rng, i)
		t.Logf("kill %d: %s after %d rows", i+1, victim, count.Load())
		c.Kill(t, victim)
		time.Sleep(time.Duration(rng.IntN(1000)) * time.Millisecond)
		c.Start(t, victim)
	}
	stop()
	wg.Wait()
	verifyInserts(t, c, acknowledged)
}

// insertUntil inserts increasing numbers, one per statement, and returns the acknowledged numbers.
// It does not retry a number after an error.
func insertUntil(ctx context.Context, c *Cluster, client int, count *atomic.Int64) (done []int32) {
	for n := int32(0); ctx.Err() == nil; {
		conn, err := connect(ctx, c.Role("broker")[client%len(c.Role("broker"))].Addresses["pg"])
		if err != nil {
			time.Sleep(50 * time.Millisecond)
			continue
		}
		for ; ctx.Err() == nil; n++ {
			// Do not use ctx: canceling the statement would leave its outcome unknown.
			sctx, cancel := context.WithTimeout(context.Background(), 40*time.Second)
			_, err := conn.Exec(sctx, "INSERT INTO written (client, n) VALUES ($1, $2)", int32(client), n)
			cancel()
			if err != nil {
				n++
				break
			}
			done = append(done, n)
			count.Add(1)
		}
		conn.Close(context.Background())
	}
	return done
}

// verifyInserts checks the table against the acknowledged inserts. It polls, because one broker may
// briefly lag behind the commits of another.
func verifyInserts(t *testing.T, c *Cluster, acknowledged [][]int32) {
	t.Helper()
	var there map[[2]int32]int
	until(t, "all acknowledged rows are visible", func() (err error) {
		if there, err = written(c); err != nil {
			return err
		}
		if lost := missing(there, acknowledged); len(lost) > 0 {
			return fmt.Errorf("%d rows are lost, among them %q", len(lost), lost[:min(len(lost), 20)])
		}
		return nil
	})
	for row, times := range there {
		if times != 1 {
			t.Errorf("row %v is there %d times", row, times)
		}
	}
	n := 0
	for _, list := range acknowledged {
		n += len(list)
	}
	t.Logf("%d rows, of which %d were acknowledged", len(there), n)
}

// missing lists the acknowledged rows that the table lacks.
func missing(there map[[2]int32]int, acknowledged [][]int32) (out []string) {
	for client, list := range acknowledged {
		for _, x := range list {
			if there[[2]int32{int32(client), x}] == 0 {
				out = append(out, fmt.Sprintf("row %d of client %d", x, client))
			}
		}
	}
	return out
}

// written returns the number of times that each row occurs in the table.
func written(c *Cluster) (map[[2]int32]int, error) {
	ctx := context.Background()
	conn, err := connect(ctx, c.Role("broker")[0].Addresses["pg"])
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	rows, err := conn.Query(ctx, "SELECT client, n FROM written")
	if err != nil {
		return nil, err
	}
	out := map[[2]int32]int{}
	for rows.Next() {
		var row [2]int32
		if err := rows.Scan(&row[0], &row[1]); err != nil {
			return nil, err
		}
		out[row]++
	}
	return out, rows.Err()
}
