package upsert

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
)

// purge rewrites the segments without the named rows and their dead versions.
func (p *partition) purge(named func(row uint64) bool) {
	segs := p.segments()[:len(p.files)]
	gone := make([]*roaring.Bitmap, len(segs))
	for i, s := range segs {
		gone[i] = roaring.New()
		for doc := range s.NumDocs() {
			if named(s.Metadata().FirstSeq + uint64(doc)) {
				gone[i].Add(doc)
			}
		}
	}
	if err := Purged(*RuleOf(p.def), segs, nil, gone); err != nil {
		p.t.Fatal(err)
	}
	for i, s := range segs {
		name := p.name()
		if _, err := build.Merge(p.t.Context(), p.fs, "/"+name, []build.MergeInput{{Segment: s, Drop: gone[i]}},
			p.config(name, s.Metadata().FirstSeq)); err != nil {
			p.t.Fatal(err)
		}
		p.files[i] = p.opened(name)
	}
}

// visibleRows returns the rows visible at read position end.
func (p *partition) visibleRows(x *Index, end uint64) (rows []uint64) {
	for _, s := range p.segments() {
		seen, err := x.Visible(s, end)
		if err != nil {
			p.t.Fatal(err)
		}
		docs := segment.VisibleDocs(seen)
		err = x.each(s, func(doc uint32, row uint64, _ hash, _ bool) {
			if row < end && (docs == nil || docs.Contains(doc)) {
				rows = append(rows, row)
			}
		})
		if err != nil {
			p.t.Fatal(err)
		}
	}
	return rows
}

// A purge must not change the visibility of the remaining rows, in either the old or a rebuilt
// index.
func TestPurged(t *testing.T) {
	for s := range uint64(*runs) {
		t.Run(fmt.Sprint("seed=", s+1), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(s+1, 9))
			p := newPartition(t, rng)
			for range 3 {
				p.grow(1+rng.IntN(100), 30) // few enough rows that the TTL watermark barely advances
				p.seal()
			}
			old := p.index()
			defer old.Close()
			p.follow(old)
			end, from := old.Next(), p.files[1+rng.IntN(2)].Metadata().FirstSeq+uint64(rng.IntN(2)*rng.IntN(100))
			named := func(row uint64) bool { return row%7 == s%7 || row >= from && s%2 == 0 }
			want := slices.DeleteFunc(p.visibleRows(old, end), named)
			p.purge(named)

			fresh := p.index()
			defer fresh.Close()
			p.follow(fresh)
			fresh.Skip(end)
			if got := p.visibleRows(fresh, end); !slices.Equal(got, want) && RuleOf(p.def).ttl == 0 {
				t.Errorf("rows %v stand, want %v", got, want)
			}
			p.grow(200, 30)
			p.follow(old)
			if got := p.visibleRows(old, end); !slices.Equal(got, want) {
				t.Errorf("rows %v stand for the old index, want %v", got, want)
			}
		})
	}
}

// A snapshot reads the inputs of a merge, possibly with an index that was built from its output.
func TestHideCompacted(t *testing.T) {
	for s := range uint64(*runs) {
		rng := rand.New(rand.NewPCG(s+1, 10))
		p := newPartition(t, rng)
		for range 3 {
			p.grow(1+rng.IntN(100), 30)
			p.seal()
		}
		old := p.index()
		defer old.Close()
		p.follow(old)
		end, inputs, at := old.Next(), slices.Clone(p.files), rng.IntN(2)
		early := inputs[at+1].Metadata().FirstSeq
		want, wantEarly := p.visibleRows(old, end), p.visibleRows(old, early)
		p.join(at, true)
		merged := p.files[at]

		fresh := p.index()
		defer fresh.Close()
		p.follow(fresh)
		for _, input := range inputs[at : at+2] {
			if err := fresh.HideCompacted(input, merged, nil); err != nil {
				t.Fatal(err)
			}
		}
		p.files = inputs
		if got := p.visibleRows(fresh, end); !slices.Equal(got, want) {
			t.Errorf("seed %d: rows %v are visible, want %v", s+1, got, want)
		}
		// The index that saw the inputs can answer a read between them. The other one may have to reject it.
		if err := old.HideCompacted(inputs[at], merged, nil); err != nil {
			t.Fatal(err)
		}
		if _, err := old.Visible(inputs[at], early); err != nil {
			t.Errorf("seed %d: the old index rejects a read before row %d: %v", s+1, early, err)
		}
		if _, err := fresh.Visible(inputs[at], early); !errors.Is(err, ErrSnapshotTooOld) {
			p.files = inputs[:at+1]
			if got := p.visibleRows(fresh, early); !slices.Equal(got, wantEarly) {
				t.Errorf("seed %d: rows %v are visible before row %d, want %v", s+1, got, early, wantEarly)
			}
		}
	}
}

// A partial upsert must not inherit values from erased or purged rows.
func TestMergeSkipsErasedRows(t *testing.T) {
	for _, u := range []*schema.UpsertConfig{{Compare: "at"}, {Comparisons: []string{"at", "other"}}} {
		u.Partial, u.Default = true, schema.Overwrite
		def := &schema.Table{Name: "t", Config: &schema.TableConfig{Upsert: u}, Schema: &schema.Schema{PrimaryKey: []string{"k"}, Fields: []schema.Field{
			{ID: 1, Name: "k", Type: schema.Int64}, {ID: 2, Name: "at", Type: schema.Int64}, {ID: 3, Name: "other", Type: schema.Int64},
			{ID: 4, Name: "who", Type: schema.Text}, {ID: 5, Name: "phone", Type: schema.Text},
		}}}
		eraseAnn := func(m *Merger) { m.Erased(3, func(v column.Value) bool { return string(v.B) == "ann" }) }
		add, shows := merging(t, def, eraseAnn)
		add("1 1 - ann 555", "2 1 - bob 777")
		add("1 2 - - -", "2 2 - - -", "1 3 - eve -")
		shows("2 2 - bob 777", "1 3 - eve -")

		// The result must not depend on where a batch ends.
		rows := []string{"1 1 - ann 555", "1 2 - - -", "2 1 - bob 777", "2 2 - ann -", "2 3 - - 888", "2 4 - eve -"}
		for end := 1; end < len(rows); end++ {
			add, shows := merging(t, def, eraseAnn)
			add(rows[:end]...)
			add(rows[end:]...)
			shows("1 2 - - -", "2 4 - eve 888")
		}
	}

	p := newPartition(t, rand.New(rand.NewPCG(1, 1)))
	p.grow(6, 1000)
	p.seal()
	x := New(*RuleOf(p.def), 0, func(uint64) segment.Segment { p.files[0].Retain(); return p.files[0] }, nil)
	defer x.Close()
	p.purge(func(row uint64) bool { return row == 1 || row > 3 })
	m := &Merger{void: make([]bool, 5)}
	got, err := m.read(x, []uint64{0, 1, 2, 4, 5}, p.def.Schema.Fields[2])
	if err != nil || !slices.Equal(m.void, []bool{false, true, false, true, true}) || got.N != 5 || got.Value(2).I != p.model.rows[2].value {
		t.Errorf("got void flags %v, values %v, error %v", m.void, got, err)
	}
}
