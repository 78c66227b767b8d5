package filter

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/cache"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// grownDict is a stub dictionary with a fixed identity.
type grownDict struct {
	segment.Dictionary
	id *segment.Identity
}

func (g grownDict) Identity() *segment.Identity { return g.id }

// textPlan returns a Filter for a segment with one dictionary-encoded text column.
func textPlan(matches *MatchCache, dict segment.Dictionary, vals *column.Vector) *Filter {
	c := &scan.Column{Type: schema.Text, Dict: dict, Values: segment.ValuesOf(vals)}
	return &Filter{Segment: &scan.Segment{Task: &scan.Task{Helpers: pool.NewHelpers(1)}, Cols: []*scan.Column{c}}, matches: matches, rowsHint: 1e9}
}

func randomTexts(r *rand.Rand, n int) *column.Vector {
	v := column.New(schema.Text, n)
	for i := range n {
		var b strings.Builder
		for range r.IntN(6) {
			b.WriteString([]string{"gre", "en", "green", "a", "ß"}[r.IntN(5)])
		}
		fmt.Fprintf(&b, "-%d", i)
		v.AppendString(b.String())
	}
	return v
}

// textCondition returns the expression "column 0 <op> pattern".
func textCondition(t *testing.T, op, pattern string) plan.Expr {
	t.Helper()
	f, _, err := builtins.Resolve(op, []schema.Type{schema.Text, schema.Text}, fn.Postgres)
	if err != nil {
		t.Fatal(err)
	}
	return &plan.Call{Fn: f, Args: []plan.Expr{&plan.ColRef{Typ: schema.Text}, &plan.Const{Value: column.TextValue(pattern)}}, Typ: schema.Bool}
}

// TestMatchesOfGrowingDictionaries checks that the MatchCache does not change which values match a
// pattern when queries see the same append-only dictionary at different sizes.
func TestMatchesOfGrowingDictionaries(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	vals := randomTexts(r, 9000)
	id := grownDict{id: new(segment.Identity)}
	cached, plain := NewMatchCache(cache.New(0)), (*MatchCache)(nil)
	conditions := []plan.Expr{
		textCondition(t, "~~", "%green%"), textCondition(t, "!~~", "%green%"), textCondition(t, "~~", "gre%a%"), textCondition(t, "~~", "%g_e%"),
		textCondition(t, "~", "green"), textCondition(t, "!~", "^green"), textCondition(t, "regexp_like", "^gre(en)+a"), textCondition(t, "~~*", "%GREEN%"),
		textCondition(t, "~~", "%nothing%"), textCondition(t, "~~", "%"),
	}
	for _, n := range []int{100, 2000, 2001, 5000, 2000, 4095, 4096, 9000, 3000} {
		view := vals.Slice(0, n)
		for k, e := range conditions {
			neg := (n+k)%2 == 0
			x := scan.NewExpr(negated(e, neg))
			want, wantNulls, ok1 := textPlan(plain, id, view).matchDict((&fn.Context{Context: context.Background()}),
				textPlan(plain, id, view).Cols[0], 0, e, neg, x)
			flt := textPlan(cached, id, view)
			got, nulls, ok2 := flt.matchDict((&fn.Context{Context: context.Background()}), flt.Cols[0], 0, e, neg, x)
			if !ok1 || !ok2 || nulls != wantNulls || got.size != want.size || got.n != want.n || fmt.Sprint(got.bitmap()) != fmt.Sprint(want.bitmap()) {
				t.Fatalf("condition %d (negated %v) of %d values: %d match, want %d", k, neg, n, got.n, want.n)
			}
		}
	}
	if len(cached.byKey) == 0 {
		t.Error("nothing was cached")
	}
}

func TestScanNeedle(t *testing.T) {
	r := rand.New(rand.NewPCG(2, 2))
	for range 50 {
		v := randomTexts(r, 1+r.IntN(300))
		needle := []byte([]string{"green", "e", "-1", "nothing", "ß"}[r.IntN(5)])
		lo := r.IntN(v.N)
		hi := lo + 1 + r.IntN(v.N-lo)
		b := column.NewBitmap(v.N)
		scanNeedle(v.Slice(lo, hi), lo, needle, b)
		for i := range v.N {
			if want := i >= lo && i < hi && bytes.Contains(v.Bytes(i), needle); b.Get(i) != want {
				t.Fatalf("%q in %q: %v", needle, v.Bytes(i), b.Get(i))
			}
		}
	}
}

