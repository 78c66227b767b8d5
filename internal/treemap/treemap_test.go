package treemap

import (
	"cmp"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

type number int

// Compare implements Key.
func (n number) Compare(o number) int { return cmp.Compare(n, o) }

// version pairs a Map with its expected contents.
type version struct {
	m    Map[number, int]
	want map[number]int
}

// TestMapAgainstModel compares every version, and diffs between versions, with a built-in map.
func TestMapAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v := version{want: map[number]int{}}
		versions := []version{v}
		keys := rapid.IntRange(1, 3000).Draw(t, "keys")
		for range rapid.IntRange(1, 12).Draw(t, "rounds") {
			v.want = maps.Clone(v.want)
			from, n := rapid.IntRange(0, keys).Draw(t, "from"), rapid.IntRange(0, keys).Draw(t, "n")
			stride := rapid.SampledFrom([]int{1, 1, 7, 101}).Draw(t, "stride")
			deletes := rapid.Bool().Draw(t, "deletes")
			for i := range n {
				k := number((from + i*stride) % keys)
				if deletes {
					v.m = Delete(v.m, k)
					delete(v.want, k)
				} else {
					v.m = Set(v.m, k, from+i)
					v.want[k] = from + i
				}
			}
			versions = append(versions, v)
		}
		for _, v := range versions {
			v.check(t)
		}
		a := rapid.SampledFrom(versions).Draw(t, "a")
		b := rapid.SampledFrom(versions).Draw(t, "b")
		checkDiff(t, a, b)
	})
}

func (v version) check(t *rapid.T) {
	keys := slices.Sorted(maps.Keys(v.want))
	if v.m.Len() != len(keys) {
		t.Fatalf("%d entries, want %d", v.m.Len(), len(keys))
	}
	i := 0
	for k, x := range All(v.m) {
		if k != keys[i] || x != v.want[k] {
			t.Fatalf("entry %d is %d=%d, want %d=%d", i, k, x, keys[i], v.want[keys[i]])
		}
		i++
	}
	if i != len(keys) {
		t.Fatalf("iterated over %d entries, want %d", i, len(keys))
	}
	for _, k := range []number{-1, 0, 17, 500, 1500, 4000} {
		x, ok := Get(v.m, k)
		if want, has := v.want[k]; ok != has || x != want {
			t.Fatalf("Get(%d) = %d, %v", k, x, ok)
		}
		at, _ := slices.BinarySearch(keys, k)
		if got, ok := Before(v.m, k); ok != (at > 0) || ok && got != keys[at-1] {
			t.Fatalf("Before(%d) = %d, %v", k, got, ok)
		}
		for got := range From(v.m, k) {
			if at == len(keys) || got != keys[at] {
				t.Fatalf("From(%d) gives %d", k, got)
			}
			if at++; at%40 == 0 {
				break
			}
		}
	}
	balanced(t, v.m.root)
}

// balanced checks that all leaves have the same depth and returns it.
func balanced(t *rapid.T, n *node[number, int]) int {
	if n == nil || n.children == nil {
		return 1
	}
	depth := balanced(t, n.children[0])
	for _, kid := range n.children {
		if len(kid.keys) > maxEntries || balanced(t, kid) != depth {
			t.Fatalf("a node of %d entries, or leaves of different depths", len(kid.keys))
		}
	}
	return depth + 1
}

func checkDiff(t *rapid.T, a, b version) {
	want := map[number]Change[int]{}
	for k, x := range a.want {
		if y, has := b.want[k]; !has || x != y {
			want[k] = Change[int]{Old: x, New: y, Had: true, Has: has}
		}
	}
	for k, y := range b.want {
		if _, had := a.want[k]; !had {
			want[k] = Change[int]{New: y, Has: true}
		}
	}
	got := maps.Collect(Diff(a.m, b.m))
	if !maps.Equal(got, want) {
		t.Fatalf("differences %v, want %v", got, want)
	}
}

// Diff skips shared subtrees, so its cost depends on the number of changes rather than the map
// size.
func TestDiffSkipsSharedNodes(t *testing.T) {
	var m Map[counted, int]
	for i := range 100_000 {
		m = Set(m, counted(i), i)
	}
	next := m
	for i := range 10 {
		next = Delete(Set(next, counted(i*9_000), -1), counted(i*9_000+50))
	}
	compared = 0
	n := 0
	for range Diff(m, next) {
		n++
	}
	if n != 20 || compared > 5_000 {
		t.Errorf("%d differences by %d comparisons", n, compared)
	}
}

type counted int

var compared int

// Compare implements Key.
func (n counted) Compare(o counted) int {
	compared++
	return cmp.Compare(n, o)
}

func BenchmarkSet(b *testing.B) {
	var m Map[number, int]
	for i := range 1_000_000 {
		m = Set(m, number(i), i)
	}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		m = Set(m, number(i*7919%1_000_000), i)
	}
}

// A bulk-loaded map supports lookups and updates.
func TestBuild(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := rapid.MapOf(rapid.Custom(func(t *rapid.T) number { return number(rapid.IntRange(0, 5000).Draw(t, "key")) }), rapid.Int()).Draw(t, "entries")
		for i := range rapid.IntRange(0, 3000).Draw(t, "more") {
			want[number(i)] = i
		}
		keys := slices.Sorted(maps.Keys(want))
		vals := make([]int, len(keys))
		for i, k := range keys {
			vals[i] = want[k]
		}
		v := version{Build(keys, vals), want}
		v.check(t)
		v.m, v.want = Delete(Set(v.m, 17, 3), 500), maps.Clone(want)
		v.want[17] = 3
		delete(v.want, 500)
		v.check(t)
	})
}
