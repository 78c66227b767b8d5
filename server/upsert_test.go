package server

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/balance"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

const (
	keyedSchema = `{"schemaName":"events","dimensionFieldSpecs":[{"name":"user","dataType":"STRING"},{"name":"gone","dataType":"BOOLEAN"}],
 "metricFieldSpecs":[{"name":"n","dataType":"LONG"},{"name":"at","dataType":"LONG"}],"primaryKeyColumns":["user"]}`
	keyedFull = `"upsertConfig":{"mode":"FULL","comparisonColumns":["at"],"deleteRecordColumn":"gone"}`
	keyedSums = `"upsertConfig":{"mode":"PARTIAL","comparisonColumns":["at"],"deleteRecordColumn":"gone","partialUpsertStrategies":{"n":"INCREMENT"}}`
)

// makeKeyed creates an upsert or dedup table. how is the JSON fragment with its upsertConfig or
// dedupConfig.
func (c *cluster) makeKeyed(replicas, rows int, how string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	config := strings.Replace(string(eventTable(replicas, rows, "")), `"tenants":{}`, `"tenants":{},`+how, 1)
	if _, err := c.ctl.EnsureTable(ctx, []byte(keyedSchema), []byte(config)); err != nil {
		c.t.Fatal(err)
	}
}

// keyedRows is the reference model of an upsert table.
type keyedRows struct {
	rng *rand.Rand
	// rows maps each user to the values of the columns "n" and "at" in the user's latest row. n is
	// -1 after a delete.
	rows map[string][2]int64
	at   int64
	sums bool // partial upsert: n is added to the stored value and may be omitted
}

// record returns a random record, which may be out of order or a delete.
func (r *keyedRows) record(users int) string {
	r.at++
	user, at, n, gone := fmt.Sprint("u", r.rng.IntN(users)), r.at-int64(r.rng.IntN(40)), r.rng.Int64N(1000), r.rng.IntN(10) == 0
	lacks := r.sums && r.rng.IntN(3) == 0
	if lacks {
		n = 0
	}
	if old, ok := r.rows[user]; !ok || at >= old[1] {
		next := n
		if r.sums && ok {
			next += max(old[0], 0)
		}
		if r.rows[user] = [2]int64{next, at}; gone {
			r.rows[user] = [2]int64{-1, at}
		}
	}
	if lacks {
		return fmt.Sprintf(`{"user":%q,"at":%d,"gone":%v}`, user, at, gone)
	}
	return fmt.Sprintf(`{"user":%q,"n":%d,"at":%d,"gone":%v}`, user, n, at, gone)
}

func (r *keyedRows) total() (count, sum int64) {
	for _, row := range r.rows {
		if row[0] >= 0 {
			count, sum = count+1, sum+row[0]
		}
	}
	return count, sum
}

func (c *cluster) awaitTotal(count, sum int64) {
	c.t.Helper()
	testutil.Eventually(c.t, func() error {
		if n, s, err := c.total(); err != nil || n != count || s != sum {
			return errors.Join(fmt.Errorf("%s returns count %d, sum %d; want %d, %d", c.id, n, s, count, sum), err)
		}
		return nil
	})
}

// TestLatestRows compares two replicas with the model through random upserts, seals, restarts and
// kills.
func TestLatestRows(t *testing.T) { testutil.VirtualTime(t, testLatestRows) }

func testLatestRows(t *testing.T) {
	followRows(t, keyedFull, &keyedRows{rng: rand.New(rand.NewPCG(3, 1)), rows: map[string][2]int64{}})
}

// TestSummedRows runs the randomized checks of TestLatestRows on a table with partial upserts.
func TestSummedRows(t *testing.T) {
	testutil.Slow(t)
	testutil.VirtualTime(t, testSummedRows)
}

func testSummedRows(t *testing.T) {
	followRows(t, keyedSums, &keyedRows{rng: rand.New(rand.NewPCG(4, 1)), rows: map[string][2]int64{}, sums: true})
}

