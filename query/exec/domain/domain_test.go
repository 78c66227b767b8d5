package domain

import (
	"fmt"
	"runtime/debug"
	"sync"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/exec/cache"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/segment"
)

// wordsOf returns a text vector of the numbers from..to-1.
func wordsOf(from, to int) *column.Vector {
	v := column.New(schema.Text, 0)
	for i := from; i < to; i++ {
		v.AppendBytes(fmt.Appendf(nil, "value %d", i))
	}
	return v
}

// checkCodes checks that every ID's code decodes to its value.
func checkCodes(t *testing.T, dict *Dict, table *Codes, vals *segment.Values) {
	t.Helper()
	if len(table.ByID) != vals.N+1 || table.ByID[vals.N] != 0 {
		t.Fatalf("%d codes for %d values, the last %d", len(table.ByID), vals.N, table.ByID[len(table.ByID)-1])
	}
	out := column.New(vals.Type, 0)
	for id := range vals.N {
		dict.AppendValue(out, table.ByID[id])
		if got, want := string(out.Bytes(id)), string(vals.Bytes(id)); got != want {
			t.Fatalf("id %d stands for %q, not %q", id, got, want)
		}
	}
}

// TestDomainOfCanceledQuery checks that cancellation neither clears a global dictionary nor marks
// it as too large.
func TestDomainOfCanceledQuery(t *testing.T) {
	for _, ordered := range []bool{false, true} {
		c := New(cache.New(2 << 20))
		key := Key{Table: 1, Column: 2, Type: schema.Text}
		a := Source{Identity: new(segment.Identity), Values: segment.ValuesOf(wordsOf(0, 10)), Ordered: ordered}
		b := Source{Identity: new(segment.Identity), Values: segment.ValuesOf(wordsOf(1000, 120_000)), Ordered: true}
		if dict, _ := c.Share(key, []Source{a, b}, true, func() bool { return true }); dict != nil {
			t.Fatal("a canceled query got a global dictionary")
		}
		c.shared.SetCapacity(512 << 20)
		dict, tables := c.Share(key, []Source{a}, true, never)
		checkCodes(t, dict, tables[0], a.Values)
		if dict, _ := c.Share(key, []Source{a, b}, true, func() bool { return true }); dict != nil {
			t.Fatal("a canceled query got a global dictionary")
		}
		if dict, _ := c.Share(key, []Source{a}, false, never); dict == nil {
			t.Fatal("a canceled query evicted a shared entry")
		}
	}
}

func TestDomainCodesAreShared(t *testing.T) {
	c := New(cache.New(2 << 20))
	key := Key{Table: 1, Column: 2, Type: schema.Text}
	a := Source{Identity: new(segment.Identity), Values: segment.ValuesOf(wordsOf(0, 500))}
	b := Source{Identity: new(segment.Identity), Values: segment.ValuesOf(wordsOf(250, 1000))}
	if dict, _ := c.Share(key, []Source{a, b}, false, never); dict != nil {
		t.Fatal("an uncached domain was returned without being built")
	}
	first, _ := c.Share(key, []Source{a}, true, never)
	dict, tables := c.Share(key, []Source{a, b}, true, never)
	checkCodes(t, dict, tables[0], a.Values)
	checkCodes(t, dict, tables[1], b.Values)
	if !tables[0].Ascends || tables[1].Ascends {
		t.Errorf("ascends: %v, %v", tables[0].Ascends, tables[1].Ascends)
	}
	checkCodes(t, first, tables[0], a.Values) // older snapshots stay valid
	if dict, _ := c.Share(key, []Source{b}, false, never); dict == nil || dict.Size() != 1001 {
		t.Error("the domain was not cached")
	}
}

