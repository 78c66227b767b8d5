package server

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/segment"
)

// The servers have pools of different sizes, so they divide the batches differently.
func TestMergedArraysAreBounded(t *testing.T) {
	testutil.Slow(t)
	for _, writable := range []bool{false, true} {
		for _, compared := range []string{`"v"`, `"v","w"`} {
			t.Run(fmt.Sprint("writable=", writable, " by ", compared), func(t *testing.T) {
				testutil.VirtualTime(t, func(t *testing.T) { testMergedArraysAreBounded(t, writable, compared) })
			})
		}
	}
}

func testMergedArraysAreBounded(t *testing.T, writable bool, compared string) {
	pools := []int64{48 << 20, 96 << 20, 1 << 30}
	f := startFeedCluster(t, 1, func(s *Server) { s.env.Memory, pools = resource.NewPool(pools[0]), pools[1:] })
	f.exec(fmt.Sprintf(`CREATE TABLE fed (id int PRIMARY KEY, v int, w int, n int, a text[], u text[]) WITH (replication = 3, mode = partial_upsert,
		config = '{"upsertConfig":{"comparisonColumns":[%s],"partialUpsertStrategies":{"n":"INCREMENT","a":"APPEND","u":"UNION"}}}', stream = kafka,
		stream.brokers = 'none:1', stream.topic = 'fed', stream.start = smallest, stream.flush_rows = 7, stream.writable = %t)`, compared, writable))
	var records []string
	for i := range 6 {
		element := strings.Repeat(fmt.Sprint(i), segment.MaxMergedArrayBytes/4) // three fit in an array, and four do not
		records = append(records, fmt.Sprintf(`{"id":1,"v":%d,"n":1,"a":[%q],"u":[%q]}`, i, element, element), "malformed")
	}
	// The last record is older than the rejected ones, which must not make it late.
	f.first.stream.Add(0, append(records, `{"id":1,"v":2,"n":1,"a":["short"],"u":["short"]}`)...)
	awaitResult(t, f.conn, "SELECT n, cardinality(a), cardinality(u) FROM fed", "4 4 4\n")
	awaitResult(t, f.conn, `SELECT count(DISTINCT offset_text) FILTER (WHERE reason LIKE '%APPEND would grow the array in column "a"%'), count(*)
		FROM system.ingestion_errors`, "3 9\n")
	checkReplicasAgree(t, f)
}

// checkReplicasAgree checks that all servers have built the same files.
func checkReplicasAgree(t *testing.T, f *sharedFeed) {
	t.Helper()
	time.Sleep(10 * time.Second)
	durable := f.first.segments(pb.SegmentStatus_SEGMENT_DURABLE)
	if len(durable) == 0 {
		t.Fatal("no segment is durable")
	}
	for _, seg := range durable {
		for _, c := range f.servers {
			if err := c.srv.sealed.CheckFile(seg); err != nil || len(seg.Conflicts) > 0 {
				t.Errorf("%s on %s: %v, conflicts %v", seg.Name, c.id, err, seg.Conflicts)
			}
		}
	}
}

// racingCommit calls before, if it is set, between the checks of the next commit and the commit itself.
type racingCommit struct {
	api.Controller
	before func()
}

func (c *racingCommit) Propose(ctx context.Context, cmd *pb.Command) (*pb.ApplyResponse, error) {
	if (cmd.GetCommitWrites() != nil || cmd.GetBatch() != nil) && c.before != nil {
		c.before()
		c.before = nil
	}
	return c.Controller.Propose(ctx, cmd)
}

func TestAcknowledgedArrayElementsSurvive(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := startFeedCluster(t, 1)
		f.exec(`CREATE TABLE fed (id int PRIMARY KEY, a text[]) WITH (mode = partial_upsert, buckets = 2,
			config = '{"upsertConfig":{"partialUpsertStrategies":{"a":"APPEND"}}}', stream.writable = true, ` + fedStream + ")")
		insert := fmt.Sprintf("INSERT INTO fed VALUES (1, ARRAY[repeat('x', %d)]);", segment.MaxMergedArrayBytes/3) // fits twice
		f.exec(insert)
		expectCode(t, f.conn, "BEGIN;"+insert+insert+"COMMIT", "54000")
		awaitResult(t, f.conn, "SELECT cardinality(a) FROM fed", "1\n")

		other := connectTo(t, &racingCommit{f.first.ctl, func() { f.exec(insert) }}, f)
		if _, err := other.Exec(t.Context(), insert); err != nil {
			t.Fatal(err)
		}
		awaitResult(t, f.conn, "SELECT cardinality(a) FROM fed", "3\n")
		expectCode(t, f.conn, "INSERT INTO fed VALUES (2, '{y}'), (1, '{y}')", "54000")
		f.exec("INSERT INTO fed (id) VALUES (1)")
		awaitResult(t, f.conn, "SELECT cardinality(a) FROM fed", "3\n")
	})
}

