package verify

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/server/expiry"
)

// forger rewrites a deep store with the production encoders, so that all checksums are valid.
type forger struct {
	t       testing.TB
	opt     Options
	dir     string
	st      *state.State // the original, unforged state
	records []*pb.SnapshotRecord
	rng     *rand.Rand
}

func newForger(t testing.TB, opt Options, dir string) *forger {
	f := &forger{t: t, opt: opt, dir: dir, st: must(archive.Read(t.Context(), opt.Store, "", "")), rng: rand.New(rand.NewPCG(1, 2))}
	var exported bytes.Buffer
	check(f.st.Export(&exported, false))
	for line := range bytes.Lines(exported.Bytes()) {
		r := &pb.SnapshotRecord{}
		check(protojson.Unmarshal(line, r))
		f.records = append(f.records, r)
	}
	return f
}

// attempt returns a forger with its own copy of the authentic state.
func (f *forger) attempt() *forger {
	next := *f
	next.records = nil
	for _, r := range f.records {
		next.records = append(next.records, proto.CloneOf(r))
	}
	return &next
}

func entities[T any](f *forger, get func(*pb.Change) *T) (out []*T) {
	for _, r := range f.records {
		if e := get(r.GetEntity()); e != nil {
			out = append(out, e)
		}
	}
	return out
}

func pick[T any](f *forger, list []T) T { return list[f.rng.IntN(len(list))] }

// runKey is the deep store key of the commits that write archives.
const runKey = "commits/run"

// write recomputes the hashes, archives the first commits and stores the state.
func (f *forger) write(archived int) {
	commits, records := entities(f, (*pb.Change).GetCommit), slices.Clone(f.records)
	for _, c := range commits {
		c.Hash = clusterstate.CommitHash(c)
	}
	if archived > 0 {
		run, data, err := clusterstate.PackCommits(commits[:archived])
		check(err)
		run.Object = runKey
		check(os.MkdirAll(filepath.Join(f.dir, filepath.Dir(runKey)), 0o700))
		check(os.WriteFile(filepath.Join(f.dir, run.Object), data, 0o600))
		at := slices.IndexFunc(records, func(r *pb.SnapshotRecord) bool { return r.GetEntity().GetCommit() != nil })
		records = slices.Replace(records, at, at+archived, &pb.SnapshotRecord{
			Body: &pb.SnapshotRecord_Entity{Entity: &pb.Change{Entity: &pb.Change_CommitRun{CommitRun: run}}},
		})
	}
	f.store(must(state.FromRecords(slices.Values(records))))
}

// store replaces the archived state.
func (f *forger) store(st *state.State) {
	store := must(objstore.Open(f.t.Context(), "file://"+f.dir, objstore.Options{}))
	defer store.Close()
	check(os.RemoveAll(filepath.Join(f.dir, "state")))
	check(archive.NewWriter(store, st.ClusterID, compactedLog{}, "", vfs.OS, f.dir).Write(f.t.Context(), st))
}

// compactedLog is an archive.Log without entries. It only supports snapshots.
type compactedLog struct{ archive.Log }

func (compactedLog) Position(index uint64) archive.Position { return archive.Position{Index: index} }

// commitField forges a random field of a random commit record, which may be a nested field. Like
// the other forgeries, it returns the commit that verification must report.
func (f *forger) commitField() uint64 {
	c := pick(f, entities(f, (*pb.Change).GetCommit))
	var edits []func()
	var visit func(protoreflect.Message)
	visit = func(m protoreflect.Message) {
		for i := range m.Descriptor().Fields().Len() {
			d := m.Descriptor().Fields().Get(i)
			switch v := m.Get(d); {
			case d.Name() == "hash" || d.Name() == "number":
			case d.Message() == nil:
				edits = append(edits, func() { m.Set(d, protoreflect.ValueOf(otherScalar(v.Interface()))) })
			case !m.Has(d):
			case d.IsList():
				edits = append(edits, func() { m.Clear(d) })
				visit(v.List().Get(f.rng.IntN(v.List().Len())).Message())
			default:
				edits = append(edits, func() { m.Clear(d) })
				visit(v.Message())
			}
		}
	}
	visit(c.ProtoReflect())
	pick(f, edits)()
	return c.Number
}

func otherScalar(v any) any {
	switch v := v.(type) {
	case bool:
		return !v
	case uint32:
		return v + 1
	case uint64:
		return v + 1
	case int64:
		return v + 1
	case string:
		return v + "x"
	}
	return append(slices.Clone(v.([]byte)), 1)
}