func TestDomainFollowsGrowingDictionaries(t *testing.T) {
	c := New(cache.New(2 << 20))
	key := Key{Table: 1, Column: 2, Type: schema.Text}
	id := new(segment.Identity)
	var views []Source
	for n := 100; n <= 1000; n += 300 {
		views = append(views, Source{Identity: id, Values: segment.ValuesOf(wordsOf(0, n))})
	}
	for _, i := range []int{0, 2, 1, 3, 0} {
		dict, tables := c.Share(key, views[i:i+1], true, never)
		checkCodes(t, dict, tables[0], views[i].Values)
	}
	if dict, _ := c.Share(key, views[3:], false, never); dict == nil {
		t.Error("an older view evicted the longest view")
	}
}

func TestDomainsAreBounded(t *testing.T) {
	c := New(cache.New(400 << 10))
	for i := range 20 {
		key := Key{Table: 1, Column: uint32(i), Type: schema.Text}
		d := Source{Identity: new(segment.Identity), Values: segment.ValuesOf(wordsOf(0, 1000))}
		if dict, _ := c.Share(key, []Source{d}, true, never); dict == nil {
			t.Fatalf("domain %d was rejected", i)
		}
		if st := c.shared.Stats()[cache.Dictionaries]; st.Bytes > 400<<10 || int(st.Entries) != len(c.byKey) {
			t.Fatalf("%d domains, counted as %+v", len(c.byKey), st)
		}
	}
	if n := len(c.byKey); n == 0 || n == 20 {
		t.Errorf("%d domains are left", n)
	}
	big := Source{Identity: new(segment.Identity), Values: segment.ValuesOf(wordsOf(0, 20_000))}
	if dict, _ := c.Share(Key{Type: schema.Text}, []Source{big}, true, never); dict != nil {
		t.Error("a domain beyond the limit was built")
	}
}

func TestDomainIsBuiltOnceTheCacheHasGrown(t *testing.T) {
	var dicts []Source
	for i := range 20 {
		dicts = append(dicts, Source{Identity: new(segment.Identity), Values: segment.ValuesOf(wordsOf(i*1000, (i+1)*1000))})
	}
	c, key := New(cache.New(1<<20)), Key{Type: schema.Text}
	if dict, _ := c.Share(key, dicts, true, never); dict != nil {
		t.Fatal("a domain beyond the limit was built")
	}
	c.shared.SetCapacity(16 << 20)
	if dict, _ := c.Share(key, dicts, true, never); dict == nil {
		t.Error("a domain that fits now was rejected")
	}
}

func TestDomainExpiresDroppedSegments(t *testing.T) {
	c := New(cache.New(2 << 30))
	key := Key{Table: 1, Column: 2, Type: schema.Text}
	for i := range 200 {
		d := Source{Identity: new(segment.Identity), Values: segment.ValuesOf(wordsOf(i*100, i*100+100))}
		dict, tables := c.Share(key, []Source{d}, true, never)
		checkCodes(t, dict, tables[0], d.Values)
	}
	d := c.byKey[key]
	if d.dict.Values.N > 4096+100 || len(d.tables) > 70 {
		t.Errorf("%d values of %d segments are held", d.dict.Values.N, len(d.tables))
	}
}

func TestDomainConcurrently(t *testing.T) {
	c := New(cache.New(2 << 20))
	key := Key{Table: 1, Column: 2, Type: schema.Text}
	var dicts []Source
	for i := range 8 {
		dicts = append(dicts, Source{Identity: new(segment.Identity), Values: segment.ValuesOf(wordsOf(i*50, i*50+200))})
	}
	var wg sync.WaitGroup
	for w := range 8 {
		wg.Go(func() {
			for range 20 {
				dict, tables := c.Share(key, dicts[w:], true, never)
				for i, table := range tables {
					checkCodes(t, dict, table, dicts[w+i].Values)
				}
			}
		})
	}
	wg.Wait()
}