func followRows(t *testing.T, how string, r *keyedRows) {
	t.Helper()
	servers := startKeyed(t, 2, 300, how)
	servers[0].serveController()
	for round := range 6 {
		for range 1 + r.rng.IntN(4) {
			records := make([]string, 50+r.rng.IntN(200))
			for i := range records {
				records[i] = r.record(120)
			}
			servers[0].stream.Add(0, records...)
		}
		if round%2 == 1 {
			c := servers[r.rng.IntN(2)]
			if r.rng.IntN(2) == 0 {
				c.kill()
				c.start()
			} else {
				c.restart()
			}
		}
		for _, c := range servers {
			c.awaitTotal(r.total())
		}
		want, _ := r.total()
		testutil.Eventually(t, func() error {
			var page struct{ Tables []struct{ Rows int64 } }
			if servers[0].callJSON("GET", "/v1/tables", "", &page); page.Tables[0].Rows != want {
				return fmt.Errorf("the table list has %d rows, want %d", page.Tables[0].Rows, want)
			}
			return nil
		})
	}
}

// startKeyed starts servers that each replicate an upsert or dedup table.
func startKeyed(t *testing.T, servers, rows int, how string) []*cluster {
	t.Helper()
	return startServers(t, servers, 1, func(c *cluster) { c.makeKeyed(servers, rows, how) })
}

// TestEachKeyOnce checks that no query duplicates or misses a key during upserts and seals.
func TestEachKeyOnce(t *testing.T) {
	// This test uses real time instead of virtual time, so that its queries overlap with the
	// server's background work.
	t.Parallel()
	c := startKeyed(t, 1, 400, `"upsertConfig":{"mode":"FULL"}`)[0]
	const users = 50
	add := func(from int) {
		records := make([]string, users)
		for i := range records {
			records[i] = fmt.Sprintf(`{"user":"u%d","n":%d}`, i, from)
		}
		c.stream.Add(0, records...)
	}
	add(0)
	c.awaitTotal(users, 0)
	var ended atomic.Bool
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i := 1; i <= 60; i++ {
			add(i)
			time.Sleep(time.Millisecond)
		}
		ended.Store(true)
	}()
	answers := 0
	for !ended.Load() {
		count, _, err := c.total()
		if err != nil {
			continue // the query may have raced with a seal
		}
		if answers++; count != users {
			t.Errorf("%d rows of %d keys", count, users)
			break
		}
	}
	<-done
	c.awaitTotal(users, users*60)
	if answers == 0 {
		t.Error("no query succeeded during ingestion")
	}
}

// A dedup table keeps the first row of each key.
func TestDedup(t *testing.T) { testutil.VirtualTime(t, testDedup) }

func testDedup(t *testing.T) {
	c := startKeyed(t, 1, 150, `"dedupConfig":{"dedupEnabled":true}`)[0]
	for i := range 4 {
		c.add(0, i*50, 100) // overlaps the previous batch by half
	}
	c.awaitTotal(7, 0+1+2+3+4+5+6)
	c.restart()
	c.awaitTotal(7, 21)
}

// After a restart, the rows recovered from the journal must be added to the primary-key index, even
// if the stream is idle and there are too many rows for a query to index inline.
func TestRestoredRowsAreIndexed(t *testing.T) { testutil.VirtualTime(t, testRestoredRowsAreIndexed) }

func testRestoredRowsAreIndexed(t *testing.T) {
	c := startKeyed(t, 1, 1000, `"upsertConfig":{"mode":"FULL"}`)[0]
	var records []string
	for i := range 200 {
		records = append(records, fmt.Sprintf(`{"user":"u%d","n":%d}`, i%30, i))
	}
	c.stream.Add(0, records...)
	c.awaitTotal(30, (170+199)*30/2)
	c.tune = func(s *Server) { s.keys.MaxIndexLagRows = 10 }
	c.restart()
	c.awaitTotal(30, (170+199)*30/2)
}