// deleteCommit removes a commit other than the last.
func (f *forger) deleteCommit() uint64 {
	n := 1 + f.rng.Uint64N(f.st.CommitLog().Head()-1)
	f.records = slices.DeleteFunc(f.records, func(r *pb.SnapshotRecord) bool { return r.GetEntity().GetCommit().GetNumber() == n })
	return n
}

func (f *forger) lastDefinition(id uint32) (last *pb.Definition) {
	for _, c := range entities(f, (*pb.Change).GetCommit) {
		for _, d := range c.Definitions {
			if d.Id == id {
				last = d
			}
		}
	}
	return last
}

// object deletes, renames or changes a random tag, legal hold, view or function. Sometimes it also
// forges the commit that defined the object to match.
func (f *forger) object() uint64 {
	o := pick(f, slices.DeleteFunc(entities(f, (*pb.Change).GetObject), func(o *pb.SQLObject) bool { return o.Kind == "grants" }))
	d := f.lastDefinition(o.Id)
	switch how := f.rng.IntN(4); how {
	case 0:
		f.records = slices.DeleteFunc(f.records, func(r *pb.SnapshotRecord) bool { return r.GetEntity().GetObject() == o })
	case 1:
		o.Name += "x"
	default:
		digit := &o.Definition[bytes.IndexAny(o.Definition, "123456789")]
		if *digit = '1' + (*digit-'0')%9; how == 3 {
			d.Body = o.Definition
		}
	}
	return d.Commit
}

func (f *forger) table() uint64 {
	t := pick(f, entities(f, (*pb.Change).GetTable))
	pick(f, []func(){
		func() { t.Name += "x" },
		func() { t.Temporal = false },
		func() { t.LastBucket++ },
		func() { configureBuckets(t, t.LastBucket+2) },
		func() { t.LastBucket++; configureBuckets(t, t.LastBucket+1) },
		func() { c := t.Schema.Columns; c[0].Id, c[1].Id = c[1].Id, c[0].Id },
		func() { t.Schema.Columns[len(t.Schema.Columns)-1].Name += "x" },
		func() { t.ConfigJson = bytes.ReplaceAll(t.ConfigJson, []byte(`"id"`), []byte(`"price"`)) },
	})()
	return f.lastDefinition(t.Id).Commit
}

func (f *forger) commitOfRow(table uint32, seq uint64) (uint64, *pb.TableCommit) {
	positions := clusterstate.NewRowPositions(f.st.Table(table))
	for _, c := range entities(f, (*pb.Change).GetCommit) {
		tc := clusterstate.StoredRange(f.st.Table(table), positions.Entries(c), schema.BucketOfSeq(seq))
		if tc.GetFirstSeq() <= seq && seq < tc.GetEndSeq() {
			return c.Number, tc
		}
	}
	panic(fmt.Sprintf("no commit wrote row %d", seq))
}

// changeValue changes one of the first n columns of a row.
func (f *forger) changeValue(rows *column.Batch, row, n int) {
	col := f.rng.IntN(n)
	old := rows.Cols[col]
	rows.Cols[col] = column.New(old.Type, rows.N)
	for i := range rows.N {
		v := old.Value(i)
		if i == row {
			v.Null, v.I, v.F, v.B = false, v.I+1, v.F+1, append(slices.Clone(v.B), 'x')
		}
		rows.Cols[col].Append(v)
	}
}

// unsealedRow changes a row in a block, and sometimes the digest in its commit too.
func (f *forger) unsealedRow() uint64 {
	b := pick(f, entities(f, (*pb.Change).GetWriteBlock))
	blocks := blockstore.NewReader(f.opt.Store, nil)
	defer blocks.Close()
	rows := must((&tableCheck{verifier: &verifier{Options: Options{MemoryBytes: 1 << 30}}, blocks: blocks}).readBlock(f.t.Context(), b))
	f.changeValue(rows, f.rng.IntN(rows.N), len(rows.Cols))
	b.Data, b.Digest = must(rowblock.Append(nil, rows)), rowblock.Digest(rows)
	b.Bytes, b.Location = uint64(len(b.Data)), nil
	commit, tc := f.commitOfRow(b.TableId, b.FirstSeq)
	if f.rng.IntN(2) == 0 {
		tc.Blocks[0].Digest = b.Digest
	}
	return commit
}

func (f *forger) sealedSegments() []*pb.Segment {
	return slices.DeleteFunc(entities(f, (*pb.Change).GetSegment), func(s *pb.Segment) bool { return s.Uri == "" || s.Rows == 0 || !clusterstate.Visible(s) })
}

