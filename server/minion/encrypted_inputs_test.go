package minion

import (
	"crypto/rand"
	"path/filepath"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/crypt"
	"github.com/alluviumdb/alluvium/security/keyring"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

func TestEncryptedInputs(t *testing.T) {
	def := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "s", Type: schema.Text}}}}
	words := column.New(schema.Text, 10_000)
	for range 10_000 {
		words.AppendString(rand.Text())
	}
	rows := &column.Batch{N: words.N, Cols: []*column.Vector{words}}
	w := &Work{m: &Minion{cfg: Config{Keys: new(keyring.Ring)}}}
	fs, path := crypt.Temporary(w.m.cfg.Keys, vfs.OS, crypt.WriteOnce), filepath.Join(t.TempDir(), "s")
	if _, err := build.FromBatches(t.Context(), fs, path, []*column.Batch{rows}, build.Config{Table: def}); err != nil {
		t.Fatal(err)
	}
	file, err := immutable.Open(fs, path, immutable.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer file.Release()
	input, before := build.MergeInput{Segment: file}, file.Held()

	views, done, err := w.viewTogether(t.Context(), []build.MergeInput{input})
	if err != nil {
		t.Fatal(err)
	}
	var got column.Vector
	c, err := views[0].Column(1)
	if err == nil {
		err = c.Read(0, words.N, &got)
	}
	if err != nil {
		t.Fatal(err)
	}
	if last := words.N - 1; string(got.Flatten().Bytes(last)) != string(words.Bytes(last)) {
		t.Error("the view returned another value")
	}
	done()
	if file.Held() != before {
		t.Errorf("reading the view left %d decrypted bytes in the file", file.Held()-before)
	}

	size, err := build.Measure(t.Context(), input, build.Config{Table: def})
	if want := measureRows(t, def, rows).Bytes() + int64(file.SizeBytes()); err != nil || size.Bytes() != want {
		t.Errorf("the footprint is %d bytes, want %d: %v", size.Bytes(), want, err)
	}

	fifth := &pb.Segment{Bytes: uint64(mergeLimit() / 5)}
	if n := len(w.decryptable([]*pb.Segment{fifth, fifth, fifth, fifth, fifth})); n != 3 {
		t.Errorf("a merge decrypts %d segments together, want 3", n)
	}
}
