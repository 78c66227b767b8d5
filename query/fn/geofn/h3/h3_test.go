package h3

import (
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
)

var answers = flag.String("answers", "testdata/answers.txt", "what H3's own library answers, as scripts/compat/sketches/Peer.java writes it")

// digest is an order-sensitive hash.
func digest(cells []Cell) (h uint64) {
	for _, c := range cells {
		h = h*1000003 + uint64(c)
	}
	return h
}

func TestMatchesReferenceH3(t *testing.T) {
	text, err := os.ReadFile(*answers)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		var lat, lng float64
		var res, k int
		var want, other Cell
		var sorted, spiral uint64
		var steps int64
		if _, err := fmt.Sscanf(line, "%g %g %d %x %d %x %x %x %d", &lat, &lng, &res, &want, &k, &sorted, &spiral, &other, &steps); err != nil {
			t.Fatal(line, err)
		}
		if got, err := CellAt(lat, lng, res); got != want {
			t.Errorf("CellAt(%v, %v, %d) = %x, %v; want %x", lat, lng, res, got, err, want)
		}
		disk, err := AppendDisk(nil, want, k)
		if digest(slices.Sorted(slices.Values(disk))) != sorted || spiral != 0 && digest(disk) != spiral {
			t.Errorf("disk %d around %x: %x, %v", k, want, disk, err)
		}
		if got, err := Distance(want, other); steps >= 0 && got != steps {
			t.Errorf("Distance(%x, %x) = %d, %v; want %d", want, other, got, err, steps)
		}
	}
}

// The reference H3 library cannot compute distances across pentagons. Check instead that every cell
// in ring k of a disk has distance k from its center.
func TestDistancesAreRings(t *testing.T) {
	g := theGrid()
	for _, vertex := range northern {
		for _, res := range []int{2, 3} {
			pentagon, _ := CellAt(vertex[0], vertex[1], res)
			for _, from := range g.flood(nil, pentagon, 2) {
				inner := 0
				for k := range 5 {
					disk, _ := AppendDisk(nil, from, k)
					for _, to := range disk[inner:] {
						if got, err := Distance(from, to); got != int64(k) {
							t.Fatalf("Distance(%x, %x) = %d, %v; want %d", from, to, got, err, k)
						}
					}
					inner = len(disk)
				}
			}
		}
	}
}

func TestAllCellsAreReached(t *testing.T) {
	origin, _ := CellAt(0, 0, 2)
	if all, _ := AppendDisk(nil, origin, 1000); len(all) != 2+120*7*7 {
		t.Errorf("%d cells", len(all))
	}
}

func TestBadArguments(t *testing.T) {
	f := func(_ any, err error) {
		t.Helper()
		if !errors.Is(err, ErrArgument) {
			t.Error(err)
		}
	}
	here, _ := CellAt(50, 10, 5)
	far, _ := CellAt(-50, 100, 5)
	small, _ := CellAt(50, 10, 6)
	f(CellAt(math.NaN(), 0, 5))
	f(CellAt(0, math.Inf(1), 5))
	f(CellAt(0, 0, 16))
	f(AppendDisk(nil, 1, 1))
	f(AppendDisk(nil, here, -1))
	f(Distance(here, far))
	f(Distance(here, small))
}

func FuzzCells(f *testing.F) {
	f.Add(uint64(0x8928308280fffff), 64.7, 10.5, 15)
	f.Fuzz(func(t *testing.T, bits uint64, lat, lng float64, res int) {
		g := theGrid()
		if c, err := CellAt(lat, lng, res); err == nil && !g.valid(c) {
			t.Errorf("%x is not a valid cell", c)
		}
		if c := Cell(bits); g.valid(c) && g.cellAt(g.locate(c), c.resolution()) != c {
			t.Errorf("the centre of %x is in another cell", c)
		}
	})
}

func BenchmarkCellAt(b *testing.B) {
	for x := 0.0; b.Loop(); x += 0.37 {
		CellAt(math.Mod(x, 90), math.Mod(7*x, 180), 9)
	}
}
