package server

import (
	"context"
	"crypto/md5"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
)

const omittedValue = "__debezium_unavailable_value"

// documentFeed sends the change events of a source table (id, n, body). n numbers the events.
type documentFeed struct {
	*sharedFeed
	transaction, events int
}

func newDocumentFeed(t *testing.T, options string, tune func(*Server)) *documentFeed {
	f := &documentFeed{sharedFeed: startFeedCluster(t, 1, tune)}
	f.exec("CREATE TABLE fed (id int PRIMARY KEY, n int, body text, gone boolean) " + options +
		", replication = 1, buckets = 3, stream = kafka, stream.brokers = 'none:1', stream.topic = 'fed', stream.start = smallest, stream.decoder = debezium)")
	return f
}

func (f *documentFeed) emit(op string, id int, body string) {
	f.events++
	f.first.stream.Add(0, fmt.Sprintf(`{"op":%q,"before":{"id":%d},"after":{"id":%[2]d,"n":%d,"body":%q},"source":{"ts_ms":1,"txId":%d}}`,
		op, id, f.events, body, f.transaction+1))
}

// writtenRows returns the number of rows in the table's blocks, and in the largest block.
func (f *documentFeed) writtenRows() (total, most uint64) {
	for _, c := range f.servers { // a server's view has only the blocks of its own buckets
		for _, table := range c.srv.env.View.State().Tables {
			for bucket := range table.Buckets() {
				for b := range bucket.Blocks(0) {
					total, most = total+b.Rows, max(most, b.Rows)
				}
			}
		}
	}
	return total, most
}

// The events of one transaction are small, but their complete rows are many times larger than the feeder's buffer.
func TestOmittedValuesExceedTheBuffer(t *testing.T) {
	const keys, updates, bodyBytes, bufferBytes = 40, 5, 16 << 10, 64 << 10
	for name, c := range map[string]struct {
		options     string
		lastRowWins bool
	}{
		"upsert":   {"WITH (mode = upsert, deleted_by = gone", true},
		"compared": {"WITH (mode = upsert, deleted_by = gone, compare_by = n", false},
		"temporal": {"WITH SYSTEM VERSIONING WITH (stream.commit_rows = 1", false},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				f := newDocumentFeed(t, c.options, func(s *Server) { s.feeds.MaxBufferedBytes = bufferBytes })
				insert := func(id int) { f.emit("c", id, strings.Repeat(fmt.Sprintf("%04d", id), bodyBytes/4)) }
				for id := range keys / 2 {
					insert(id)
				}
				awaitResult(t, f.conn, "SELECT count(*) FROM fed", fmt.Sprintln(keys/2))
				// The previous versions of the other keys are in staged blocks of the same transaction.
				f.transaction++
				for id := keys / 2; id < keys; id++ {
					insert(id)
				}
				for i := range keys * updates {
					f.emit("u", i%keys, omittedValue)
				}
				f.emit("u", 99, omittedValue) // has no previous version
				f.emit("d", 1, "")
				f.emit("c", 101, omittedValue)
				f.emit("u", 101, omittedValue)
				awaitResult(t, f.conn, fmt.Sprintf("SELECT count(*), max(n) FROM fed WHERE n > %d AND body = repeat(lpad((id %% 100)::text, 4, '0'), %d)",
					keys*updates, bodyBytes/4), fmt.Sprintln(keys, f.events))
				awaitResult(t, f.conn, "SELECT count(*) FROM system.ingestion_errors", "1\n")
				if name == "temporal" {
					awaitResult(t, f.conn, "SELECT count(DISTINCT commit) FROM system.commits WHERE author LIKE 'kafka:%'", "2\n")
					awaitResult(t, f.conn, "SELECT count(*) FROM HISTORY(fed) WITH SHADOWED WHERE id = 2", fmt.Sprintln(1+updates))
				}
				total, _ := f.writtenRows()
				if all := uint64(f.events - 1); c.lastRowWins && total >= all || !c.lastRowWins && total != all {
					t.Errorf("%d of %d rows were written", total, all)
				}
			})
		})
	}
}

// Two columns are omitted independently, so a row can combine values from the table, staged blocks and buffered rows.
func TestRandomOmittedValues(t *testing.T) {
	testutil.Slow(t)
	for name, options := range map[string]string{
		"upsert":   "WITH (mode = upsert, deleted_by = gone",
		"temporal": "WITH SYSTEM VERSIONING WITH (stream.commit_rows = 50",
	} {
		for seed := range uint64(3) {
			t.Run(fmt.Sprint(name, seed), func(t *testing.T) {
				testutil.VirtualTime(t, func(t *testing.T) { testRandomOmittedValues(t, options, rand.New(rand.NewPCG(seed, 0))) })
			})
		}
	}
}

