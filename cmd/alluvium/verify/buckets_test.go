package verify

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/security/attestation"
)

func configureBuckets(t *pb.Table, n uint32) {
	var config map[string]any
	check(json.Unmarshal(t.ConfigJson, &config))
	config["buckets"] = n
	t.ConfigJson = must(json.Marshal(config))
}

func (f *forger) remove(matches func(*pb.Change) bool) {
	f.records = slices.DeleteFunc(f.records, func(r *pb.SnapshotRecord) bool { return matches(r.GetEntity()) })
}

func (f *forger) add(e *pb.Change) {
	f.records = append(f.records, &pb.SnapshotRecord{Body: &pb.SnapshotRecord_Entity{Entity: e}})
}

// testBucketForgeries moves, drops and adds the contents of buckets. Each forgery gets a sealed
// segment of table b, which has three buckets, and a sealed segment of another bucket.
func testBucketForgeries(t *testing.T, authentic *forger) {
	const extra = schema.Bucket(3)
	blockOf := func(f *forger, seg *pb.Segment) *pb.WriteBlock {
		return pick(f, slices.DeleteFunc(entities(f, (*pb.Change).GetWriteBlock), func(b *pb.WriteBlock) bool {
			return b.TableId != seg.TableId || schema.Bucket(b.Bucket).Partition(0) != seg.Partition
		}))
	}
	inBucket := func(e *pb.Change, seg *pb.Segment) bool {
		s, p, b := e.GetSegment(), e.GetPartition(), e.GetWriteBlock()
		return s.GetTableId() == seg.TableId && s.Partition == seg.Partition || p.GetTableId() == seg.TableId && p.Id == seg.Partition ||
			b.GetTableId() == seg.TableId && schema.Bucket(b.Bucket).Partition(0) == seg.Partition
	}
	for _, tc := range []struct {
		name  string
		forge func(f *forger, seg, other *pb.Segment)
	}{
		{"move a row", func(f *forger, seg, other *pb.Segment) {
			var moved *column.Batch
			f.rewriteSegment(seg, func(rows *column.Batch, row int) []*column.Batch {
				moved = rows.EmptyLike(1)
				moved.Extend(rows.Slice(row, row+1))
				return []*column.Batch{rows.Slice(0, row), rows.Slice(row+1, rows.N)}
			})
			f.rewriteSegment(other, func(rows *column.Batch, _ int) []*column.Batch { return []*column.Batch{rows, moved} })
		}},
		{"add a row", func(f *forger, seg, _ *pb.Segment) {
			f.rewriteSegment(seg, func(rows *column.Batch, row int) []*column.Batch {
				added := rows.EmptyLike(1)
				added.Extend(rows.Slice(row, row+1))
				added.Cols[len(added.Cols)-1].Int64s[0] += 1000
				return []*column.Batch{rows, added}
			})
		}},
		{"move a segment", func(_ *forger, seg, other *pb.Segment) { seg.Partition, seg.Sequence = other.Partition, 1000 }},
		{"swap files", func(_ *forger, seg, other *pb.Segment) { seg.Uri, other.Uri = other.Uri, seg.Uri }},
		{"move a block", func(f *forger, seg, other *pb.Segment) {
			blockOf(f, seg).Bucket = uint32(schema.BucketOfPartition(other.Partition))
		}},
		{"drop a segment", func(f *forger, seg, _ *pb.Segment) {
			f.remove(func(e *pb.Change) bool { return e.GetSegment() == seg })
		}},
		{"drop the unsealed segments", func(f *forger, seg, _ *pb.Segment) {
			f.remove(func(e *pb.Change) bool { return inBucket(e, seg) && e.GetSegment() != nil && e.GetSegment().Uri == "" })
		}},
		{"drop a partition", func(f *forger, seg, _ *pb.Segment) {
			f.remove(func(e *pb.Change) bool { return inBucket(e, seg) && e.GetPartition() != nil })
		}},
		{"drop a bucket", func(f *forger, seg, _ *pb.Segment) { f.remove(func(e *pb.Change) bool { return inBucket(e, seg) }) }},
		{"duplicate a segment", func(f *forger, seg, _ *pb.Segment) {
			seg = proto.CloneOf(seg)
			seg.Name, seg.Sequence = "added", 1000
			f.add(&pb.Change{Entity: &pb.Change_Segment{Segment: seg}})
		}},
		{"add a bucket with a segment", func(f *forger, seg, _ *pb.Segment) {
			seg = proto.CloneOf(seg)
			seg.Name, seg.Partition, seg.FirstSeq = "added", extra.Partition(0), extra.FirstSeq()
			f.add(&pb.Change{Entity: &pb.Change_Segment{Segment: seg}})
		}},
		{"skip rows of a block", func(f *forger, seg, _ *pb.Segment) { blockOf(f, seg).SkippedRows = 1 }},
		{"add a bucket with a block", func(f *forger, seg, _ *pb.Segment) {
			b := proto.CloneOf(blockOf(f, seg))
			b.Bucket, b.FirstSeq = uint32(extra), extra.FirstSeq()
			f.add(&pb.Change{Entity: &pb.Change_WriteBlock{WriteBlock: b}})
		}},
	} {
		for b := range extra {
			f := authentic.attempt()
			segmentOf := func(b schema.Bucket) *pb.Segment {
				return pick(f, slices.DeleteFunc(f.sealedSegments(), func(s *pb.Segment) bool {
					return s.TableId != f.st.TableByName("b").Id || s.Partition != b.Partition(0)
				}))
			}
			tc.forge(f, segmentOf(b), segmentOf((b+1)%extra))
			f.write(f.rng.IntN(40))
			if _, err := Run(t.Context(), f.opt); !errors.As(err, new(*ForgeryError)) {
				t.Errorf("%s, bucket %d: got %v", tc.name, b, err)
			}
		}
	}
}

