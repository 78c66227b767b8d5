package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// newSpillingFeed starts three servers whose feeders have little memory, and creates no table.
func newSpillingFeed(t *testing.T, partitions int) *sharedFeed {
	return startFeedCluster(t, partitions, func(s *Server) { s.feeds.MaxBufferedBytes = 1 << 10 })
}

// createVersioned creates a system-versioned table on the cluster's stream.
func (f *sharedFeed) createVersioned(table, topic, options string) {
	f.t.Helper()
	f.exec("CREATE TABLE " + table + " WITH SYSTEM VERSIONING WITH (replication = 1, stream = kafka, stream.brokers = 'none:1', " +
		"stream.start = smallest, stream.topic = '" + topic + "', " + options + ")")
}

// send produces a record that is later than all earlier ones.
func (f *sharedFeed) send(partition int, format string, args ...any) {
	time.Sleep(time.Millisecond)
	f.first.stream.AddRecord(uint32(partition), ingest.Record{Value: fmt.Appendf(nil, format, args...), Timestamp: time.Now().UnixMicro()})
}

func (f *sharedFeed) restartServers() {
	for _, c := range f.servers {
		f.stop(c)
	}
	for _, c := range f.servers {
		f.start(c)
	}
}

// atEachCommit returns the results of a query at the commits of the stream. $AT stands for the commit.
func (f *sharedFeed) atEachCommit(query string) (results []string) {
	f.t.Helper()
	ask := func(sql string) string {
		return awaitRows(f.t, f.conn, sql, "a result", func(string) bool { return true })
	}
	for commit := range strings.FieldsSeq(ask("SELECT DISTINCT commit FROM system.commits WHERE author LIKE 'kafka:%' ORDER BY 1")) {
		results = append(results, ask(strings.ReplaceAll(query, "$AT", "FOR SYSTEM_TIME AS OF VERSION "+commit)))
	}
	return results
}

func forChangeSeeds(t *testing.T, test func(*testing.T, *rand.Rand)) {
	for seed := range *changeSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) { test(t, rand.New(rand.NewPCG(seed, 48))) })
		})
	}
}

// Each delivery becomes one commit of both tables, whatever happens while some of its markers are missing.
func TestRandomDeliveries(t *testing.T) { forChangeSeeds(t, testRandomDeliveries) }

func testRandomDeliveries(t *testing.T, rng *rand.Rand) {
	partitions := 3
	f := newSpillingFeed(t, partitions)
	f.createVersioned("a (fund int, id int, n int NOT NULL, KEY (fund, id))", "fed", "stream.commit_marker = day, buckets = 2")
	f.createVersioned("b (id int, fund int, n int, KEY (id, fund))", "fed", "stream.commit_marker = day")
	f.first.stream.RandomizeBatches(9)
	const query = "SELECT fund, id, a.n, b.n FROM a $AT FULL JOIN b $AT USING (fund, id) ORDER BY 1, 2"
	rows, states := map[[2]int]string{}, []string{}
	await := func() { awaitResult(t, f.conn, strings.ReplaceAll(query, "$AT", ""), states[len(states)-1]) }
	faults := []string{"", "", "restart", "alter", "silence", "added partition", "lost marker", "repeated marker", "rejected record"}
	rng.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	previous := ""
	for day, fault := range slices.Concat([]string{""}, faults, []string{""}) {
		if fault == "added partition" {
			f.first.stream.AddPartition(uint32(partitions))
			partitions++
		}
		fund, full := rng.IntN(2), []string{"false", "true", `["fund"]`}[rng.IntN(3)]
		if previous == "repeated marker" && fault != "" { // a new feeder takes the repetition for a loss
			full = "false"
		}
		if fault == "rejected record" {
			f.send(0, `{"fund":%d,"id":"x","n":0}`, fund)
		} else if fault != "lost marker" && previous != "lost marker" {
			maps.DeleteFunc(rows, func(key [2]int, _ string) bool { return full == "true" || full != "false" && key[0] == fund })
		}
		// The last partition gets its records only after the others have their markers.
		order, late := rng.Perm(partitions), []string{}
		if fault == "added partition" {
			slices.Sort(order)
			slices.Reverse(order)
		}
		for range 1 + rng.IntN(80) {
			id, n := 10+rng.IntN(90), rng.IntN(1000)
			rows[[2]int{fund, id}] = fmt.Sprintln(fund, id, n, n)
			if record := fmt.Sprintf(`{"fund":%d,"id":%d,"n":%d}`, fund, id, n); id%partitions == order[0] {
				late = append(late, record)
			} else {
				f.send(id%partitions, "%s", record)
			}
		}
		mark := func(partition int) { f.send(partition, `{"day":"day %d","full":%s}`, day, full) }
		for _, partition := range order[1:] {
			mark(partition)
		}
		for _, record := range late {
			f.send(order[0], "%s", record)
		}
		time.Sleep(time.Duration(rng.IntN(3)) * time.Second)
		switch previous = fault; fault {
		case "restart":
			f.restartServers()
		case "alter":
			f.exec("ALTER TABLE b ADD COLUMN note text")
		case "silence":
			awaitResult(t, f.conn, "SELECT bool_or(error LIKE '%waiting for its marker%') FROM system.consumers", "true\n")
		case "lost marker":
			continue
		case "repeated marker":
			mark(order[1])
		}
		mark(order[0])
		if states = append(states, strings.Join(slices.Sorted(maps.Values(rows)), "")); rng.IntN(2) == 0 || fault == "repeated marker" || fault == "" {
			await()
		}
	}
	if got := f.atEachCommit(query); !slices.Equal(got, states) {
		t.Errorf("with faults %q, the commits show\n%q\nwant\n%q", faults, got, states)
	}
}

