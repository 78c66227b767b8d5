package build

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

func mergeTable(sorted string) *schema.Table {
	return &schema.Table{Name: "t", Schema: &schema.Schema{Version: 3, Fields: []schema.Field{
		{ID: 1, Name: "city", Type: schema.Text, Role: schema.Dimension},
		{ID: 2, Name: "note", Type: schema.Text, Role: schema.Dimension},
		{ID: 3, Name: "n", Type: schema.Int64, Role: schema.Metric},
		{ID: 4, Name: "at", Type: schema.Int64, Role: schema.DateTime},
	}}, Config: &schema.TableConfig{TimeColumn: "at", Indexing: schema.IndexingConfig{SortedColumn: sorted}}}
}

// mergeRows returns n random rows that include some NULLs.
func mergeRows(def *schema.Table, rng *rand.Rand, n, values int) *column.Batch {
	b := &column.Batch{N: n}
	for i := range def.Schema.Fields {
		f := &def.Schema.Fields[i]
		v := column.New(f.Type, n)
		for range n {
			switch x := rng.IntN(values); {
			case rng.IntN(9) == 0:
				v.AppendNull()
			case f.Type.Kind() == schema.KindBytes:
				v.Append(column.BytesValue(f.Type, fmt.Append(nil, "v", x)))
			default:
				v.Append(column.IntValue(f.Type, int64(x)))
			}
		}
		b.Cols = append(b.Cols, v)
	}
	return b
}

// buildStreamed builds and opens a streamed segment.
func buildStreamed(t *testing.T, fs vfs.FS, name string, def *schema.Table, first uint64, b *column.Batch) *immutable.Segment {
	t.Helper()
	meta := &segment.Metadata{Name: name, Streamed: true, FirstSeq: first}
	if _, err := FromBatches(ctx, fs, "/"+name, []*column.Batch{b}, Config{Table: def, Meta: meta}); err != nil {
		t.Fatal(err)
	}
	return open(t, fs, name)
}

func open(t *testing.T, fs vfs.FS, name string) *immutable.Segment {
	t.Helper()
	s, err := immutable.Open(fs, "/"+name, immutable.Options{VerifyAll: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Release)
	return s
}

// cells returns the rows of a segment as text, with their sequence numbers.
func cells(t *testing.T, s segment.Segment, def *schema.Table) []string {
	t.Helper()
	out := make([]string, s.NumDocs())
	for i := range def.Schema.Fields {
		c, err := s.Column(def.Schema.Fields[i].ID)
		if err != nil {
			t.Fatal(err)
		}
		var v column.Vector
		if err := c.Read(0, len(out), &v); err != nil {
			t.Fatal(err)
		}
		for r := range out {
			out[r] += fmt.Sprintf("%v|", v.Value(r))
		}
	}
	seqs, err := segmentSource{seg: s}.seqs()
	if err != nil {
		t.Fatal(err)
	}
	for r := range out {
		seq := int64(s.Metadata().FirstSeq) + int64(r)
		if seqs != nil {
			seq = seqs[r]
		}
		out[r] += fmt.Sprint(seq)
	}
	return out
}

// A merge preserves the values and sequence number of every surviving row. Without dropped rows, it
// produces the same file as a single build.
func TestMergeEqualsBuildingAtOnce(t *testing.T) {
	for seed := range testutil.Scale[uint64](8, 40) {
		rng := rand.New(rand.NewPCG(seed, 1))
		def := mergeTable([]string{"", "city", "at"}[rng.IntN(3)])
		fs := vfs.NewMem()
		var batches []*column.Batch
		var pieces []MergeInput
		want := map[string]bool{}
		rows := 0
		dropped := rng.IntN(2) == 0
		for i := range 1 + rng.IntN(4) {
			b := mergeRows(def, rng, rng.IntN(300), 1+rng.IntN(500))
			s := buildStreamed(t, fs, fmt.Sprint("p", i), def, uint64(100+rows), b)
			p := MergeInput{Segment: s}
			if dropped {
				p.Drop = roaring.New()
				for d := range b.N {
					if rng.IntN(3) == 0 {
						p.Drop.Add(uint32(d))
					}
				}
			}
			for d, row := range cells(t, s, def) {
				if p.Drop == nil || !p.Drop.Contains(uint32(d)) {
					want[row] = true
				}
			}
			batches, pieces, rows = append(batches, b), append(pieces, p), rows+b.N
		}
		cfg := Config{Table: def, Meta: &segment.Metadata{Name: "m", Streamed: true, FirstSeq: 100}}
		res, err := Merge(ctx, fs, "/m", pieces, cfg)
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		got := cells(t, open(t, fs, "m"), def)
		for _, row := range got {
			if !want[row] {
				t.Fatalf("seed %d: row %s is in no input segment", seed, row)
			}
		}
		if len(got) != len(want) {
			t.Fatalf("seed %d: %d rows, want %d", seed, len(got), len(want))
		}
		if dropped {
			continue
		}
		once, err := FromBatches(ctx, fs, "/o", batches, cfg)
		if err != nil {
			t.Fatal(err)
		}
		if res.CRC != once.CRC {
			t.Errorf("seed %d: merged %08x, built at once %08x", seed, res.CRC, once.CRC)
		}
	}
}

// A rollup combines the rows that are equal in all dimensions and sums their metrics.
func TestRollUp(t *testing.T) {
	def := mergeTable("")
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 2))
		fs := vfs.NewMem()
		type sum struct {
			n    int64
			some bool
		}
		want := map[string]sum{}
		var pieces []MergeInput
		for i := range 1 + rng.IntN(3) {
			b := mergeRows(def, rng, 1+rng.IntN(400), 6)
			for r := range b.N {
				at := b.Cols[3].Value(r)
				at.I -= at.I % 4
				key := fmt.Sprintf("%v|%v|%v", b.Cols[0].Value(r), b.Cols[1].Value(r), at)
				s := want[key]
				if v := b.Cols[2].Value(r); !v.Null {
					s = sum{s.n + v.I, true}
				}
				want[key] = s
			}
			pieces = append(pieces, MergeInput{Segment: buildStreamed(t, fs, fmt.Sprint("p", i), def, 0, b)})
		}
		_, err := MergeRolledUp(ctx, fs, "/m", pieces, Config{Table: def, Meta: &segment.Metadata{Name: "m"}}, Rollup{Round: map[string]int64{"at": 4}})
		if err != nil {
			t.Fatal(err)
		}
		s := open(t, fs, "m")
		if int(s.NumDocs()) != len(want) {
			t.Errorf("seed %d: %d rows, want %d", seed, s.NumDocs(), len(want))
		}
		var cols [4]column.Vector
		for i := range cols {
			c, err := s.Column(uint32(i + 1))
			if err != nil {
				t.Fatal(err)
			}
			if err := c.Read(0, int(s.NumDocs()), &cols[i]); err != nil {
				t.Fatal(err)
			}
		}
		for r := range int(s.NumDocs()) {
			key := fmt.Sprintf("%v|%v|%v", cols[0].Value(r), cols[1].Value(r), cols[3].Value(r))
			n := cols[2].Value(r)
			if w, known := want[key]; !known || w.some == n.Null || w.some && w.n != n.I {
				t.Errorf("seed %d: %s has %v, want %+v", seed, key, n, w)
			}
		}
	}
}

