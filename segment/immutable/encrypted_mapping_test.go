package immutable_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/crypt"
	"github.com/alluviumdb/alluvium/security/keyring"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// writeEncrypted writes a segment with two columns of several stripes. The first has no dictionary, and the second has
// a dictionary of several blocks.
func writeEncrypted(t *testing.T) (fs vfs.FS, path string, cols []*column.Vector) {
	t.Helper()
	const rows, distinct = 100_000, 20_011
	def := &schema.Table{
		Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "a", Type: schema.Text}, {ID: 2, Name: "b", Type: schema.Text}}},
		Config: &schema.TableConfig{Indexing: schema.IndexingConfig{NoDictionary: []string{"a"}, Inverted: []string{"b"}}},
	}
	a, b := column.New(schema.Text, rows), column.New(schema.Text, rows)
	for range rows {
		a.AppendString(rand.Text())
	}
	for i := range rows {
		b.AppendFrom(a, i%distinct)
	}
	fs, path, cols = crypt.Temporary(new(keyring.Ring), vfs.OS, crypt.WriteOnce), filepath.Join(t.TempDir(), "s"), []*column.Vector{a, b}
	if _, err := build.FromBatches(t.Context(), fs, path, []*column.Batch{{N: rows, Cols: cols}}, build.Config{Table: def}); err != nil {
		t.Fatal(err)
	}
	return fs, path, cols
}

func TestDecryptedMemoryIsBounded(t *testing.T) {
	fs, path, cols := writeEncrypted(t)
	for _, fitting := range []uint32{0, 1, 2} { // the ID of the column that the limit has room for
		blocks := blockcache.New(blockcache.Config{MemoryBytes: 1 << 20 * int64(fitting)})
		memory := immutable.NewDecryptedMemory(blocks)
		file, err := immutable.Open(fs, path, immutable.Options{Decrypted: memory})
		if err != nil {
			t.Fatal(err)
		}
		if file.Held() != 0 {
			t.Errorf("opening the file left %d bytes decrypted", file.Held())
		}
		memory.SetLimit(file.MissingBytes(fitting, false))
		for _, id := range []uint32{fitting, 1, 2} {
			if id != 0 {
				compareColumn(t, file, id, cols[id-1])
			}
		}
		if file.Held() > memory.Limit() || file.Held() < memory.Limit()/2 || memory.Held() != file.Held() || blocks.Stats().PinnedBytes != 0 {
			t.Errorf("with a limit of %d bytes, the file holds %d, %d are counted, and %d are pinned",
				memory.Limit(), file.Held(), memory.Held(), blocks.Stats().PinnedBytes)
		}
		if file.Release(); memory.Held() != 0 || blocks.Stats().MemoryBytes != 0 {
			t.Errorf("after Release, %d bytes are counted, and %d are cached", memory.Held(), blocks.Stats().MemoryBytes)
		}
	}
}

func compareColumn(t *testing.T, file segment.Segment, id uint32, want *column.Vector) {
	t.Helper()
	c, err := file.Column(id)
	if err != nil {
		t.Fatal(err)
	}
	var got column.Vector
	for from := 0; from < want.N; from += segment.BlockRows {
		n := min(segment.BlockRows, want.N-from)
		if err := c.Read(uint32(from), n, &got); err != nil {
			t.Fatal(err)
		}
		for i, flat := 0, got.Flatten(); i < n; i++ {
			if string(flat.Bytes(i)) != string(want.Bytes(from+i)) {
				t.Fatalf("column %d has another value in row %d", id, from+i)
			}
		}
	}
}