// TestGrowingDictionary requests codes for snapshots of a consuming segment's dictionary at various
// sizes, with and without NULLs. The codes returned earlier must stay valid after later calls.
func TestGrowingDictionary(t *testing.T) {
	c, identity := New(cache.New(2<<20)), new(segment.Identity)
	var checks []func()
	for i, n := range []int{5, 100, 101, 102, 50, 103, 103, 104, 5, 0, 300, 104} {
		of := Source{Identity: identity, Values: segment.ValuesOf(wordsOf(0, n)), NoNulls: i%3 != 0}
		dict, tables := c.Share(Key{Type: schema.Text}, []Source{of}, true, never)
		checks = append(checks, func() {
			if table := tables[0]; of.NoNulls && table.open {
				checkCodes(t, dict, NewCodes(append(table.ByID, 0)), of.Values)
			} else {
				checkCodes(t, dict, table, of.Values)
			}
		})
	}
	for _, check := range checks {
		check()
	}
}

func TestDomainSeededWithIntegers(t *testing.T) {
	c, key := New(cache.New(2<<20)), Key{Type: schema.Int64}
	var sources []Source
	for n, values := range [][]int64{{-1, 5, 9}, {3, 5}} {
		v := &column.Vector{Type: schema.Int64, N: len(values), Int64s: values}
		sources = append(sources, Source{Identity: new(segment.Identity), Values: segment.ValuesOf(v), Ordered: true})
		dict, tables := c.Share(key, sources, true, never)
		if dict.Size() != 4+n {
			t.Fatalf("%d codes for %d dictionaries", dict.Size(), n+1)
		}
		for i, s := range sources {
			for id, want := range s.Values.Whole().Int64s {
				if got := dict.Values.Int64s[tables[i].ByID[id]-1]; got != want {
					t.Errorf("ID %d of dictionary %d stands for %d, not %d", id, i, got, want)
				}
			}
		}
	}
}

// A segment that every query has to reopen gets a new identity each time, so its mappings must be evicted.
func TestMappingsOfReopenedSegmentsAreBounded(t *testing.T) {
	const segments = 100
	c, values := New(cache.New(64<<20)), segment.ValuesOf(wordsOf(0, 3))
	for range 100 {
		dicts := make([]Source, segments)
		for i := range dicts {
			dicts[i] = Source{Identity: new(segment.Identity), Values: values}
		}
		dict, tables := c.Share(Key{Table: 1, Column: 2, Type: schema.Text}, dicts, true, never)
		checkCodes(t, dict, tables[0], values)
		if n := c.Dictionaries(); n < segments || n > 4*segments+spareMappings {
			t.Fatalf("%d mappings are cached", n)
		}
	}
}

func TestDomainAfterRefusedMemory(t *testing.T) {
	c, key, values := New(cache.New(1<<30)), Key{Type: schema.Text}, wordsOf(0, 10)
	values.AppendBytes(make([]byte, 8<<20))
	dicts := []Source{{Identity: new(segment.Identity), Values: segment.ValuesOf(values)}}
	limit := debug.SetMemoryLimit(1)
	err := pool.Guard(func() error { c.Share(key, dicts, true, never); return nil })
	debug.SetMemoryLimit(limit)
	if kept := c.domain(key).dict.Values.N; sqlerr.Code(err) != sqlerr.OutOfMemory || kept > 0 {
		t.Fatalf("got the error %v, and the dictionary keeps %d values", err, kept)
	}
	dict, tables := c.Share(key, dicts, true, never)
	checkCodes(t, dict, tables[0], dicts[0].Values)
}

// Even a lookup that builds nothing leaves an entry, and users can create any number of columns.
func TestEmptyDomainsAreEvicted(t *testing.T) {
	c := New(cache.New(64 << 10))
	dicts := []Source{{Identity: new(segment.Identity), Values: segment.ValuesOf(wordsOf(0, 10))}}
	const columns = 1000
	for id := range uint32(columns) {
		c.Share(Key{Table: 1, Column: id, Type: schema.Text}, dicts, false, func() bool { return false })
	}
	if len(c.byKey) > columns/4 {
		t.Errorf("%d entries are kept", len(c.byKey))
	}
}