// Each write sets another column, so the row would otherwise grow until no segment build could hold it.
func TestMergedRowsAreBounded(t *testing.T) {
	testutil.Slow(t)
	testutil.VirtualTime(t, func(t *testing.T) {
		f := startFeedCluster(t, 1)
		f.exec(`CREATE TABLE fed (id int PRIMARY KEY, a text, b text, c text) WITH (mode = partial_upsert, stream.writable = true, ` + fedStream + ")")
		set := func(column string) string {
			return fmt.Sprintf("INSERT INTO fed (id, %s) VALUES (1, repeat('x', %d))", column, segment.MaxInheritedBytes/2+1)
		}
		f.exec(set("a"))
		f.exec(set("b"))
		expectCode(t, f.conn, set("c"), "54000")
		expectCode(t, f.conn, "BEGIN;"+set("c")+"; COMMIT", "54000")
		f.exec(set("b"))

		f.first.stream.Add(0, `{"id":1,"c":"rejected"}`)
		awaitResult(t, f.conn, "SELECT count(*) FROM system.ingestion_errors WHERE reason LIKE '%can inherit at most%'", "1\n")
		awaitResult(t, f.conn, "SELECT a IS NULL, b IS NULL, c IS NULL FROM fed", "false false true\n")
		f.first.stream.Add(0, `{"id":1,"a":"short","c":"accepted"}`)
		awaitResult(t, f.conn, "SELECT left(a, 9), c FROM fed", "short accepted\n")
	})
}

func TestOverflowingIncrementsAreRejected(t *testing.T) {
	for _, writable := range []bool{false, true} {
		t.Run(fmt.Sprint("writable=", writable), func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) { testOverflowingIncrements(t, writable) })
		})
	}
}

func testOverflowingIncrements(t *testing.T, writable bool) {
	f := startFeedCluster(t, 1)
	f.exec(fmt.Sprintf(`CREATE TABLE fed (id int PRIMARY KEY, n smallint, total numeric) WITH (mode = partial_upsert, stream.writable = %t,
		config = '{"upsertConfig":{"partialUpsertStrategies":{"n":"INCREMENT","total":"INCREMENT"}}}', %s)`, writable, fedStream))
	records := slices.Repeat([]string{`{"id":1,"n":10000,"total":1.25}`}, 600) // enough for upsert.ErrBatchTooLarge
	f.first.stream.Add(0, append(records, `{"id":1,"n":7,"total":1}`)...)
	awaitResult(t, f.conn, "SELECT n, total::text FROM fed", "30007 4.75\n")
	awaitResult(t, f.conn, `SELECT DISTINCT 1 FROM system.ingestion_errors WHERE reason LIKE '%would overflow column "n"%'`, "1\n")
	if writable {
		expectCode(t, f.conn, "INSERT INTO fed VALUES (1, 10000)", "22003")
	}
}

// Another write commits between the check of an INSERT and its commit.
func TestAcknowledgedIncrementsSurvive(t *testing.T) {
	for _, c := range []struct{ typ, stored, racing, own, code, want string }{
		{"smallint", "1", "1", "1", "", "3"},
		{"smallint", "32000", "1", "1", "", "32002"},
		{"smallint", "32766", "1", "1", "22003", "32767"},
		{"int", "0", "-2147483648", "-1", "22003", "-2147483648"},
		{"bigint", "0", "1", "9223372036854775807", "22003", "1"},
		{"numeric(4,2)", "1", "98", "1", "22003", "99.00"},
		{"numeric(20,20)", "0.5", "0.25", "-0.75", "", "0.00000000000000000000"},
		{"numeric", "1", "1e-30", "1e10", "22003", "1.000000000000000000000000000001"},
		{"real", "0", "3.4e38", "1e37", "22003", "3.4e+38"},
	} {
		for _, streamed := range []bool{false, true} {
			t.Run(fmt.Sprint(c.typ, " ", c.stored, " streamed=", streamed), func(t *testing.T) {
				testutil.VirtualTime(t, func(t *testing.T) {
					f := startFeedCluster(t, 1)
					f.exec(`CREATE TABLE fed (id int PRIMARY KEY, n ` + c.typ + `) WITH (mode = partial_upsert, buckets = 2, stream.writable = true,
						config = '{"upsertConfig":{"partialUpsertStrategies":{"n":"INCREMENT"}}}', ` + fedStream + ")")
					insert := func(n string) string { return "INSERT INTO fed VALUES (1, " + n + ")" }
					f.exec(insert(c.stored))
					other := connectTo(t, &racingCommit{f.first.ctl, func() {
						if streamed {
							f.first.stream.Add(0, `{"id":1,"n":`+c.racing+`}`)
							time.Sleep(2 * time.Second)
						} else {
							f.exec(insert(c.racing))
						}
					}}, f)
					if c.code != "" {
						expectCode(t, other, insert(c.own), c.code)
					} else if _, err := other.Exec(t.Context(), insert(c.own)); err != nil {
						t.Fatal(err)
					}
					awaitResult(t, f.conn, "SELECT n::text FROM fed", c.want+"\n")
					awaitResult(t, f.conn, "SELECT count(*) FROM system.ingestion_errors", "0\n")
				})
			})
		}
	}
}

