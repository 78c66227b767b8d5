package domain

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/cache"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/segment"
)

// randomDict returns up to n strings that often overlap with those of other calls.
func randomDict(r *rand.Rand, n int, ordered bool) Source {
	seen := map[string]bool{}
	for range r.IntN(n + 1) {
		seen["commonprefix"[:r.IntN(13)]+fmt.Sprint(r.IntN(2*n))+"\x00"[:r.IntN(2)]] = true
	}
	var vals []string
	for s := range seen {
		vals = append(vals, s)
	}
	slices.Sort(vals)
	if !ordered {
		r.Shuffle(len(vals), func(i, j int) { vals[i], vals[j] = vals[j], vals[i] })
	}
	return Source{Identity: new(segment.Identity), Values: segment.ValuesOf(textsOf(vals...)), Ordered: ordered}
}

func never() bool { return false }

// checkUnion checks that codes are correct, dense and order-preserving.
func checkUnion(t *testing.T, u *dictUnion, dicts []Source) {
	t.Helper()
	all := map[string]bool{}
	for i, d := range dicts {
		checkCodes(t, u.dict(d.Values), u.tables[i], d.Values)
		for id := range d.Values.N {
			all[string(d.Values.Bytes(id))] = true
		}
	}
	if len(u.at) != len(all) {
		t.Fatalf("%d codes for %d values", len(u.at), len(all))
	}
	for code := 2; code <= len(u.at); code++ {
		if bytes.Compare(u.value(uint32(code-1)), u.value(uint32(code))) >= 0 {
			t.Fatalf("code %d does not ascend", code)
		}
	}
}

func TestMergeDictionaries(t *testing.T) {
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 3))
		var dicts []Source
		for range 1 + r.IntN(6) {
			dicts = append(dicts, randomDict(r, []int{0, 3, 300}[r.IntN(3)], r.IntN(3) > 0))
		}
		u := mergeDictionaries(dicts, never)
		checkUnion(t, u, dicts)
		kept := *u
		kept.vals = nil
		if u.ordered {
			i := r.IntN(len(dicts))
			dict, tables := kept.view(dicts[i : i+1])
			checkCodes(t, dict, tables[0], dicts[i].Values)
		}
		if dict, _ := kept.view([]Source{randomDict(r, 5, true)}); dict != nil {
			t.Fatal("an unknown dictionary was found")
		}
	}
}

func TestMergeAborts(t *testing.T) {
	wrong := Source{Values: segment.ValuesOf(textsOf("b", "a")), Ordered: true}
	if mergeDictionaries([]Source{wrong, wrong}, never) != nil {
		t.Error("a dictionary in a wrong order was merged")
	}
	d := Source{Values: segment.ValuesOf(wordsOf(0, 100_000)), Ordered: false}
	if mergeDictionaries([]Source{d}, func() bool { return true }) != nil {
		t.Error("the merge did not stop")
	}
}

// TestDomainsStayWithinTheirBound checks that Share rejects an oversized global dictionary, and
// that Merge caches it without copying its values.
func TestDomainsStayWithinTheirBound(t *testing.T) {
	var dicts []Source
	for i := range 40 {
		v := column.New(schema.Text, 0)
		for j := range 500 {
			v.AppendBytes(fmt.Appendf(nil, "%03d %0200d", i, j))
		}
		dicts = append(dicts, Source{Identity: new(segment.Identity), Values: segment.ValuesOf(v), Ordered: true})
	}
	c, mem := New(cache.New(2<<20)), &pool.Memory{}
	key := Key{Type: schema.Text}
	if dict, _ := c.Share(key, dicts, true, never); dict != nil {
		t.Error("a domain above the size limit was returned")
	}
	if d := c.byKey[key]; d != nil && d.bytes() > 1<<19 {
		t.Errorf("%d bytes are held", d.bytes())
	}
	dict, tables := c.Merge(mem, key, dicts, never)
	checkCodes(t, dict, tables[39], dicts[39].Values)
	if held := c.shared.Stats()[cache.Dictionaries].Bytes; held == 0 || held > 1<<20 || mem.Used() != 0 {
		t.Errorf("%d bytes are kept, the query holds %d", held, mem.Used())
	}
	again, _ := c.Merge(mem, key, dicts[3:4], never)
	if again == nil || &again.merged.at[0] != &dict.merged.at[0] {
		t.Error("the global dictionary was rebuilt")
	}
	small := &pool.Memory{Limit: 1000}
	if dict, _ := New(cache.New(-1)).Merge(small, key, dicts, never); dict != nil || small.Used() != 0 {
		t.Errorf("a global dictionary above the query's limit was built or retained: %d bytes", small.Used())
	}
}

func textsOf(vals ...string) *column.Vector {
	v := column.New(schema.Text, len(vals))
	for _, s := range vals {
		v.AppendString(s)
	}
	return v
}
