package mutable

import (
	"bytes"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/frame"
)

// images round-trips the closed blocks of a view through serialization.
func images(t testing.TB, s *Segment, v *View) []*Block {
	t.Helper()
	var out []*Block
	for k := range v.Blocks() {
		var w frame.Writer
		v.PutBlock(&w, k)
		raw := encoding.AlignedCopy(w.Bytes())
		r, rest, err := frame.Next(raw, true)
		if err != nil || len(rest) != 0 {
			t.Fatalf("block %d: %d bytes left, %v", k, len(rest), err)
		}
		b, err := ReadBlock(r, s.cfg.Table.Schema, nil, false)
		if err != nil {
			t.Fatalf("block %d: %v", k, err)
		}
		out = append(out, b)
	}
	return out
}

// openRows round-trips the rows of the open block.
func openRows(t testing.TB, s *Segment, v *View) iter.Seq2[*Rows, Position] {
	t.Helper()
	from := uint32(v.Blocks() * segment.BlockRows)
	var w frame.Writer
	v.PutRows(&w, from, new(Rows))
	r, _, err := frame.Next(encoding.AlignedCopy(w.Bytes()), true)
	if err != nil {
		t.Fatal(err)
	}
	b, err := ReadRows(r, s.cfg.Table.Schema)
	if err != nil {
		t.Fatal(err)
	}
	return func(yield func(*Rows, Position) bool) { yield(b, v.Position()) }
}

func sealedBytes(t testing.TB, v segment.Segment, cfg build.Config) []byte {
	t.Helper()
	fs := vfs.NewMem()
	if _, err := build.Segment(t.Context(), fs, "seg", v, cfg); err != nil {
		t.Fatal(err)
	}
	raw, err := vfs.ReadFile(fs, "seg")
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

// A segment restored at random points must have the same rows and sealed file as one that stayed in
// memory.
func TestRestoredEqualsOriginal(t *testing.T) {
	for seed := range testutil.ScaleFlag("seeds", 1, *seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 21))
			table, gens := randomTable(r, testutil.ScaleFlag("seeds", 2, 4))
			cfg := Config{Name: "t__3__0__x", Table: table, Partition: 3, FirstSeq: 10, StartOffset: "a"}
			kept, err := New(cfg)
			if err != nil {
				t.Fatal(err)
			}
			again, ref := kept, newNaive(table.Schema)
			for rows := 0; rows < 2*segment.BlockRows; {
				b := randomBatch(r, gens, 1+r.IntN(segment.BlockRows))
				for _, s := range []*Segment{kept, again} {
					mustAppend(t, s, b)
					mustCommit(t, s, Commit{NextOffset: fmt.Sprint(rows), Records: 7, Rejected: 1})
					if again == kept {
						break
					}
				}
				ref.append(b)
				rows += b.N
				switch v, step := again.Snapshot(), r.IntN(3); {
				case step == 0, again == kept && rows > segment.BlockRows:
					next, err := New(cfg)
					if err != nil {
						t.Fatal(err)
					}
					if err := next.Restore(images(t, next, v), openRows(t, next, v)); err != nil {
						t.Fatal(err)
					}
					again = next
				case step == 1 && again != kept:
					again.Adopt(maps.Collect(slices.All(images(t, again, v))))
				}
			}
			v := again.Snapshot()
			for i, f := range table.Schema.Fields {
				col, err := v.Column(f.ID)
				if err != nil {
					t.Fatal(err)
				}
				checkColumn(t, r, col, ref.cols[i], int(v.NumDocs()))
			}
			if a, b := kept.Snapshot().Position(), again.Snapshot().Position(); a.Records != b.Records || a.Rejected != b.Rejected || a.NextOffset != b.NextOffset {
				t.Errorf("restored %+v, kept %+v", b, a)
			}
			bc := build.Config{Table: table}
			if !bytes.Equal(sealedBytes(t, kept.Snapshot(), bc), sealedBytes(t, v, bc)) {
				t.Error("the sealed files differ")
			}
		})
	}
}
