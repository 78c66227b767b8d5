package upsert

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// ingestingWriter ingests rows between the writes of a checkpoint.
type ingestingWriter struct {
	bytes.Buffer
	p *partition
	x *Index
}

func (w *ingestingWriter) Write(data []byte) (int, error) {
	if w.p.rng.IntN(8) == 0 {
		w.p.grow(1+w.p.rng.IntN(50), 1+w.p.rng.IntN(300))
		w.p.follow(w.x)
	}
	return w.Buffer.Write(data)
}

// restored checkpoints x at a random segment boundary during ingestion and returns the restored
// index.
func (p *partition) restored(x *Index) *Index {
	p.t.Helper()
	all := p.segments()
	at := all[p.rng.IntN(len(all))].Metadata().FirstSeq
	w := &ingestingWriter{p: p, x: x}
	switch err := x.Save(w, at); {
	case errors.Is(err, ErrMoved):
		return x
	case err != nil:
		p.t.Fatal(err)
	}
	if end, err := SavedAt(bytes.NewReader(w.Bytes())); err != nil || end != at {
		p.t.Fatalf("saved at %d, %v; want %d", end, err, at)
	}
	next, err := Restore(&w.Buffer, x.rule, x.find, nil)
	if err != nil {
		p.t.Fatal(err)
	}
	next.keys.splitSlots = 1 << 7
	if next.Next() != at {
		p.t.Fatalf("restored at %d, want %d", next.Next(), at)
	}
	if at > 0 {
		p.check(next, at)
	}
	x.Close()
	return next
}

// A checkpoint may reference rows that a later compaction removed.
func TestKeysBeforeAMerge(t *testing.T) {
	p := newPartition(t, rand.New(rand.NewPCG(4, 4)))
	p.def.Config = &schema.TableConfig{Upsert: &schema.UpsertConfig{Compare: "v"}}
	p.model.cfg = p.def.Config
	x := p.index()
	defer x.Close()
	p.grow(400, 100)
	p.seal()
	p.follow(x)
	var w bytes.Buffer
	if err := x.Save(&w, x.Next()); err != nil {
		t.Fatal(err)
	}
	p.grow(400, 100)
	p.seal()
	p.join(0, true)
	y, err := Restore(&w, x.rule, x.find, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer y.Close()
	p.follow(y)
	p.check(y, y.Next())
}

// Compaction keeps the last row even if empty segments follow, to preserve the sequence range.
func TestLastRowStays(t *testing.T) {
	p := newPartition(t, rand.New(rand.NewPCG(5, 5)))
	p.def.Config = &schema.TableConfig{Dedup: &schema.DedupConfig{}}
	p.model.cfg = p.def.Config
	p.grow(100, 2)
	rows := p.live.Snapshot()
	p.open()
	gone, err := Replaced(*RuleOf(p.def), []segment.Segment{rows, p.live.Snapshot()}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if n := gone[0].GetCardinality(); n < 90 || gone[0].Contains(99) {
		t.Errorf("%d rows dropped; last row dropped: %t", n, gone[0].Contains(99))
	}
}

// Corrupt checkpoints must be rejected.
func TestDamagedKeys(t *testing.T) {
	p := newPartition(t, rand.New(rand.NewPCG(3, 3)))
	x := p.index()
	defer x.Close()
	p.grow(400, 100)
	p.follow(x)
	var w bytes.Buffer
	if err := x.Save(&w, x.Next()); err != nil {
		t.Fatal(err)
	}
	for range 200 {
		data := bytes.Clone(w.Bytes())
		if p.rng.IntN(2) == 0 {
			data = data[:p.rng.IntN(len(data))]
		} else {
			data[p.rng.IntN(len(data))] ^= 1 << p.rng.IntN(8)
		}
		if y, err := Restore(bytes.NewReader(data), x.rule, x.find, nil); err == nil {
			y.Close()
			t.Fatal("a corrupt checkpoint was accepted")
		}
	}
	other := x.rule
	other.First = !other.First
	if _, err := Restore(&w, other, x.find, nil); err == nil {
		t.Error("a checkpoint of a different rule was accepted")
	}
}