// Another write commits between the check of a transaction and its commit, and the merged rows hide a large sum.
func TestHiddenSumsAreChecked(t *testing.T) {
	const insert = "INSERT INTO fed (id, at, n) VALUES "
	for name, c := range map[string]struct{ config, own string }{
		"widened": {"", insert + "(1, 30, 1); ALTER TABLE fed ALTER n TYPE bigint"},
		"dropped": {"", insert + "(1, 30, 1); ALTER TABLE fed DROP n"},
		"deleted": {"", "INSERT INTO fed VALUES (1, 10, true, NULL), (1, 30, false, 1)"},
		"expired": {`"metadataTTL":20,`, "INSERT INTO fed SELECT i, 30 FROM generate_series(2, 1000) i; " + insert + "(1, 30, 1)"},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				f := startFeedCluster(t, 1)
				f.exec(`CREATE TABLE fed (id int PRIMARY KEY, at bigint, gone bool, n smallint) WITH (mode = partial_upsert, compare_by = at, deleted_by = gone,
					stream.writable = true, config = '{"upsertConfig":{` + c.config + `"defaultPartialUpsertStrategy":"INCREMENT",
					"partialUpsertStrategies":{"gone":"OVERWRITE"}}}', ` + fedStream + ")")
				f.exec(insert + "(1, 1, 32766)")
				other := connectTo(t, &racingCommit{f.first.ctl, func() { f.exec(insert + "(1, 15, 1)") }}, f)
				expectCode(t, other, c.own, "22003")
			})
		})
	}
}

// overtakenCommits runs before ahead of every commit.
type overtakenCommits racingCommit

func (c *overtakenCommits) Propose(ctx context.Context, cmd *pb.Command) (*pb.ApplyResponse, error) {
	return (&racingCommit{c.Controller, c.before}).Propose(ctx, cmd)
}

func TestIncrementsWithRoomDoNotConflict(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := startFeedCluster(t, 1)
		f.exec(`CREATE TABLE fed (id int PRIMARY KEY, n smallint, d numeric) WITH (mode = partial_upsert, stream.writable = true,
			config = '{"upsertConfig":{"defaultPartialUpsertStrategy":"INCREMENT"}}', ` + fedStream + ")")
		f.exec("INSERT INTO fed VALUES (1, 32000)")
		other := connectTo(t, &overtakenCommits{f.first.ctl, func() { f.exec("INSERT INTO fed VALUES (1, 1)") }}, f)
		for _, rows := range []string{"VALUES (1, 1)", "VALUES (2, 1, 1 / 3.0)", "SELECT i, 100 FROM generate_series(3, 1000) i"} {
			if _, err := other.Exec(t.Context(), "INSERT INTO fed "+rows); err != nil {
				t.Errorf("%s: %v", rows, err)
			}
		}
		awaitResult(t, f.conn, "SELECT max(n) FROM fed", "32004\n")
	})
}

func TestRecordWithManyOverflowsIsRejected(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := startFeedCluster(t, 1)
		f.exec(`CREATE TABLE fed (id int PRIMARY KEY, n smallint) WITH (mode = partial_upsert, paths = 'n = $.items[*].n',
			config = '{"upsertConfig":{"partialUpsertStrategies":{"n":"INCREMENT"}}}', ` + fedStream + ")")
		small := `{"id":1,"items":[{"n":1}]}`
		f.first.stream.Add(0, small, `{"id":1,"items":[`+strings.Repeat(`{"n":30000},`, 1000)+`{"n":1}]}`, small)
		awaitResult(t, f.conn, "SELECT n FROM fed", "2\n")
		awaitResult(t, f.conn, "SELECT count(*) FROM system.ingestion_errors WHERE reason LIKE 'too many rows overflow%'", "1\n")
	})
}

// The servers have pools of different sizes, and must reject the same record.
func TestRecordThatInheritsTooMuchIsRejected(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		pools := []int64{192 << 20, 256 << 20, 1 << 30}
		f := startFeedCluster(t, 1, func(s *Server) { s.env.Memory, pools = resource.NewPool(pools[0]), pools[1:] })
		f.exec(`CREATE TABLE fed (id int PRIMARY KEY, n int, body text) WITH (replication = 3, mode = partial_upsert,
			config = '{"upsertConfig":{"partialUpsertStrategies":{"n":"INCREMENT"}}}', stream = kafka,
			stream.brokers = 'none:1', stream.topic = 'fed', stream.start = smallest, stream.flush_rows = 5)`)
		const update = `{"id":1,"n":1}`
		f.first.stream.Add(0, fmt.Sprintf(`{"id":1,"n":0,"body":%q}`, strings.Repeat("x", 1<<20)),
			strings.Repeat(update, 3), strings.Repeat(update, 300), update)
		awaitResult(t, f.conn, "SELECT n, length(body) FROM fed", fmt.Sprintln(4, 1<<20))
		awaitResult(t, f.conn, "SELECT offset_text FROM system.ingestion_errors WHERE reason LIKE '%can inherit at most%'", "2\n")
		checkReplicasAgree(t, f)
	})
}