// falseReceipt returns a correctly signed receipt whose result lacks a row.
func (c *cluster) falseReceipt(query string) []byte {
	var signed attestation.SignedReceipt
	var r attestation.Receipt
	keys := attestation.PublicKeys{}
	check(keys.Add(c.publicKey))
	check(json.Unmarshal(c.receipt(query), &signed))
	check(signed.Open(keys, &r))
	signed.Result.Rows = signed.Result.Rows[1:]
	r.ResultHash, signed.ClampedTables = signed.Result.Hash(), r.Tables
	signed.Envelope = must(attestation.Sign(c.t.Context(), must(attestation.ParsePrivateKey(must(os.ReadFile(c.keyFile)))), &r))
	return must(json.Marshal(signed))
}

// TestRemovalFromBuckets expires and erases the same history in tables with different numbers of
// buckets, and verifies them and their clones online and offline.
func TestRemovalFromBuckets(t *testing.T) {
	testutil.Slow(t)
	for _, buckets := range []int{1, 7} {
		t.Run(fmt.Sprint(buckets, " buckets"), func(t *testing.T) { testRemovalFromBuckets(t, buckets) })
	}
}

func testRemovalFromBuckets(t *testing.T, buckets int) {
	t.Parallel()
	c := startCluster(t)
	// Disable background tasks, so that only EXPIRE advances the retention horizon.
	c.post("/cluster/configs", `{"alluvium.tasks": "off"}`)
	c.run(fmt.Sprintf("CREATE TABLE t (id int, v int%s WITH (buckets = %d)", versioned, buckets) + `
		PUT INTO t SELECT i, 1, '2024-01-01' FROM generate_series(1, 10) i
		UPDATE t SET v = 2
		UPDATE t SET v = 3
		ROLLBACK TABLE t TO VERSION 2
		UPDATE t SET v = 4 WHERE id <= 6
		CREATE HOLD h ON t WHERE id IN (1, 2) REASON 'test'
		SELECT tables, rows FROM system.commits WHERE commit IN (3, 4) ORDER BY commit => {t} 10 {t} 0
		SELECT table_name FROM system.lineage WHERE kind = 'rollback' => t
		VERIFY t => 1 10 ok 2 10 ok 3 10 ok 4 0 ok 5 6 ok
		ALTER TABLE t RETAIN SYSTEM_TIME '1 second'`)
	receipts := []struct {
		data []byte
		want error
	}{
		{c.receipt("SELECT * FROM t"), nil},
		{c.falseReceipt("SELECT * FROM t"), ErrResultMismatch},
		{c.receipt("SELECT *, _sys_from FROM t"), nil},
		{c.receipt("SELECT * FROM HISTORY(t)"), ErrExpired},
		{c.receipt("SELECT * FROM t FOR SYSTEM_TIME ALL"), ErrExpired},
	}
	c.await("SELECT max(committed_at) < now() - interval '1 second' FROM system.commits", "t")
	c.expectPrefix("EXPIRE t DRY RUN", "6  20 ")
	c.run("EXPIRE t\nALTER TABLE t RETAIN SYSTEM_TIME '10 years'")
	c.seal("t")
	c.post("/v1/tasks", `{"type": "ExpireHistoryTask", "table": "t"}`)
	c.await("SELECT sum(removed_rows) FROM system.commits", "20")
	c.run("SELECT sum(v) FROM t FOR SYSTEM_TIME AS OF VERSION 3 WHERE id IN (1, 2) => 6\nERASE FROM t WHERE id < 5 => TM007")
	c.expectPrefix("VERIFY t", "1 10 ok, excluding 8 removed rows 2 10 ok, excluding 4 removed rows 3 10 ok, excluding 8 removed rows 4 0 ok 5 6 ok")

	c.run("PUT INTO t SELECT i, 5, '2024-01-01' FROM generate_series(11, 12) i")
	c.post("/v1/tables/t/clone", `{"name": "twin"}`)
	c.await("SELECT sum(v) FROM twin", "42")
	c.run(`
		PUT INTO twin SELECT i, 6, '2024-01-01' FROM generate_series(21, 40) i
		ERASE FROM twin WHERE id % 2 = 0
		SELECT count(*), sum(v) FROM twin => 16 81
		SELECT count(*) FROM twin FOR SYSTEM_TIME EVENTS WHERE id % 2 = 0 => 0`)
	if got, err := c.query("VERIFY twin"); err != nil || strings.Contains(got, "match") || !strings.Contains(got, " 20 ok, excluding 10 removed rows") {
		t.Errorf("VERIFY twin: %s, %v", got, err)
	}
	opt := c.stop()
	if r, err := Run(t.Context(), opt); err != nil || !slices.Equal(r.Tables, []TableReport{{"t", 18, 20, 0}, {"twin", 19, 39, 0}}) {
		t.Fatalf("got %+v, %v", r, err)
	}
	for i, r := range receipts {
		opt.Receipt = r.data
		if _, err := Run(t.Context(), opt); !errors.Is(err, r.want) {
			t.Errorf("receipt %d: got %v, want %v", i, err, r.want)
		}
	}
}

func TestVerifyMultidimensionalArrays(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	startCluster(t).run(`CREATE TABLE t (id int, n int[][], at timestamptz[][], KEY (id)) WITH SYSTEM VERSIONING
		PUT INTO t VALUES (1, '{{1,2},{3,NULL}}', '{{2024-01-01}}'), (2, NULL, '{}')
		SET TimeZone = 'Asia/Tokyo'
		VERIFY t => 1 2 ok`)
}
