//go:build integration

package clustertest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// snapshotQueries compute fingerprints of a stream table and of a table that is written with SQL.
var snapshotQueries = []string{
	"SELECT concat_ws('|', count(*), sum(seq), count(DISTINCT userID), sum(price)) FROM kills",
	"SELECT concat_ws('|', count(*), sum(n), min(client), bit_xor(n * 31 + client)) FROM written",
	"SELECT concat_ws('|', count(*), sum(w.n), (SELECT count(*) FROM kills)) FROM kills k JOIN written w ON k.price = w.n",
}

type snapshotAnswer struct{ query, token, rows string }

// TestSnapshots records results during writes, deletes, merges and kills. Every broker must
// reproduce them from their snapshots until these expire, and then return an error.
func TestSnapshots(t *testing.T) {
	t.Parallel()
	c, ctx := Up(t), context.Background()
	must(t, c.Call(ctx, "POST", "/cluster/configs", []byte(`{"alluvium.merge.age":"5s"}`), nil))
	topic := createKillTable(t, c, `"15000"`, `"800"`)
	must(t, c.Call(ctx, "POST", "/schemas", []byte(insertSchema), nil))
	must(t, c.Call(ctx, "POST", "/tables", fmt.Appendf(nil, insertTable, 2), nil))
	var ledger Ledger
	startProducer(t, topic, 500, &ledger)
	waitRows(t, c, 500, 2*time.Minute)

	rng := rand.New(rand.NewPCG(uint64(time.Now().UnixNano()), 3))
	var taken []snapshotAnswer
	for round := range 30 {
		change := fmt.Sprintf("INSERT INTO written (client, n) SELECT %d, g %% 1000 FROM generate_series(1, %d) g", round, 1+rng.IntN(3000))
		switch rng.IntN(4) {
		case 0:
			change = fmt.Sprintf("DELETE FROM written WHERE n %% 11 = %d", rng.IntN(11))
		case 1:
			change = fmt.Sprintf("UPDATE written SET n = n + 1 WHERE n %% 13 = %d", rng.IntN(13))
		}
		until(t, change+" succeeds", func() error { return execOne(ctx, c, rng, change) })
		if round%10 == 9 {
			must(t, c.Call(ctx, "POST", "/tables/written/forceCommit", nil, nil))
		}
		if round%3 == 2 {
			victim := pick(c, rng, round/3)
			t.Logf("round %d: %s is killed", round, victim)
			c.Kill(t, victim)
			c.Start(t, victim)
		}
		until(t, "a query returns a result and its snapshot", func() error {
			a := snapshotAnswer{query: snapshotQueries[round%len(snapshotQueries)]}
			conn, err := connect(ctx, brokerAddr(c, rng))
			if err != nil {
				return err
			}
			defer conn.Close(ctx)
			if err := conn.QueryRow(ctx, a.query).Scan(&a.rows); err != nil {
				return err
			}
			if err := conn.QueryRow(ctx, "SHOW last_snapshot").Scan(&a.token); err != nil {
				return err
			}
			taken = append(taken, a)
			return nil
		})
		for range 4 {
			checkSnapshot(t, c, rng, &taken[rng.IntN(len(taken))])
		}
	}
	for i := range taken {
		checkSnapshot(t, c, rng, &taken[i])
	}
	must(t, c.Call(ctx, "POST", "/cluster/configs", []byte(`{"alluvium.snapshot.retention":"1s"}`), nil))
	old := &taken[0] // the segments of this snapshot have since been merged
	until(t, "the first snapshot expires", func() error {
		var rows string
		err := c.Query(ctx, old.query+" AS OF SNAPSHOT '"+old.token+"'", &rows)
		if err != nil && strings.Contains(err.Error(), sqlerr.SnapshotTooOld) && strings.Contains(err.Error(), "snapshot too old") {
			return nil
		}
		return fmt.Errorf("it gives %q, %v", rows, err)
	})
}

func brokerAddr(c *Cluster, rng *rand.Rand) string {
	brokers := c.Role("broker")
	return brokers[rng.IntN(len(brokers))].Addresses["pg"]
}

func execOne(ctx context.Context, c *Cluster, rng *rand.Rand, sql string) error {
	conn, err := connect(ctx, brokerAddr(c, rng))
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	_, err = conn.Exec(ctx, sql)
	return err
}

func checkSnapshot(t *testing.T, c *Cluster, rng *rand.Rand, a *snapshotAnswer) {
	t.Helper()
	rows := ""
	until(t, "a query as of a snapshot succeeds", func() error {
		return queryOne(context.Background(), brokerAddr(c, rng), a.query+" AS OF SNAPSHOT '"+a.token+"'", &rows)
	})
	if rows != a.rows {
		t.Fatalf("%s: the snapshot has %s, and had %s", a.query, rows, a.rows)
	}
}