// Metrics of every type roll up, and a sum that would overflow is split across rows.
func TestRollUpTypes(t *testing.T) {
	f := func(typ schema.Type, agg Aggregate, values, want string) {
		t.Helper()
		def := &schema.Table{
			Name:   "t",
			Config: &schema.TableConfig{},
			Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "n", Type: typ, Role: schema.Metric}}},
		}
		v, fs := column.New(typ, 0), vfs.NewMem()
		for text := range strings.FieldsSeq(values) {
			switch n, err := column.ParseNumeric(text); {
			case err != nil:
				v.AppendNull()
			case typ.Kind() == schema.KindDecimal:
				v.AppendNumeric(n)
			default:
				v.Append(column.IntValue(typ, n.Coef.Int64()))
			}
		}
		pieces := []MergeInput{{Segment: buildStreamed(t, fs, "p", def, 0, &column.Batch{N: v.N, Cols: []*column.Vector{v}})}}
		if _, err := MergeRolledUp(ctx, fs, "/m", pieces, Config{Table: def, Meta: &segment.Metadata{Name: "m"}},
			Rollup{Metrics: map[string]Aggregate{"n": agg}}); err != nil {
			t.Fatalf("%s of %s: %v", agg, values, err)
		}
		s := open(t, fs, "m")
		c, err := s.Column(1)
		if err == nil {
			err = c.Read(0, int(s.NumDocs()), v)
		}
		var got []string
		for i := range v.N {
			got = append(got, v.Numeric(i).String())
		}
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s of %s: %v, %v, want %s", agg, values, got, err, want)
		}
	}
	nines := strings.Repeat("9", 38)
	f(schema.Numeric, Sum, "0.1 NULL 0.25 -3", "-2.65")
	f(schema.Numeric, Sum, nines[1:]+" 0.25 1", nines[1:]+" 1.25")
	f(schema.Numeric, Sum, "1 NaN 2", "NaN")
	f(schema.Numeric, Min, "0.1 NULL -0.25 3", "-0.25")
	f(schema.Numeric, Max, "0.1 NULL 3 -0.25", "3")
	f(schema.NumericOf(38, 0), Sum, nines+" 1 2", nines+" 3")
	f(schema.NumericOf(3, 1), Sum, "60.0 39.9 0.1", "99.9 0.1")
	f(schema.Int16, Sum, "32000 767 NULL 1 2", "32767 3")
	f(schema.Int32, Sum, "-2147483648 0 -1 -2000000000 -2000000000", "-2147483648 -2000000001 -2000000000")
	f(schema.Int32, Max, "2000000000 2000000001", "2000000001")
	f(schema.Int64, Sum, "5000000000000000000 1 5000000000000000000", "5000000000000000001 5000000000000000000")
}