func TestMatchCacheIsBounded(t *testing.T) {
	room := cache.New(100 << 10)
	c := NewMatchCache(room)
	set := func(n int) matches { return matches{set: bitSet(uint32(n), alternating(n))} }
	for i := range 200 {
		c.put(matchKey{dict: new(segment.Identity), cond: fmt.Sprint(i)}, set(10_000))
		if st := room.Stats()[cache.Matches]; st.Bytes > 100<<10 || len(c.byKey) != int(st.Entries) {
			t.Fatalf("%d entries, counted as %+v", len(c.byKey), st)
		}
	}
	if n := len(c.byKey); n < 20 {
		t.Errorf("only %d entries are cached", n)
	}
	key := matchKey{dict: new(segment.Identity)}
	c.put(key, set(1_000_000))
	if _, ok := c.get(key); ok {
		t.Error("an entry above the size limit was cached")
	}
	c.put(key, set(5000))
	c.put(key, set(4000))
	if m, ok := c.get(key); !ok || m.set.size != 5000 {
		t.Errorf("a shorter view replaced a longer one: %d", m.set.size)
	}
}

func alternating(n int) column.Bitmap {
	b := column.NewBitmap(n)
	for i := 0; i < n; i += 2 {
		b.Set(i)
	}
	return b
}

// TestMatchCacheConcurrently runs concurrent queries on different views of one dictionary.
func TestMatchCacheConcurrently(t *testing.T) {
	vals := randomTexts(rand.New(rand.NewPCG(3, 3)), 6000)
	id := grownDict{id: new(segment.Identity)}
	e := NewMatchCache(cache.New(160 << 10))
	cond := textCondition(t, "~~", "%green%")
	x := scan.NewExpr(cond)
	var wg sync.WaitGroup
	for g := range 8 {
		wg.Go(func() {
			r := rand.New(rand.NewPCG(uint64(g), 0))
			for range 50 {
				n := 1 + r.IntN(vals.N)
				flt := textPlan(e, id, vals.Slice(0, n))
				set, _, ok := flt.matchDict((&fn.Context{Context: context.Background()}), flt.Cols[0], 0, cond, false, x)
				want := 0
				for i := range n {
					if bytes.Contains(vals.Bytes(i), []byte("green")) {
						want++
					}
				}
				if !ok || set.n != want {
					t.Errorf("%d of %d values match, want %d", set.n, n, want)
				}
			}
		})
	}
	wg.Wait()
}

func TestMatchKeys(t *testing.T) {
	vals := randomTexts(rand.New(rand.NewPCG(4, 4)), 2000)
	flt := textPlan(NewMatchCache(cache.New(0)), grownDict{id: new(segment.Identity)}, vals)
	key := func(zone string, d fn.Dialect, e plan.Expr) string {
		k, ok := flt.matchKey(&fn.Context{Context: context.Background(), Zone: zone, Dialect: d}, flt.Cols[0], e)
		if !ok {
			return ""
		}
		return k.cond
	}
	a := textCondition(t, "~~", "%a%")
	seen := map[string]bool{}
	for _, k := range []string{
		key("UTC", fn.Postgres, a), key("UTC", fn.Pinot, a), key("Asia/Tokyo", fn.Postgres, a),
		key("UTC", fn.Postgres, textCondition(t, "~~", "%b%")), key("UTC", fn.Postgres, &plan.Not{Arg: a}),
	} {
		if k == "" || seen[k] {
			t.Errorf("key %q is empty or not unique", k)
		}
		seen[k] = true
	}
	f, _, err := builtins.Resolve("current_user", nil, fn.Postgres)
	if err == nil {
		user := &plan.Call{Fn: f, Typ: f.Ret}
		eq, _, err := builtins.Resolve("=", []schema.Type{schema.Text, f.Ret}, fn.Postgres)
		if err != nil {
			t.Fatal(err)
		}
		if k := key("UTC", fn.Postgres, &plan.Call{Fn: eq, Args: []plan.Expr{&plan.ColRef{Typ: schema.Text}, user}, Typ: schema.Bool}); k != "" {
			t.Error("a user-dependent predicate has a cache key")
		}
	}
}