// A full composition removes members only from its period, and only if the table has read all of it.
func TestFullCompositionAfterSkippedRecords(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := newSpillingFeed(t, 1)
		day, offset := 0, 0
		deliver := func(ids ...int) (second int) {
			day, second, offset = day+1, offset+1, offset+len(ids)+1
			for _, id := range ids {
				f.send(0, `{"id":%d,"vf":"2024-01-0%d"}`, id, day)
			}
			f.send(0, `{"day":"%d","full":true,"valid_from":"2024-01-0%[1]d"}`, day)
			return second
		}
		check := func(table string, day int, want string) {
			t.Helper()
			awaitResult(t, f.conn, fmt.Sprintf("SELECT count(*) FROM system.commits WHERE message = '%d' AND '%s' = ANY (tables)", day, table), "1\n")
			awaitResult(t, f.conn, fmt.Sprintf("SELECT array_agg(id ORDER BY id) FROM %s FOR VALID_TIME AS OF '2024-01-0%d'", table, day), want+"\n")
		}
		f.createVersioned("a (id int, vf date, vt date, KEY (id), PERIOD FOR VALID_TIME (vf, vt))", "fed", "stream.commit_marker = day, stream.on_gap = resume")
		deliver(1, 2, 3)
		check("a", 1, "[1 2 3]")
		for _, skip := range []func(to int){
			func(to int) { f.first.call("POST", "/v1/tables/a/offsets", fmt.Appendf(nil, `{"to":"offset:%d"}`, to)) },
			func(to int) { f.first.stream.Trim(0, to) },
		} {
			f.first.call("POST", "/tables/a/pauseConsumption", nil)
			time.Sleep(2 * time.Second)
			skip(deliver(1, 2, 3))
			f.first.call("POST", "/tables/a/resumeConsumption", nil)
			check("a", day, "[1 2 3]")
		}
		// Table b starts reading in the middle of a delivery, at earlier offsets than table a has reached.
		f.createVersioned("b (id int, vf date, KEY (id), VALID_TIME FORWARD (vf))", "fed", "stream.commit_marker = day")
		deliver(3)
		check("a", 4, "[3]")
		check("b", 4, "[3]")
		check("a", 3, "[1 2 3]")
		check("b", 3, "[2 3]")
		awaitResult(t, f.conn, "SELECT count(*) FROM system.ingestion_errors WHERE reason LIKE '%may have been skipped'", "3\n")
		awaitRows(t, f.conn, "VERIFY a", "only ok", func(rows string) bool { return strings.Count(rows, "ok") == strings.Count(rows, "\n") })
	})
}