func (f *forger) open(seg *pb.Segment) *immutable.Segment {
	key := must((&verifier{Options: f.opt}).keyOf(f.t.Context(), seg.Uri))
	return must(immutable.Open(vfs.OS, filepath.Join(f.dir, key), immutable.Options{}))
}

func (f *forger) sealedRow() uint64 {
	return f.rewriteSegment(pick(f, f.sealedSegments()), func(rows *column.Batch, row int) []*column.Batch {
		switch f.rng.IntN(5) {
		case 0: // delete the row
			return []*column.Batch{rows.Slice(0, row), rows.Slice(row+1, rows.N)}
		case 1: // duplicate the row
			return []*column.Batch{rows.Slice(0, row+1), rows.Slice(row, rows.N)}
		}
		f.changeValue(rows, row, len(rows.Cols)-1)
		return []*column.Batch{rows}
	})
}

// rewriteSegment rebuilds a segment with the current columns and explicit sequence numbers, after
// edit has changed a random row.
func (f *forger) rewriteSegment(seg *pb.Segment, edit func(rows *column.Batch, row int) []*column.Batch) uint64 {
	file := f.open(seg)
	defer file.Release()
	fields := *must(clusterstate.DecodeTable(f.st.Table(seg.TableId))).Schema
	fields.Fields = append(fields.Fields, schema.Field{ID: segment.SeqColumnID, Name: segment.SeqColumnName, Type: schema.Int64})
	rows := &column.Batch{N: int(file.NumDocs())}
	for _, field := range fields.Fields {
		v := column.New(field.Type, rows.N)
		if col := must(file.Column(field.ID)); col != nil {
			check(col.Read(0, rows.N, v))
			v = must(segment.Widen(v.Flatten(), field.Type))
		}
		for v.N < rows.N {
			v.Append(column.Value{Type: field.Type, I: int64(seg.FirstSeq) + int64(v.N), Null: field.ID != segment.SeqColumnID})
		}
		rows.Cols = append(rows.Cols, v.Flatten())
	}
	row := f.rng.IntN(rows.N)
	commit, _ := f.commitOfRow(seg.TableId, uint64(rows.Cols[len(rows.Cols)-1].Value(row).I))
	name := fmt.Sprintf("forged-%d.seg", seg.Partition)
	draft, path := filepath.Join(f.dir, "draft.seg"), filepath.Join(f.dir, name)
	check(errors.Join(os.RemoveAll(draft), os.RemoveAll(path)))
	last, cfg := len(fields.Fields)-1, build.Config{Table: &schema.Table{Schema: &fields, Config: &schema.TableConfig{}}, Meta: file.Metadata()}
	fields.Fields[last] = schema.Field{ID: draftSeqID, Name: "seq", Type: schema.Int64}
	must(build.FromBatches(f.t.Context(), vfs.OS, draft, edit(rows, row), cfg))
	edited := must(immutable.Open(vfs.OS, draft, immutable.Options{}))
	defer edited.Release()
	fields.Fields = fields.Fields[:last]
	res := must(build.Segment(f.t.Context(), vfs.OS, path, draftSegment{edited}, cfg))
	data := must(os.ReadFile(path))
	seg.Uri, seg.Crc, seg.Bytes, seg.RowSum = f.opt.Store.URI(name), crc32c.Sum(data), uint64(len(data)), res.Metadata.RowSum
	seg.SchemaVersion, seg.ColumnStats, seg.HasTime = res.Metadata.SchemaVersion, segment.EncodeStats(res.Metadata, nil), res.Metadata.HasTime
	return commit
}

// draftSegment lets a forgery choose the sequence numbers of a segment's rows. The numbers are
// stored in an ordinary column with ID draftSeqID, which this wrapper presents as the sequence
// numbers.
type draftSegment struct{ segment.Segment }

const draftSeqID = 1000

func (s draftSegment) Column(id uint32) (segment.Column, error) {
	if id == segment.SeqColumnID {
		id = draftSeqID
	}
	return s.Segment.Column(id)
}

