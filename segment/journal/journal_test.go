package journal

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/internal/vfs/vfstest"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

const testDir = "consuming/1/events"

func config() mutable.Config {
	s := &schema.Schema{Name: "events", Version: 1, Fields: []schema.Field{{ID: 1, Name: "n", Type: schema.Int64}, {ID: 2, Name: "who", Type: schema.Text}}}
	return mutable.Config{Name: "events__0__0__x", Table: &schema.Table{ID: 1, Name: "events", Schema: s}, StartOffset: offset(0), FirstSeq: 5}
}

func offset(rows int) string { return fmt.Sprintf("%010d", rows) }

// fill appends and commits the next n rows of the test sequence.
func fill(t testing.TB, s *mutable.Segment, n int) {
	t.Helper()
	from := int(s.Rows())
	b := &column.Batch{N: n, Cols: []*column.Vector{column.New(schema.Int64, n), column.New(schema.Text, n)}}
	for i := from; i < from+n; i++ {
		b.Cols[0].Int64s = append(b.Cols[0].Int64s, int64(i))
		b.Cols[1].AppendString(who(i))
	}
	b.Cols[0].N = n
	if err := s.Append(b); err != nil {
		t.Fatal(err)
	}
	c := mutable.Commit{NextOffset: offset(from + n), Records: uint64(n) + 1, Rejected: 1, Errors: []segment.RowError{{Offset: offset(from), Reason: "bad"}}}
	if err := s.Commit(c); err != nil {
		t.Fatal(err)
	}
}

func who(i int) string { return fmt.Sprint("u", i%1000) }

// open recovers the journal and checks that the recovered rows and stream position are consistent
// with each other.
func open(t testing.TB, fs vfs.FS, end string) (*Journal, *mutable.Segment, Restored) {
	t.Helper()
	j, s, res, err := Open(fs, testDir, config(), end)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(j.Close)
	v := s.Snapshot()
	p := v.Position()
	if n := int(v.NumDocs()); p.NextOffset != offset(n) || int(p.Records) != n+len(p.Errors) || p.Rejected != uint64(len(p.Errors)) {
		t.Fatalf("restored %d rows at position %+v", n, p)
	}
	checkRows(t, v)
	return j, s, res
}

func checkRows(t testing.TB, v *mutable.View) {
	t.Helper()
	for id := range uint32(2) {
		col, err := v.Column(id + 1)
		if err != nil {
			t.Fatal(err)
		}
		var got column.Vector
		if err := col.Read(0, int(v.NumDocs()), &got); err != nil {
			t.Fatal(err)
		}
		for i := range got.N {
			if id == 0 && got.Int64s[i] != int64(i) || id == 1 && string(got.Bytes(i)) != who(i) {
				t.Fatalf("column %d, row %d: %v", id+1, i, got.Value(i))
			}
		}
	}
}

func checkpoint(t testing.TB, j *Journal, s *mutable.Segment) {
	t.Helper()
	if err := tryCheckpoint(j, s); err != nil {
		t.Fatal(err)
	}
}

func tryCheckpoint(j *Journal, s *mutable.Segment) error {
	blocks, err := j.Checkpoint(s, fmt.Sprint("note ", s.Rows()))
	s.Adopt(blocks)
	return err
}

func memory(t testing.TB) *vfs.MemFS {
	fs := vfs.NewMem()
	if err := fs.MkdirAll(testDir); err != nil {
		t.Fatal(err)
	}
	return fs
}

func TestCheckpointsAreRestored(t *testing.T) {
	testutil.Slow(t)
	fs := memory(t)
	for range 3 {
		j, s, res := open(t, fs, "")
		if want := fmt.Sprint("note ", s.Rows()); s.Rows() > 0 && res.Note != want || res.Damage != nil {
			t.Fatalf("%+v, want %q", res, want)
		}
		before := s.Rows()
		for _, n := range []int{3, 70_000, 1, 0, 140_000, 5} {
			fill(t, s, n)
			checkpoint(t, j, s)
		}
		checkRows(t, s.Snapshot())
		fill(t, s, 9) // these rows are not checkpointed, so recovery omits them
		j.Close()
		if _, again, _ := open(t, fs, ""); again.Rows() != before+210_009 {
			t.Fatalf("%d rows after %d", again.Rows(), before)
		}
	}
}