func TestOversizedMarkersAreRejected(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := startFeedCluster(t, 1)
		f.createVersioned("a (id int PRIMARY KEY)", "fed", "stream.commit_marker = day")
		time.Sleep(3 * time.Second) // the table registers its partitions
		f.send(0, `{"id":1}`)
		f.send(0, `{"day":"%s"}`, strings.Repeat("x", 2000))
		f.send(0, `{"day":"padded","note":"%s"}`, strings.Repeat("x", 100_000))
		f.send(0, `{"day":"ordinary","note":"%s"}`, strings.Repeat("x", 10_000))
		awaitResult(t, f.conn, "SELECT message FROM system.commits WHERE rows > 0", "ordinary\n")
		awaitResult(t, f.conn, "SELECT count(*) FROM system.ingestion_errors", "2\n")
	})
}

func TestStreamRejectsValidTimeThatStartsAtInfinity(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := startFeedCluster(t, 1)
		f.createVersioned("a (id int, vf date, KEY (id), VALID_TIME FORWARD (vf))", "fed", "stream.commit_marker = day")
		time.Sleep(3 * time.Second) // the table registers its partitions
		f.send(0, `{"id":1,"vf":"infinity"}`)
		f.send(0, `{"id":2,"vf":"-infinity"}`)
		f.send(0, `{"day":"1"}`)
		awaitResult(t, f.conn, "SELECT id FROM HISTORY(a)", "2\n")
		awaitResult(t, f.conn, "SELECT reason FROM system.ingestion_errors", "valid time (vf) cannot start at infinity\n")
	})
}

// Tables with different connection settings commit together, but nobody waits for a table that is far behind.
func TestCommitGroupMembers(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := startFeedCluster(t, 1, func(s *Server) { s.feeds.MaxGroupLag = 10 })
		deliver := func(day int, wantTables string) {
			t.Helper()
			time.Sleep(3 * time.Second) // new tables register their partitions
			for id := range 20 {
				f.send(0, `{"ID":%d,"day":"%d"}`, id, day) // a row, despite the marker field
			}
			f.send(0, `{"day":"%d"}`, day)
			awaitResult(t, f.conn, fmt.Sprintf("SELECT tables, rows FROM system.commits WHERE message = '%d' AND 'a' = ANY (tables)", day), wantTables)
		}
		f.createVersioned("a (id int PRIMARY KEY)", "fed", "stream.commit_marker = day")
		f.createVersioned("b (id int PRIMARY KEY)", "fed", "stream.commit_marker = day, stream.max_partition_fetch_bytes = 2000000")
		f.createVersioned("subset (id int PRIMARY KEY)", "fed", "stream.commit_marker = day, stream.partition_ids = '0'")
		deliver(1, "[a b] 40\n")
		f.first.stream.RandomizeBatches(1)
		f.createVersioned("slow (id int PRIMARY KEY)", "fed", `stream.commit_marker = day, stream."topic.consumption.rate.limit" = 0.1`)
		deliver(2, "[a b] 40\n")
	})
}

// A delivery continues in the children of a shard. With stream.commit_time, it does not wait forever.
func TestDeliveryAcrossSplitAndTimeout(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := newSpillingFeed(t, 1)
		f.createVersioned("a (id int PRIMARY KEY, n int)", "fed", "stream.commit_marker = day, stream.commit_time = '8s'")
		f.send(0, `{"id":1,"n":1}`)
		time.Sleep(2 * time.Second)
		f.first.stream.AddPartition(1, 0)
		f.first.stream.AddPartition(2, 0)
		f.first.stream.ClosePartition(0)
		for p := 1; p <= 2; p++ {
			f.send(p, `{"id":%d,"n":2}`, p)
			f.send(p, `{"day":1}`)
			f.send(p, `{"id":%d,"n":3}`, p)
		}
		f.send(1, `{"day":2,"full":true}`)
		awaitResult(t, f.conn, "SELECT max(n) FROM a", "3\n")
		if got := f.atEachCommit("SELECT n FROM a $AT ORDER BY id"); !slices.Equal(got, []string{"2\n2\n", "3\n2\n"}) {
			t.Errorf("the commits show %q", got)
		}
	})
}

