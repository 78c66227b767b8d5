package lifecycle

import (
	"crypto/rand"
	"path/filepath"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/security/crypt"
	"github.com/alluviumdb/alluvium/security/keyring"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/segment/inspect"
)

// openEncrypted returns an encrypted segment with two columns of random strings. The first has a text index.
func openEncrypted(t *testing.T) (*immutable.Segment, *schema.Table) {
	t.Helper()
	def := &schema.Table{
		Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "a", Type: schema.Text}, {ID: 2, Name: "b", Type: schema.Text}}},
		Config: &schema.TableConfig{Indexing: schema.IndexingConfig{Text: []string{"a"}}},
	}
	const rows = 10_000
	a, b := column.New(schema.Text, rows), column.New(schema.Text, rows)
	for range rows {
		a.AppendString(rand.Text())
		b.AppendString(rand.Text())
	}
	fs, path := crypt.Temporary(new(keyring.Ring), vfs.OS, crypt.WriteOnce), filepath.Join(t.TempDir(), "s")
	batch := &column.Batch{N: rows, Cols: []*column.Vector{a, b}}
	if _, err := build.FromBatches(t.Context(), fs, path, []*column.Batch{batch}, build.Config{Table: def}); err != nil {
		t.Fatal(err)
	}
	memory := immutable.NewDecryptedMemory(nil)
	memory.SetLimit(1 << 30)
	file, err := immutable.Open(fs, path, immutable.Options{Decrypted: memory})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(file.Release)
	return file, def
}

func TestReservationCoversWhatIsDecrypted(t *testing.T) {
	f := func(name string, fragment *plan.Fragment, read func(*immutable.Segment) error) {
		t.Helper()
		file, def := openEncrypted(t)
		reserved, before := missingBytes(file, fragment, columnsToRead(fragment, def)), file.Held()
		if err := read(file); err != nil {
			t.Fatal(err)
		}
		if used := file.Held() - before; used > reserved || used < reserved*2/3 {
			t.Errorf("%s: reserved %d bytes, and decrypted %d", name, reserved, used)
		}
	}
	cols := []plan.LeafCol{{ID: 1}}
	f("scan", &plan.Fragment{Leaf: &plan.Leaf{Cols: cols}}, func(file *immutable.Segment) error {
		_, err := file.Column(1)
		return err
	})
	f("search", &plan.Fragment{Leaf: &plan.Leaf{Cols: cols, Filter: &plan.ColRef{}}}, func(file *immutable.Segment) error {
		c, err := file.Column(1)
		if err == nil && c.(segment.TextIndexed).Text() == nil {
			t.Error("the column has no text index")
		}
		return err
	})
	verify := &plan.Fragment{Leaf: &plan.Leaf{}, Settings: map[string]string{plan.SettingCheckStatistics: "on"}}
	f("VERIFY", verify, func(file *immutable.Segment) error { return inspect.CheckStatistics(t.Context(), file) })
}

func TestWarmUpStopsAtDecryptedLimit(t *testing.T) {
	file, _ := openEncrypted(t)
	s := &Service{decrypted: decryptedMemory{DecryptedMemory: immutable.NewDecryptedMemory(nil)}}
	s.SetDecryptedLimit(file.MissingBytes(2, true))
	if s.fitsDecrypted(file, 1) || !s.fitsDecrypted(file, 2) {
		t.Error("want only the column without an index to fit")
	}
}