// Checkpointed blocks release their heap memory.
func TestBlocksNeedNoMemory(t *testing.T) {
	j, s, _ := open(t, memory(t), "")
	fill(t, s, 10*segment.BlockRows+10)
	before := s.Bytes()
	checkpoint(t, j, s)
	if freed := before - s.Bytes(); freed < 10*160_000 {
		t.Errorf("%d bytes of %d freed by ten blocks", freed, before)
	}
}

// Each of these segments holds less than a megabyte, but its rows take 16 MB when they are expanded.
func TestRecoveryDoesNotExpandRows(t *testing.T) {
	const rows, width, limit = 64, 256 << 10, 6 << 20
	f := func(name string, typ schema.Type, checkpoints int, later schema.IndexingConfig) {
		t.Helper()
		value := func(i int) string {
			if typ == schema.Text {
				i = 0
			}
			return fmt.Sprintf(`"%s%d"`, strings.Repeat("x", width), i)
		}
		cfg, fs := config(), memory(t)
		cfg.Table.Schema.Fields = []schema.Field{{ID: 1, Name: "c", Type: typ}}
		j, s, _, err := Open(fs, testDir, cfg, "")
		if err != nil {
			t.Fatal(err)
		}
		for i := range rows {
			v := column.New(typ, 1)
			v.AppendString(value(i))
			if err := errors.Join(s.Append(&column.Batch{N: 1, Cols: []*column.Vector{v}}), s.Commit(mutable.Commit{NextOffset: offset(i + 1)})); err != nil {
				t.Fatal(err)
			}
			if before := testutil.AllocatedBytes(); (i+1)%(rows/checkpoints) == 0 {
				if checkpoint(t, j, s); checkpoints == 1 && testutil.AllocatedBytes()-before > limit {
					t.Errorf("%s: the checkpoint allocated %d bytes", name, testutil.AllocatedBytes()-before)
				}
			}
		}
		j.Close()
		cfg.Table.Config = &schema.TableConfig{Indexing: later}
		before := testutil.AllocatedBytes()
		j, s, res, err := Open(fs, testDir, cfg, "")
		if allocated := testutil.AllocatedBytes() - before; err != nil || res.Damage != nil || s.Rows() != rows || allocated > limit {
			t.Errorf("%s: recovery allocated %d bytes; errors: %v, %v", name, allocated, err, res.Damage)
			return
		}
		defer j.Close()
		col, err := s.Snapshot().Column(1)
		for i := 0; i < rows && err == nil; i++ {
			var got column.Vector
			if err = col.Read(uint32(i), 1, &got); err == nil && string(got.Bytes(0)) != value(i) {
				t.Fatalf("%s: row %d differs", name, i)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	f("documents", schema.JSON, 1, schema.IndexingConfig{})
	f("a string in every frame", schema.Text, rows, schema.IndexingConfig{})
	f("dictionary removed", schema.Text, 1, schema.IndexingConfig{NoDictionary: []string{"c"}})
	f("dictionary added", schema.JSON, 1, schema.IndexingConfig{Inverted: []string{"c"}})
	f("compression removed", schema.JSON, 1, schema.IndexingConfig{Compression: map[string]string{"c": "PASS_THROUGH"}})
}

// Recovery ignores checkpoints past the committed end offset.
func TestRestoreUpToAnEnd(t *testing.T) {
	fs := memory(t)
	j, s, _ := open(t, fs, "")
	for range 5 {
		fill(t, s, 100)
		checkpoint(t, j, s)
	}
	j.Close()
	if _, again, _ := open(t, fs, offset(350)); again.Rows() != 300 {
		t.Errorf("%d rows up to 350", again.Rows())
	}
}

// A segment sealed before its last checkpoint recovers exactly the sealed rows, after a stop or a
// crash, whether or not Open is given the end offset.
func TestSealBeforeLastCheckpoint(t *testing.T) {
	testutil.Slow(t)
	const block = segment.BlockRows
	f := func(sealed, written int) {
		t.Helper()
		for _, stop := range []bool{false, true} {
			fs := memory(t)
			j, s, _ := open(t, fs, "")
			fill(t, s, 60)
			checkpoint(t, j, s)
			fill(t, s, sealed-60)
			v := s.Snapshot()
			fill(t, s, written-sealed)
			checkpoint(t, j, s)
			end := func() error { return j.End(v, "sealed") }
			if stop {
				end = func() error { return j.Shutdown(v, "sealed", s.Rows()) }
			}
			if err := end(); err != nil {
				t.Fatal(err)
			}
			checkRows(t, v)
			checkpoint(t, j, s) // a no-op, because the journal is closed
			for _, end := range []string{"", offset(sealed)} {
				for _, disk := range []*vfs.MemFS{fs, fs.CrashClone()} {
					_, again, res := open(t, disk, end)
					if int(again.Rows()) != sealed || res.Note != "sealed" || res.Damage != nil || int(res.ReadWatermark) < written && stop {
						t.Errorf("sealed at %d of %d, end %q: %d rows, %+v", sealed, written, end, again.Rows(), res)
					}
				}
			}
		}
	}
	f(100, 220)
	f(100, block+20)
	f(block, block+20)
	f(block+100, block+220)
	f(block+100, 3*block+5)
	f(100, 100)
}

// TestWatermarkSurvivesPowerLoss checks that the watermark covers the rows that queries have seen,
// although the rows themselves are lost.
func TestWatermarkSurvivesPowerLoss(t *testing.T) {
	mem := memory(t)
	j, _, _ := open(t, mem, "")
	for _, seen := range []uint32{1, 100, 3 * watermarkStep} {
		if err := j.AdvanceWatermark(seen); err != nil {
			t.Fatal(err)
		}
		if _, _, res := open(t, mem.CrashClone(), ""); res.ReadWatermark < seen {
			t.Fatalf("the watermark is %d after a power loss, but queries have seen %d rows", res.ReadWatermark, seen)
		}
	}
}

// TestFaultAtEveryOperation injects a transient or permanent error at each file operation.
// Acknowledged checkpoints must survive a process crash, a power failure must leave a consistent
// earlier state, and writing must resume once the disk recovers.
func TestFaultAtEveryOperation(t *testing.T) {
	for _, sticky := range []bool{false, true} {
		for at, done := int64(1), false; !done; at += testutil.Scale[int64](19, 1) {
			mem := memory(t)
			disk := &vfstest.ErrorFS{FS: mem, FailAt: at, Sticky: sticky}
			j, s, _, err := Salvage(disk, testDir, config(), "")
			if err != nil {
				t.Fatal(err)
			}
			written := uint32(0)
			for i := range 20 {
				fill(t, s, []int{50, 65_000}[i/19])
				if tryCheckpoint(j, s) == nil {
					written = s.Rows()
				}
			}
			checkRows(t, s.Snapshot())
			done = disk.Count() < at
			j.Close()
			open(t, mem.CrashClone(), "")
			j, s, _ = open(t, mem, "")
			if s.Rows() < written {
				t.Fatalf("fault at %d (sticky: %t): %d rows restored, %d were written", at, sticky, s.Rows(), written)
			}
			fill(t, s, 10)
			if err := j.Shutdown(s.Snapshot(), "", s.Rows()); err != nil {
				t.Fatal(err)
			}
			rows := s.Rows()
			j.Close()
			if _, s, res := open(t, mem.CrashClone(), ""); s.Rows() != rows || res.ReadWatermark != rows {
				t.Fatalf("fault at %d: %d rows after a stop at %d, %+v", at, s.Rows(), rows, res)
			}
		}
	}
}

// A segment can begin while the disk is stalled. Its journal must work once the disk does.
func TestDirectoryIsCreatedLate(t *testing.T) {
	disk := &vfstest.ErrorFS{FS: vfs.NewMem(), FailAt: 1}
	j, s, _ := open(t, disk, "")
	if _, err := disk.Stat(testDir); err == nil {
		t.Fatal("the directory exists despite the fault")
	}
	fill(t, s, 3)
	checkpoint(t, j, s)
	j.Close()
	if _, s, _ := open(t, disk, ""); s.Rows() != 3 {
		t.Errorf("%d rows are restored, want 3", s.Rows())
	}
}

// TestCorruption truncates or corrupts each file and checks that only the rows that depend on it
// are lost.
func TestCorruption(t *testing.T) {
	f := func(name string, damage func([]byte) []byte, least uint32, fault error) {
		t.Helper()
		fs := memory(t)
		j, s, _ := open(t, fs, "")
		fill(t, s, 500)
		checkpoint(t, j, s)
		fill(t, s, segment.BlockRows)
		checkpoint(t, j, s)
		fill(t, s, 100)
		checkpoint(t, j, s)
		j.Close()
		raw, err := vfs.ReadFile(fs, filepath.Join(testDir, name))
		if err != nil {
			t.Fatal(err)
		}
		if err := vfs.WriteFile(fs, filepath.Join(testDir, name), damage(raw)); err != nil {
			t.Fatal(err)
		}
		_, again, res := open(t, fs, "")
		if again.Rows() != least || !errors.Is(res.Damage, fault) {
			t.Errorf("%s: %d rows instead of %d, fault %v", name, again.Rows(), least, res.Damage)
		}
	}
	cut := func(b []byte) []byte { return b[:len(b)-20] }
	flip := func(b []byte) []byte { b[len(b)/3] ^= 4; return b }
	f(blockName(0), cut, 500, segment.ErrCorrupt)
	f(blockName(0), flip, 500, segment.ErrCorrupt)
	f(rowsName(1, 2), cut, segment.BlockRows+500, segment.ErrCorrupt)
	f(rowsName(1, 2), flip, 500, segment.ErrCorrupt)
	f(rowsName(0, 1), func(b []byte) []byte { return []byte(strings.Repeat("x", 100)) }, segment.BlockRows+600, nil)
}

// Wherever a rows file is damaged, recovery keeps exactly the frames before the damage.
func TestDamageAtEveryByte(t *testing.T) {
	fs, name := memory(t), filepath.Join(testDir, rowsName(0, 1))
	j, s, _ := open(t, fs, "")
	var raw []byte
	var rowsBefore []uint32 // by byte: the rows of all earlier frames
	for _, n := range []int{0, 9, 2, 5} {
		before := s.Rows()
		if n > 0 {
			fill(t, s, n)
		}
		checkpoint(t, j, s)
		var err error
		if raw, err = vfs.ReadFile(fs, name); err != nil {
			t.Fatal(err)
		}
		for len(rowsBefore) < len(raw) {
			rowsBefore = append(rowsBefore, before)
		}
	}
	j.Close()
	for at, want := range rowsBefore {
		flipped, zeroed := slices.Clone(raw), slices.Clone(raw)
		flipped[at] ^= 0x80
		clear(zeroed[at:])
		for k, damaged := range [][]byte{raw[:at], flipped, zeroed} {
			if err := vfs.WriteFile(fs, name, damaged); err != nil {
				t.Fatal(err)
			}
			if k == 2 && raw[at] == 0 {
				continue // the frame may end with zeros
			}
			if _, s, res := open(t, fs, ""); s.Rows() != want || k > 0 && !errors.Is(res.Damage, segment.ErrCorrupt) {
				t.Fatalf("damage %d at byte %d: %d rows instead of %d, %v", k, at, s.Rows(), want, res.Damage)
			}
		}
	}
}

// A read error says nothing about the files, which may be the only copy of the rows.
func TestReadErrorLosesNothing(t *testing.T) {
	mem := memory(t)
	j, s, _ := open(t, mem, "")
	for _, n := range []int{9, segment.BlockRows, 7} {
		fill(t, s, n)
		checkpoint(t, j, s)
	}
	if err := j.Shutdown(s.Snapshot(), "", s.Rows()); err != nil {
		t.Fatal(err)
	}
	for at, done := int64(1), false; !done; at++ {
		disk := vfstest.NewErrorFS(mem.CrashClone(), at)
		j, got, res, err := Open(disk, testDir, config(), "")
		if done = disk.Count() < at; errors.Is(err, ErrUnreadable) {
			j, got, res, err = Open(disk, testDir, config(), "")
		}
		if err != nil {
			t.Fatalf("fault at %d: %v", at, err)
		}
		if j.Close(); got.Rows() != s.Rows() || res.ReadWatermark != s.Rows() {
			t.Errorf("fault at %d: %d of %d rows, %+v", at, got.Rows(), s.Rows(), res)
		}
	}
}
