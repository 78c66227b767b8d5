package immutable

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/format"
)

// packedFile is a segment with a single column whose string dictionary is compressed.
var packedFile = sync.OnceValue(func() sample {
	const rows = 2100
	v := column.New(schema.Text, rows)
	for i := range rows {
		v.AppendString(fmt.Sprintf("http://example.org/%d/pages/%d", i%30, i*7919%100_000))
	}
	s := &schema.Schema{Name: "t", Fields: []schema.Field{{ID: 1, Name: "page", Type: schema.Text}}}
	mem := vfs.NewMem()
	if _, err := build.FromBatches(ctx, mem, "s", []*column.Batch{{N: rows, Cols: []*column.Vector{v}}},
		build.Config{Table: &schema.Table{Schema: s}}); err != nil {
		panic(err)
	}
	file, err := vfs.ReadFile(mem, "s")
	if err != nil {
		panic(err)
	}
	seg, err := Open(mem, "s", Options{})
	if err != nil {
		panic(err)
	}
	defer seg.Release()
	digest, err := queryAll(seg)
	if err != nil {
		panic(err)
	}
	return sample{file: file, digest: digest, footer: seg.Directory(), at: seg.end}
})

func packedTexts() *format.Buffer { return packedFile().footer.Columns[0].Buffer(format.RoleTexts) }

// checkCorruptStrings patches a packed dictionary. The checksum must detect the change; with a
// repaired checksum, reads must succeed or report corruption without crashing.
func checkCorruptStrings(t *testing.T, pos uint32, patch []byte) {
	t.Helper()
	sm, texts := packedFile(), packedTexts()
	b := append([]byte(nil), sm.file...)
	at := texts.Offset + uint64(pos)%texts.Length
	changed := false
	for i, x := range patch[:min(uint64(len(patch)), texts.Offset+texts.Length-at)] {
		changed = changed || b[at+uint64(i)] != x
		b[at+uint64(i)] = x
	}
	read := func(b []byte) (digest uint64, err error) {
		err = segment.Guard(func() (err error) {
			digest, err = openBytes(b)
			return err
		})
		return digest, err
	}
	if digest, err := read(b); changed && !errors.Is(err, segment.ErrCorrupt) || !changed && digest != sm.digest {
		t.Fatalf("%x at byte %d: %v", patch, pos, err)
	}
	var fault *segment.FaultError
	if _, err := read(repair(b, sm)); err != nil && !errors.Is(err, segment.ErrCorrupt) && !errors.As(err, &fault) {
		t.Fatalf("%x at byte %d, with its checksum: %v", patch, pos, err)
	}
}

func TestCorruptPackedStrings(t *testing.T) {
	if packedTexts() == nil {
		t.Fatal("the string dictionary is not packed")
	}
	r := rand.New(rand.NewPCG(11, 5))
	// Corrupt both the start of the dictionary (header and block table) and random positions.
	for pos := range uint32(80) {
		checkCorruptStrings(t, pos*3, []byte{byte(r.IntN(256))})
		checkCorruptStrings(t, r.Uint32(), []byte{byte(r.IntN(256)), 0xff})
	}
}

func FuzzPackedTexts(f *testing.F) {
	f.Add(uint32(8), []byte{1})
	f.Add(uint32(70), []byte{0xff, 0xff, 0xff, 0xff})
	f.Fuzz(checkCorruptStrings)
}