// writeHistory creates sealed, partly erased and unsealed rows, schema changes and all kinds of objects.
func writeHistory(c *cluster, buckets int) {
	put := func(table string, n int) string {
		return fmt.Sprintf("PUT INTO %s (id, price, note, day) SELECT i, i * %d.5, nullif(i %% 3, 0), DATE '2024-01-01' + i * 20 %% 70 FROM generate_series(1, 18) i", table, n)
	}
	with := fmt.Sprintf(" WITH (buckets = %d)", buckets)
	c.run("CREATE TABLE a (id int, price float8, note text" + versioned + with +
		"\nCREATE TABLE b (id int, price float8, note text" + versioned + " PARTITION BY (month(day))" + with)
	for n := range 9 {
		c.run(put("a", n) + "\n" + put("a", n+10) + ";" + put("b", n))
		c.run(fmt.Sprintf(`CREATE OR REPLACE FUNCTION f%[1]d(x float8) RETURNS float8 LANGUAGE sql AS 'SELECT x + 1%[2]d'
			CREATE OR REPLACE VIEW v%[1]d AS SELECT f%[1]d(price) + 1%[2]d AS x FROM b
			CREATE TAG 't%[2]d' ON b HOLD`, n%3, n))
		switch n {
		case 1:
			c.run("BEGIN;" + put("a", 20) + "; ALTER TABLE a ADD COLUMN extra int;" + put("a", 21) + "; COMMIT")
		case 2:
			c.run("ROLLBACK TABLE b TO TAG 't0'")
		case 3:
			c.run("ALTER TABLE a ALTER COLUMN extra TYPE bigint\nERASE FROM a WHERE id <= 4")
		case 6:
			c.seal("b")
		}
	}
}

// TestForgeries checks that verification names the commit of every random forgery.
func TestForgeries(t *testing.T) {
	t.Parallel()
	for _, buckets := range []int{1, 3} {
		t.Run(fmt.Sprint(buckets, " buckets"), func(t *testing.T) { testForgeries(t, buckets) })
	}
}

func testForgeries(t *testing.T, buckets int) {
	t.Parallel()
	c := startCluster(t)
	writeHistory(c, buckets)
	authentic := newForger(t, c.stop(), c.deep)
	for archived := range 8 {
		// Control case: a store that is rewritten without changes must pass verification.
		f := authentic.attempt()
		f.rewriteSegment(pick(f, f.sealedSegments()), func(rows *column.Batch, _ int) []*column.Batch { return []*column.Batch{rows} })
		f.write(5 * archived)
		if r, err := Run(t.Context(), f.opt); err != nil || !slices.Equal(r.Tables, []TableReport{{"a", 320, 40, 0}, {"b", 162, 0, 0}}) {
			t.Fatalf("authentic store: %+v, %v", r, err)
		}
	}
	kinds := []func(*forger) uint64{
		(*forger).sealedRow, (*forger).sealedRow, (*forger).sealedRow, (*forger).unsealedRow, (*forger).commitField,
		(*forger).commitField, (*forger).deleteCommit, (*forger).object, (*forger).object, (*forger).table,
	}
	for i := range testutil.Scale(30, 200) {
		f := authentic.attempt()
		want := kinds[i%len(kinds)](f)
		f.write(f.rng.IntN(40))
		if _, err := Run(t.Context(), f.opt); !namesCommit(err, want) {
			t.Fatalf("forgery %d of commit %d: got %v", i, want, err)
		}
	}
	t.Run("removal", func(t *testing.T) { testRemovalRejectsForgeries(t, authentic) })
	if buckets > 1 {
		testBucketForgeries(t, authentic)
	}
}

func namesCommit(err error, commit uint64) bool {
	var e *ForgeryError
	return errors.As(err, &e) && e.First == commit && e.Last == commit
}

// testRemovalRejectsForgeries checks that expiry.VerifyBeforeRemoval detects a forged row, whether
// or not rows have been removed from the table before.
func testRemovalRejectsForgeries(t *testing.T, authentic *forger) {
	for i := range testutil.Scale(8, 40) {
		f := authentic.attempt()
		target, forge := pick(f, f.sealedSegments()), i%4 > 0
		want := f.rewriteSegment(target, func(rows *column.Batch, row int) []*column.Batch {
			if forge {
				f.changeValue(rows, row, 3)
			}
			return []*column.Batch{rows}
		})
		var segs []segment.Segment
		var gone []*roaring.Bitmap
		var end uint64
		for _, seg := range f.sealedSegments() {
			if seg.TableId == target.TableId && seg.Partition == target.Partition {
				file := f.open(seg)
				t.Cleanup(func() { file.Release() })
				segs, gone = append(segs, file), append(gone, roaring.Flip(roaring.New(), 1, seg.Rows))
				end = max(end, seg.FirstSeq+clusterstate.SeqCount(seg))
			}
		}
		err := expiry.VerifyBeforeRemoval(t.Context(), f.st.Table(target.TableId), clusterstate.AllCommits(nil, f.st.CommitLog().All(), nil), end, segs, gone)
		if forge && !namesCommit(err, want) || !forge && err != nil {
			t.Fatalf("forged %v, commit %d: got %v", forge, want, err)
		}
	}
}