// Transfers between two tables keep their total at every commit.
func TestRandomTransactions(t *testing.T) {
	t.Run("txId", func(t *testing.T) {
		forChangeSeeds(t, func(t *testing.T, rng *rand.Rand) { testRandomTransactions(t, rng, false) })
	})
	t.Run("metadata", func(t *testing.T) {
		forChangeSeeds(t, func(t *testing.T, rng *rand.Rand) { testRandomTransactions(t, rng, true) })
	})
}

func testRandomTransactions(t *testing.T, rng *rand.Rand, metadata bool) {
	const accounts, partitions = 8, 2
	f, options := newSpillingFeed(t, partitions), ""
	if metadata {
		f.first.stream.AddPartition(schema.TopicPartitions)
		options = ", stream.transaction_topic = 'bank.transaction'"
	}
	for i, name := range []string{"a", "b"} {
		f.createVersioned(name+" (id int PRIMARY KEY, n int, body text)", "bank.public.accounts", fmt.Sprintf(
			`stream.decoder = debezium, config = '{"ingestionConfig":{"filterConfig":{"filterFunction":"floor(id / 4) = %d"}}}'%s`, i, options))
	}
	const both = " FROM (SELECT * FROM a $AT UNION ALL SELECT * FROM b $AT) t"
	var balances [accounts]int
	var bodies [accounts]string
	for tx := 1; tx <= 16; tx++ {
		var records []func()
		millis := time.Now().UnixMilli()
		update := func(id, change int) {
			body := "__debezium_unavailable_value"
			if balances[id] += change; bodies[id] == "" || rng.IntN(4) == 0 {
				bodies[id] = strings.Repeat(fmt.Sprint(rng.IntN(1000)), 1+rng.IntN(300)) // a few fill the buffer
				body = bodies[id]
			}
			record := fmt.Sprintf(`{"op":"u","after":{"id":%d,"n":%d,"body":%q,"added":1},"source":{"table":"accounts","ts_ms":%d,"txId":%d},`+
				`"transaction":{"id":"%[5]d:%d","data_collection_order":%[6]d}}`, id, balances[id], body, millis, tx, len(records)+1)
			records = append(records, func() { f.send(id%partitions, "%s", record) })
		}
		for range 1 + rng.IntN(5) {
			amount := 1 + rng.IntN(1000)
			update(rng.IntN(accounts), amount)
			update(rng.IntN(accounts), -amount)
		}
		if events := len(records); metadata {
			records = slices.Insert(records, rng.IntN(events+1), func() {
				f.send(schema.TopicPartitions, `{"status":"END","id":"%d:99","ts_ms":%d,"data_collections":`+
					`[{"data_collection":"public.other","event_count":1},{"data_collection":"public.accounts","event_count":%d}]}`, tx, millis, events)
			})
		}
		cut := rng.IntN(len(records))
		for _, send := range records[:cut] {
			send()
		}
		switch fault := rng.IntN(6); {
		case !metadata:
			time.Sleep(time.Duration(fault) * 150 * time.Millisecond)
		case fault == 0:
			f.restartServers()
		case fault == 1: // the connector restarts
			cut = 0
			fallthrough
		case fault == 2:
			time.Sleep(4 * time.Second)
		}
		for _, send := range records[cut:] {
			send()
		}
	}
	want := ""
	for id, body := range bodies {
		if body != "" {
			want += fmt.Sprintln(id, balances[id], body)
		}
	}
	awaitResult(t, f.conn, "SELECT *"+strings.ReplaceAll(both, "$AT", "")+" ORDER BY id", want)
	if totals := f.atEachCommit("SELECT sum(n)" + both); len(totals) < 2 || slices.ContainsFunc(totals, func(total string) bool { return total != "0\n" }) {
		t.Errorf("the commits have the totals %q", totals)
	}
	awaitRows(t, f.conn, "SELECT * FROM system.ingestion_mismatches", "the column that only the source has", func(rows string) bool { return strings.Contains(rows, "added") })
}