// An index that has filled its share of the disk pauses. Queries get a clear error, the server stays ready, and the index
// continues without losing a row once there is room.
func TestKeyIndexPausesAtDiskLimit(t *testing.T) {
	const limit, keys = 4 << 20, 30_000
	for name, how := range map[string]string{
		"full":    `"upsertConfig":{"mode":"FULL"}`,
		"partial": `"upsertConfig":{"mode":"PARTIAL","partialUpsertStrategies":{"n":"INCREMENT"}}`,
	} {
		t.Run(name, func(t *testing.T) {
			arena := resource.NewArena(0, t.TempDir())
			arena.Files.Limit, arena.Encrypted = limit, true
			testutil.VirtualTime(t, func(t *testing.T) {
				c := startKeyed(t, 1, 7000, how)[0]
				c.tune = func(s *Server) { s.segments.Memory.Arena = arena }
				c.restart()
				add := func(from, to int) {
					var records []string
					for i := from; i < to; i++ {
						records = append(records, fmt.Sprintf(`{"user":"u%d","n":1}`, i))
					}
					c.stream.Add(0, records...)
				}
				add(0, keys/2)
				c.awaitTotal(keys/2, keys/2)
				others := limit - arena.FileBackedBytes()/3*4 // leaves a share of the current size
				arena.Files.Take("", others)
				add(keys/2, keys)
				testutil.Eventually(t, func() error {
					_, _, err := c.total()
					if _, ready := c.srv.Health(); !ready || err == nil || !strings.Contains(err.Error(), "limit on the disk space of key indexes") {
						return errors.Join(fmt.Errorf("ready is %t", ready), err)
					}
					return nil
				})
				time.Sleep(time.Minute)
				if health, ready := c.srv.Health(); !ready {
					t.Errorf("the server is not ready: %v", health)
				}
				arena.Files.Release("", others)
				c.awaitTotal(keys, keys)
				c.restart()
				c.awaitTotal(keys, keys)
			})
		})
	}
}

// TestPartialRows checks that all replicas merge partial upserts identically.
func TestPartialRows(t *testing.T) { testutil.VirtualTime(t, testPartialRows) }

func testPartialRows(t *testing.T) {
	servers := startKeyed(t, 2, 120, `"upsertConfig":{"mode":"PARTIAL","partialUpsertStrategies":{"n":"INCREMENT","at":"MAX"}}`)
	sum := int64(0)
	for round := range 3 {
		var records []string
		for i := range 200 {
			records = append(records, fmt.Sprintf(`{"user":"u%d","n":%d}`, i%30, i))
			sum += int64(i)
		}
		servers[0].stream.Add(0, records...)
		if round == 1 {
			servers[1].kill()
			servers[1].start()
		}
		for _, c := range servers {
			c.awaitTotal(30, sum)
		}
	}
	awaitSameFiles(t, servers)
	for _, seg := range servers[0].srv.View().State().TableByName("events").Sorted() {
		if len(seg.Conflicts) > 0 {
			t.Errorf("replicas made different rows: %v", seg.Conflicts)
		}
	}
}

// TestMovedPartition moves an upsert partition during ingestion and expects the same rows on the
// target.
func TestMovedPartition(t *testing.T) {
	testutil.Slow(t)
	testutil.VirtualTime(t, testMovedPartition)
}

