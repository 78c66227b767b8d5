package mutable

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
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

// randomConfig returns the table with other indexing options, as after ALTER TABLE.
func randomConfig(r *rand.Rand, table *schema.Table) *schema.Table {
	altered := *table
	altered.Config = &schema.TableConfig{Indexing: schema.IndexingConfig{Compression: map[string]string{}}}
	ix := &altered.Config.Indexing
	for _, f := range table.Schema.Fields {
		indexable := f.Type.Kind() != schema.KindList && f.Type.Kind() != schema.KindInterval
		switch k := r.IntN(5); {
		case k == 0 && indexable:
			ix.Inverted = append(ix.Inverted, f.Name)
		case k == 1 && indexable:
			ix.Dictionary = append(ix.Dictionary, f.Name)
		case k == 2 && f.Type.ID != schema.TypeSymbol:
			ix.NoDictionary = append(ix.NoDictionary, f.Name)
		case k == 3 && f.Type.ID != schema.TypeSymbol:
			ix.Compression[f.Name] = "PASS_THROUGH"
		}
	}
	return &altered
}

// replay yields the rows of the open block as a journal does, with one frame for each view. It overwrites a frame
// once its rows have been used.
func replay(t testing.TB, views []*View) iter.Seq2[*Rows, Position] {
	return func(yield func(*Rows, Position) bool) {
		from, buf := uint32(views[len(views)-1].Blocks()*segment.BlockRows), new(Rows)
		for _, v := range views {
			if v.NumDocs() < from {
				continue
			}
			var w frame.Writer
			err := v.PutRows(&w, from, buf)
			raw := encoding.AlignedCopy(w.Bytes())
			r, _, frameErr := frame.Next(raw, true)
			if err := cmp.Or(err, frameErr); err != nil {
				t.Fatal(err)
			}
			b, err := ReadRows(r, v.st.seg.cfg.Table.Schema)
			if err != nil {
				t.Fatal(err)
			}
			if !yield(b, v.Position()) {
				return
			}
			clear(raw)
			from = v.NumDocs()
		}
	}
}

// The table config can change before every restart. Whatever mix of encodings results, the segment must keep its rows
// through restarts, truncation and a carry-over, and must seal into the same file as a replica that read them once.
func TestRestoreAfterConfigChange(t *testing.T) {
	for seed := range testutil.ScaleFlag("seeds", 1, *seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 41))
			table, gens := randomTable(r, 3)
			for i, typ := range []schema.Type{schema.JSON, schema.Text} { // only strings have all three encodings
				table.Schema.Fields[i].Type, gens[i].typ = typ, typ
			}
			must := func(s *Segment, err error) *Segment {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
				return s
			}
			altered := func() *Segment {
				return must(New(Config{Name: "t__3__0__x", Table: randomConfig(r, table), StartOffset: "a"}))
			}
			s, ref := altered(), newNaive(table.Schema)
			views := []*View{s.Snapshot()} // since the last restart
			for s.Rows() < uint32(testutil.Scale(1, 2)*segment.BlockRows+1000) {
				rest := segment.BlockRows - int(s.Rows()%segment.BlockRows)
				b := randomBatch(r, gens, []int{0, r.IntN(100), r.IntN(20_000), r.IntN(20_000), rest}[r.IntN(5)])
				mustAppend(t, s, b)
				mustCommit(t, s, Commit{NextOffset: "b"})
				ref.append(b)
				v := s.Snapshot()
				views = append(views, v)
				switch r.IntN(4) {
				case 0, 1:
					s = altered()
					must(s, s.Restore(images(t, s, v), replay(t, views)))
				case 2:
					at := v.Position()
					at.Rows = []uint32{r.Uint32N(at.Rows + 1), at.Rows &^ (segment.BlockRows - 1)}[r.IntN(2)]
					s = must(v.Cut(at))
					copyRows(t, v, s)
				default:
					continue
				}
				views = []*View{s.Snapshot()}
				if r.IntN(4) == 0 {
					checkView(t, r, heldView{s.Snapshot(), int(s.Rows())}, table, ref)
				}
			}
			replica, carried := must(New(s.cfg)), must(New(s.cfg))
			mustAppend(t, replica, &column.Batch{N: int(s.Rows()), Cols: ref.cols})
			mustCommit(t, replica, Commit{NextOffset: "b"})
			copyRows(t, s.Snapshot(), carried)
			bc := build.Config{Table: s.cfg.Table}
			want := sealedBytes(t, replica.Snapshot(), bc)
			for _, s := range []*Segment{s, carried} {
				checkView(t, r, heldView{s.Snapshot(), int(replica.Rows())}, table, ref)
				if !bytes.Equal(sealedBytes(t, s.Snapshot(), bc), want) {
					t.Errorf("the sealed files differ (carried over: %t)", s == carried)
				}
			}
		})
	}
}

// copyRows appends and commits the rows of v that s lacks.
func copyRows(t testing.TB, v *View, s *Segment) {
	t.Helper()
	var rows Rows
	for from := s.Rows(); from < v.NumDocs(); from += uint32(rows.N) {
		if err := v.ReadRows(from, int(v.NumDocs()-from), &rows); err != nil {
			t.Fatal(err)
		}
		if err := s.AppendRows(rows); err != nil {
			t.Fatal(err)
		}
	}
	mustCommit(t, s, Commit{NextOffset: v.Position().NextOffset})
}