// A table does not wait forever for the events or END records that precede its start, and reports them.
func TestTransactionsWithExpiredRecords(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := newSpillingFeed(t, 1)
		f.first.stream.AddPartition(schema.TopicPartitions)
		for tx := range 5 {
			at := time.Now().Add(time.Duration(tx-5) * time.Hour)
			send := func(partition uint32, format string) {
				f.first.stream.AddRecord(partition, ingest.Record{Value: fmt.Appendf(nil, format, tx, at.UnixMilli()), Timestamp: at.UnixMicro()})
			}
			if tx != 0 {
				send(0, `{"op":"c","after":{"id":%d},"source":{"table":"a","ts_ms":%d},"transaction":{"id":"%[1]d","data_collection_order":1}}`)
			}
			if tx != 2 {
				send(schema.TopicPartitions, `{"status":"END","id":"%d","ts_ms":%d,"data_collections":[{"data_collection":"s.a","event_count":1}]}`)
			}
		}
		f.createVersioned("a (id int PRIMARY KEY)", "db.s.a", "stream.decoder = debezium, stream.transaction_topic = 'db.transaction'")
		awaitResult(t, f.conn, "SELECT count(*) FROM a", "4\n")
		awaitResult(t, f.conn, "SELECT count(*) FROM system.ingestion_errors WHERE reason ~ 'lacks records of transaction [02]'", "2\n")
	})
}

func TestSnapshotKeepsValidTimePast(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := newSpillingFeed(t, 1)
		f.createVersioned("a (id int, n int, vf timestamptz, vt timestamptz, KEY (id), PERIOD FOR VALID_TIME (vf, vt))", "fed",
			"stream.decoder = debezium, paths = 'vf = $.__source_ts_ms'")
		const event, query = `{"op":%q,"after":{"id":1,"n":%d},"source":{"ts_ms":%d}}`, "SELECT array_agg(n ORDER BY vf) FROM a"
		f.send(0, event, "r", 1, 1000)
		f.send(0, event, "u", 2, 2000)
		awaitResult(t, f.conn, query, "[1 2]\n")
		f.restartServers()
		f.send(0, event, "r", 3, 1000)
		f.send(0, event, "r", 4, 0)
		awaitResult(t, f.conn, query, "[1 2 3 4]\n")
	})
}

// A connector that resumes within a transaction repeats BEGIN and counts only the remaining events.
func TestResumedTransactions(t *testing.T) {
	// In a script, "B2" begins transaction 2, and "E2,3" ends it with a count of 3. "2,4,1" is its change of
	// row 4, with the ordinal 1. Each transaction sets all four rows to its number. "R1,4" is like "E1,4", but as
	// Debezium 3 resends it after a restart. Its count includes events that are not resent, and its ID has the commit's LSN.
	const first, second = "B1 1,1,1 1,2,2 1,3,3 1,4,4 E1,4 pause ", "B2 2,1,1 2,2,2 2,3,3 2,4,4 E2,4 pause "
	for name, script := range map[string]string{
		"late remainder":  "B2 2,1,1 2,2,2 2,3,3 pause B2 E2,2 pause 2,3,1 pause 2,4,2",
		"empty remainder": "B2 2,1,1 2,2,2 2,3,3 2,4,4 pause restart B2 E2,0",
		"lost event":      "B2 2,1,1 2,2,2 2,3,3 E2,4 pause B2 2,3,1 2,4,2 E2,2",
		"late resent END": second + "B2 2,4,1 pause restart E2,1",
		"rejected event":  "B2 2,1,1 2,2,2 2,3,3 2,4,4 2,x,5 E2,5",
		"committed END":   second + "restart R1,4",
		"committed":       second + "restart B1 1,3,1 1,4,2 E1,2 pause " + second,
	} {
		t.Run(name, func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				f := startFeedCluster(t, 2)
				f.first.stream.AddPartition(schema.TopicPartitions)
				f.createVersioned("a (id int PRIMARY KEY, n int)", "db.s.a", "stream.decoder = debezium, stream.transaction_topic = 'db.transaction'")
				for step := range strings.FieldsSeq(first + script + " pause B3 3,1,1 3,2,2 3,3,3 3,4,4 E3,4") {
					switch {
					case step == "pause":
						time.Sleep(3 * time.Second)
					case step == "restart":
						f.restartServers()
					case step[0] == 'B':
						f.send(schema.TopicPartitions, `{"status":"BEGIN","id":"%c"}`, step[1])
					case step[0] == 'E':
						f.send(schema.TopicPartitions, `{"status":"END","id":"%c","data_collections":[{"data_collection":"s.a","event_count":%c}]}`, step[1], step[3])
					case step[0] == 'R':
						f.send(schema.TopicPartitions, `{"status":"END","id":"%c:%c0","ts_ms":1,"data_collections":[{"data_collection":"s.a","event_count":%c}]}`,
							step[1], step[1]+1, step[3])
					default:
						f.send(int(step[2]%2), `{"op":"u","after":{"n":%[1]c,"id":"%[2]c"},"transaction":{"id":"%[1]c","data_collection_order":%[3]c},`+
							`"source":{"schema":"s","table":"a","ts_ms":1,"txId":%[1]c,"sequence":"[%[1]c0]","lsn":%[1]c%[2]d}}`, step[0], step[2], step[4])
					}
				}
				awaitResult(t, f.conn, "SELECT min(n) FROM a", "3\n")
				if got := slices.Compact(f.atEachCommit("SELECT sum(n) FROM a $AT")); !slices.Equal(got, []string{"4\n", "8\n", "12\n"}) {
					t.Errorf("the commits have the totals %q", got)
				}
			})
		})
	}
}

