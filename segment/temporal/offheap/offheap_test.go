package offheap

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/resource"
)

const mib = 1 << 20

func TestPlacementFollowsBudget(t *testing.T) {
	a := &Allocator{Memory: NewMemory(mib, t.TempDir())}
	check := func(want [3]int64) {
		t.Helper()
		anonymous, files := a.Memory.Usage()
		if got := [3]int64{a.HeapBytes(), anonymous, files}; got != want || a.MappedBytes() != anonymous+files {
			t.Errorf("heap, anonymous and file bytes = %v with %d mapped, want %v", got, a.MappedBytes(), want)
		}
	}
	var live []Allocation
	for _, step := range []struct {
		bytes int
		want  [3]int64
	}{{64, [3]int64{64, 0, 0}}, {mib, [3]int64{64, mib, 0}}, {mib, [3]int64{64, mib, mib}}} {
		arr, err := NewArray[uint64](a, step.bytes/8)
		if err != nil {
			t.Fatal(err)
		}
		if len(arr.Items) != step.bytes/8 || slices.Max(arr.Items) != 0 {
			t.Errorf("got %d items up to %d, want %d zeros", len(arr.Items), slices.Max(arr.Items), step.bytes/8)
		}
		live = append(live, arr.Mem)
		check(step.want)
	}
	for range 2 { // freeing is idempotent
		FreeAll(live)
		check([3]int64{})
	}
}

func TestGrowPreservesItems(t *testing.T) {
	for name, memory := range map[string]*Memory{"heap only": nil, "spilling": NewMemory(mib, t.TempDir())} {
		t.Run(name, func(t *testing.T) {
			a := &Allocator{Memory: memory}
			var arr Array[int]
			defer arr.Free()
			var want []int
			for i := range 200_000 {
				if err := arr.Grow(a, 1); err != nil {
					t.Fatal(err)
				}
				arr.Items, want = append(arr.Items, i), append(want, i)
			}
			if !slices.Equal(arr.Items, want) {
				t.Error("growing changed the items")
			}
			if got, want := a.HeapBytes()+a.MappedBytes(), BytesOf[int](cap(arr.Items)); got != want {
				t.Errorf("%d bytes are allocated, want only the %d of the last array", got, want)
			}
		})
	}
}

func TestUsersShareTheDisk(t *testing.T) {
	m := NewMemory(0, t.TempDir())
	m.Arena.Files.Limit = 8 * mib
	f := func(user string, bytes int, want error) {
		t.Helper()
		arr, err := NewArray[byte](&Allocator{Memory: m, User: user}, bytes)
		if t.Cleanup(arr.Free); !errors.Is(err, want) {
			t.Fatalf("%d bytes for %s: got %v, want %v", bytes, user, err, want)
		}
	}
	f("ann", 6*mib, nil)
	f("ann", mib, resource.ErrArenaFull)
	f("bob", mib, nil)
}

func TestFailedGrowLeavesArrayUnchanged(t *testing.T) {
	notDir := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(notDir, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	a := &Allocator{Memory: NewMemory(mib, notDir)}
	arr, err := NewArray[byte](a, mib)
	if err != nil {
		t.Fatal(err)
	}
	defer arr.Free()
	arr.Items[0] = 7
	if err := arr.Grow(a, 1); !errors.Is(err, ErrAllocation) {
		t.Fatalf("got %v, want ErrAllocation", err)
	}
	if len(arr.Items) != mib || arr.Items[0] != 7 || a.MappedBytes() != mib {
		t.Errorf("the array changed: %d items, %d mapped bytes", len(arr.Items), a.MappedBytes())
	}
}

func TestLargeArraysAreCopiedAndClearedInSteps(t *testing.T) {
	a := &Allocator{Memory: NewMemory(0, t.TempDir())}
	arr, err := NewArray[uint32](a, 1<<18+1)
	if err != nil {
		t.Fatal(err)
	}
	defer arr.Free()
	inSteps(arr.Items, func(step []uint32, at int) {
		if BytesOf[uint32](len(step)) > 256<<10 {
			t.Errorf("a step has %d items", len(step))
		}
		for i := range step {
			step[i] = uint32(at + i)
		}
	})
	if err := arr.Grow(a, 1); err != nil || len(arr.Items) != 1<<18+1 {
		t.Fatalf("%d items after growing (error: %v)", len(arr.Items), err)
	}
	for i, x := range arr.Items {
		if x != uint32(i) {
			t.Fatalf("item %d is %d", i, x)
		}
	}
	if arr.Clear(); slices.Max(arr.Items) != 0 {
		t.Error("Clear left an item")
	}
}