func testRandomOmittedValues(t *testing.T, options string, r *rand.Rand) {
	const keys = 30
	bufferBytes := int64(4<<10) << r.IntN(6)
	f := startFeedCluster(t, 1, func(s *Server) { s.feeds.MaxBufferedBytes = bufferBytes })
	f.exec("CREATE TABLE fed (id int PRIMARY KEY, n int, a text, b text, gone boolean) " + options +
		", replication = 1, buckets = 3, stream = kafka, stream.brokers = 'none:1', stream.topic = 'fed', stream.start = smallest, stream.decoder = debezium)")
	type row struct {
		n      int
		values [2]string
	}
	rows, transaction, n := map[int]row{}, 1, 0
	emit := func(op string, id int, sent [2]string) {
		f.first.stream.Add(0, fmt.Sprintf(`{"op":%q,"before":{"id":%d},"after":{"id":%[2]d,"n":%d,"a":%q,"b":%q},"source":{"ts_ms":1,"txId":%d}}`,
			op, id, n, sent[0], sent[1], transaction))
	}
	put := func(op string, id int, previous row) {
		next, sent := row{n, previous.values}, [2]string{omittedValue, omittedValue}
		for i := range sent {
			if previous.values[i] == "" || r.IntN(4) == 0 {
				sent[i] = fmt.Sprintf("%d-%d:%s", n, i, strings.Repeat("x", r.IntN(4000)))
				next.values[i] = sent[i]
			}
		}
		rows[id] = next
		emit(op, id, sent)
	}
	for range 4 {
		for range 200 {
			if n++; r.IntN(80) == 0 {
				transaction++
			}
			id, other := r.IntN(keys), r.IntN(keys)
			previous, exists := rows[id]
			switch _, taken := rows[other]; {
			case !exists:
				put("c", id, row{})
			case r.IntN(4) > 0:
				put("u", id, previous)
			default:
				delete(rows, id)
				if emit("d", id, [2]string{}); !taken {
					put("c", other, previous) // a key change
				}
			}
		}
		transaction++
		var want string
		for _, id := range slices.Sorted(maps.Keys(rows)) {
			x := rows[id]
			want += fmt.Sprintf("%d %d %x\n", id, x.n, md5.Sum([]byte(x.values[0]+x.values[1])))
		}
		awaitResult(t, f.conn, "SELECT id, n, md5(a || b) FROM fed ORDER BY id", want)
	}
}

func TestRestoredRowsAreStagedInParts(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		const bodyBytes, bufferBytes = 64 << 10, 256 << 10
		f := newDocumentFeed(t, "WITH (mode = upsert, deleted_by = gone, compare_by = n", func(s *Server) { s.feeds.MaxBufferedBytes = bufferBytes })
		f.emit("c", 1, strings.Repeat("x", bodyBytes))
		for range 100 {
			f.emit("u", 1, omittedValue)
		}
		awaitResult(t, f.conn, "SELECT n, length(body) FROM fed", fmt.Sprintln(f.events, bodyBytes))
		if _, most := f.writtenRows(); most == 0 || most > bufferBytes/bodyBytes {
			t.Errorf("the largest block has %d rows", most)
		}
	})
}

// A scan cannot hold the stored rows of all updated keys, on the feeder's server or on the others.
func TestOmittedValuesExceedTheMemoryOfAQuery(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		const keys, bodyBytes = 900, 32 << 10
		f := newDocumentFeed(t, "WITH (mode = upsert, deleted_by = gone", func(s *Server) {
			s.feeds.Execute = func(ctx context.Context, id string, scan *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
				scan.MemoryLimit = 8 << 20
				return s.Execute(ctx, id, scan, emit)
			}
		})
		for id := range keys {
			f.emit("c", id, strings.Repeat("x", bodyBytes))
		}
		awaitResult(t, f.conn, "SELECT count(*) FROM fed", fmt.Sprintln(keys))
		f.transaction++
		for id := range keys {
			f.emit("u", id, omittedValue)
		}
		awaitResult(t, f.conn, fmt.Sprint("SELECT count(*) FROM fed WHERE n > ", keys), fmt.Sprintln(keys))
		awaitResult(t, f.conn, "SELECT count(*) FROM fed WHERE id % 100 = 0 AND body = repeat('x', 32768)", fmt.Sprintln(keys/100))
	})
}

// The sequencer holds the next event of every partition, so large ones need memory beyond the feeder's buffer.
func TestLargeChangeEventWaitsForMemory(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		const poolBytes, bodyBytes = 256 << 20, 5 << 20
		var others []*resource.Account
		f := newDocumentFeed(t, "WITH (mode = upsert, deleted_by = gone", func(s *Server) {
			s.env.Memory = resource.NewPool(poolBytes)
			other := s.env.Memory.Open(context.Background(), 0, func(error) {})
			if others = append(others, other); !other.TryReserve(poolBytes - bodyBytes) {
				t.Fatal("could not fill the pool")
			}
		})
		f.emit("c", 1, strings.Repeat("x", bodyBytes))
		awaitResult(t, f.conn, "SELECT count(*) FROM system.consumers WHERE error LIKE '%out of memory: change events%'", "1\n")
		for _, other := range others {
			other.Close()
		}
		awaitResult(t, f.conn, "SELECT length(body) FROM fed", fmt.Sprintln(bodyBytes))
	})
}