// A table does not wait forever for expired events if its queue cannot hold a minute of the transaction topic.
func TestExpiredEventsOfBusySource(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := newSpillingFeed(t, 1)
		f.first.stream.AddPartition(schema.TopicPartitions)
		sent := time.Now().Add(-time.Hour).UnixMicro()
		for tx := range 5 {
			f.first.stream.AddRecord(schema.TopicPartitions, ingest.Record{Timestamp: sent, Value: fmt.Appendf(nil,
				`{"status":"END","id":"%d","data_collections":[{"data_collection":"s.a","event_count":1}]}`, tx)})
		}
		f.createVersioned("a (id int PRIMARY KEY)", "db.s.a", "stream.decoder = debezium, stream.transaction_topic = 'db.transaction'")
		awaitResult(t, f.conn, "SELECT count(*) FROM system.ingestion_errors WHERE reason ~ 'lacks records'", "1\n")
	})
}

// A commit group moves to another server if any of its tables cannot read the stream, not only the first.
func TestCommitGroupFailover(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := startFeedCluster(t, 1)
		var cutOff atomic.Pointer[cluster]
		for _, c := range f.servers {
			f.stop(c)
			c.openFor = func(cfg *schema.StreamConfig) ingest.Source {
				return failingListing{c.stream, func() bool { return cfg.Properties["stream.client.id"] == "b" && cutOff.Load() == c }}
			}
			f.start(c)
		}
		const options = " (id int PRIMARY KEY) WITH SYSTEM VERSIONING WITH (replication = 3, stream = kafka, stream.brokers = 'none:1', " +
			"stream.start = smallest, stream.topic = 'fed', stream.commit_marker = day"
		f.exec("CREATE TABLE a" + options + ")")
		f.exec("CREATE TABLE b" + options + `, stream."client.id" = 'b')`)
		deliver := func(day int) {
			t.Helper()
			f.send(0, `{"id":%d}`, day)
			f.send(0, `{"day":"%d"}`, day)
			awaitResult(t, f.conn, fmt.Sprintf("SELECT tables FROM system.commits WHERE message = '%d'", day), "[a b]\n")
		}
		time.Sleep(5 * time.Second)
		deliver(1)
		for _, c := range f.servers {
			if len(c.srv.consumers.FeedReports()) > 0 {
				cutOff.Store(c)
			}
		}
		f.exec("ALTER TABLE a ADD COLUMN note text") // starts a new session
		time.Sleep(time.Minute)
		deliver(2)
	})
}

// failingListing cannot list its partitions while fails returns true.
type failingListing struct {
	ingest.Source
	fails func() bool
}

func (s failingListing) Partitions(ctx context.Context) ([]ingest.Partition, error) {
	if s.fails() {
		return nil, errors.New("the brokers do not respond")
	}
	return s.Source.Partitions(ctx)
}