// A scan prefetches up to 262,144 rows at a time, whatever their width.
func TestViewOfEncryptedFilePinsNoOutput(t *testing.T) {
	fs, path, cols := writeEncrypted(t)
	blocks := blockcache.New(blockcache.Config{})
	file, err := immutable.Open(fs, path, immutable.Options{Decrypted: immutable.NewDecryptedMemory(blocks)})
	if err != nil {
		t.Fatal(err)
	}
	defer file.Release()
	view := file.View(blocks.Session(t.Context()))
	defer view.Release()
	all := []segment.DocRange{{To: file.NumDocs()}}
	fetched := view.Fetch([]segment.Rows{{Column: 1, Docs: all}, {Column: 2, Docs: all}})
	defer fetched.Release()
	compareColumn(t, view, 1, cols[0])
	compareColumn(t, view, 2, cols[1])
	if pinned := blocks.Stats().PinnedBytes; pinned != 0 {
		t.Errorf("%d bytes are pinned", pinned)
	}
}

func TestDamageInPagedColumn(t *testing.T) {
	fs, path, cols := writeEncrypted(t)
	stored, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	stored[len(stored)/4] ^= 1
	if err := os.WriteFile(path, stored, 0o600); err != nil {
		t.Fatal(err)
	}
	file, err := immutable.Open(fs, path, immutable.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer file.Release()
	c, err := file.Column(1)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Read(0, cols[0].N, new(column.Vector)); !errors.Is(err, segment.ErrCorrupt) {
		t.Errorf("Read returned %v, want a corruption error", err)
	}
	if err := file.CheckSums(); !errors.Is(err, segment.ErrCorrupt) || file.Held() != 0 {
		t.Errorf("CheckSums returned %v, and left %d bytes decrypted", err, file.Held())
	}
}

// The scan caches open columns in the memo. No limit covers the dictionary blocks that a paged column keeps.
func TestMemoKeepsNoPagedColumn(t *testing.T) {
	fs, path, _ := writeEncrypted(t)
	for _, limit := range []int64{0, 1 << 30} {
		memory := immutable.NewDecryptedMemory(blockcache.New(blockcache.Config{}))
		memory.SetLimit(limit)
		file, err := immutable.Open(fs, path, immutable.Options{Decrypted: memory})
		if err != nil {
			t.Fatal(err)
		}
		c, err := file.Column(2)
		if err != nil {
			t.Fatal(err)
		}
		file.Memo().Put("columns", c)
		if kept := file.Memo().Get("columns") != nil; kept != (limit > 0) {
			t.Errorf("with a limit of %d bytes, the memo keeps the column: %v", limit, kept)
		}
		file.Release()
	}
}

// A build reads a few rows at a time, and those can use every block of a sub-column's dictionary.
func TestPagedJSONDecryptsItsDictionariesOnce(t *testing.T) {
	const rows, distinct = 60_000, 12_007
	texts, docs := make([]string, distinct), column.New(schema.JSONB, rows)
	for i := range texts {
		texts[i] = rand.Text() + rand.Text() + rand.Text()
	}
	for i := range rows {
		docs.AppendString(fmt.Sprintf(`{"n": %d, "x": "%s"}`, i, texts[i%distinct]))
	}
	def := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "a", Type: schema.JSONB}}}, Config: &schema.TableConfig{}}
	fs, path := crypt.Temporary(new(keyring.Ring), vfs.OS, crypt.WriteOnce), filepath.Join(t.TempDir(), "s")
	if _, err := build.FromBatches(t.Context(), fs, path, []*column.Batch{{N: rows, Cols: []*column.Vector{docs}}}, build.Config{Table: def}); err != nil {
		t.Fatal(err)
	}
	blocks := blockcache.New(blockcache.Config{})
	file, err := immutable.Open(fs, path, immutable.Options{Decrypted: immutable.NewDecryptedMemory(blocks)})
	if err != nil {
		t.Fatal(err)
	}
	defer file.Release()
	compareColumn(t, file, 1, docs)
	if read := file.View(blocks.Session(t.Context())).Object().Counters.Fetched.Load(); read > 2*int64(file.SizeBytes()) {
		t.Errorf("decrypted %d bytes of a file with %d", read, file.SizeBytes())
	}
}