func testMovedPartition(t *testing.T) {
	servers := startKeyed(t, 1, 150, keyedFull)
	from := servers[0]
	to := *from
	to.id, to.data = "Server_test_9", filepath.Join(from.dir, "server9")
	to.link, to.disk, to.replica = &link{Controller: from.ctl}, &killableDisk{FS: from.disk.FS}, &replicaStream{Stream: from.stream}
	to.open = func() ingest.Source { return to.replica }
	to.start()
	r := &keyedRows{rng: rand.New(rand.NewPCG(8, 1)), rows: map[string][2]int64{}}
	add := func() {
		records := make([]string, 200)
		for i := range records {
			records[i] = r.record(60)
		}
		from.stream.Add(0, records...)
	}
	for range 4 {
		add()
		from.awaitTotal(r.total())
	}
	job := &pb.Command{Key: "drain", Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: balance.Drain(from.id, "")}}}
	draining := true
	tune := &pb.Command{Key: "tune", Body: &pb.Command_UpdateInstances{UpdateInstances: &pb.UpdateInstances{
		Instances: []*pb.InstanceUpdate{{Id: from.id, Draining: &draining}}}}}
	for _, cmd := range []*pb.Command{tune, job} {
		if _, err := from.ctl.Propose(t.Context(), cmd); err != nil {
			t.Fatal(err)
		}
	}
	add()
	eventually(t, "the partition is on the new server alone", func() bool {
		tab := to.srv.View().State().TableByName("events")
		if tab == nil || tab.NumSegments() == 0 {
			return false
		}
		for _, seg := range tab.Segments {
			if len(seg.Replicas) != 1 || seg.Replicas[0] != to.id {
				return false
			}
		}
		return true
	})
	to.awaitTotal(r.total())
	add()
	to.awaitTotal(r.total())
}

// When a lost segment is abandoned, the primary-key index must skip its row numbers and continue
// with the next segment, also after a restart.
func TestLostSegmentBetween(t *testing.T) { testutil.VirtualTime(t, testLostSegmentBetween) }

func testLostSegmentBetween(t *testing.T) {
	c := startKeyed(t, 1, 50, `"upsertConfig":{"mode":"FULL"}`)[0]
	records := make([]string, 170)
	for i := range records {
		records[i] = fmt.Sprintf(`{"user":"u%d","n":1}`, i)
	}
	for from := 0; from < len(records); from += 10 {
		c.stream.Add(0, records[from:from+10]...)
		c.awaitTotal(int64(from+10), int64(from+10))
	}
	segs := c.srv.View().State().TableByName("events").Sorted()
	if len(segs) < 4 {
		t.Fatalf("%d segments", len(segs))
	}
	if c.srv.keys.AccountMemory(); c.srv.segments.Memory.Keys.Load() == 0 {
		t.Error("the memory for keys is not counted")
	}
	lost := &pb.Command{Key: "lost", Body: &pb.Command_DeleteSegments{DeleteSegments: &pb.DeleteSegments{
		TableId:  segs[1].TableId,
		Segments: []string{segs[1].Name},
		Lost:     true,
	}}}
	if _, err := c.ctl.Propose(t.Context(), lost); err != nil {
		t.Fatal(err)
	}
	left := int64(len(records)) - int64(segs[1].Rows)
	c.awaitTotal(left, left)
	c.restart()
	c.awaitTotal(left, left)
}

// The rows of an abandoned segment no longer hide other rows of their keys, with or without a restart.
func TestLostSegmentReleasesKeys(t *testing.T) {
	f := func(name, how string) {
		t.Run(name, func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				c := startKeyed(t, 1, 2, how)[0]
				const record = `{"user":%q,"n":%d,"at":%d}`
				for i, records := range [][]string{
					{fmt.Sprintf(record, "a", 1, 1), fmt.Sprintf(record, "b", 2, 1)},
					{fmt.Sprintf(record, "a", 4, 2), fmt.Sprintf(record, "k", 8, 2)},
					{fmt.Sprintf(record, "c", 16, 1), fmt.Sprintf(record, "k", 32, 1)},
				} {
					c.stream.Add(0, records...)
					c.awaitDurable(i + 1)
				}
				seg := c.srv.View().State().TableByName("events").Sorted()[1]
				lost := &pb.DeleteSegments{TableId: seg.TableId, Segments: []string{seg.Name}, Lost: true}
				if _, err := c.ctl.Propose(t.Context(), &pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: lost}}); err != nil {
					t.Fatal(err)
				}
				c.awaitTotal(4, 1+2+16+32)
				c.restart()
				c.awaitTotal(4, 1+2+16+32)
			})
		})
	}
	f("upsert", keyedFull)
	f("dedup", `"dedupConfig":{"dedupEnabled":true}`)
}
