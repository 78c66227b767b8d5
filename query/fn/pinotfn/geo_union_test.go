package pinotfn

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/geo"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

func TestSlowOverlaysAreRejected(t *testing.T) {
	f := func(what string, rejected bool, n int, line func(x float64) []geo.Point) {
		t.Helper()
		g := &geo.Geometry{}
		for i := range n {
			g.Parts = append(g.Parts, geo.Geometry{Points: line(float64(i))})
		}
		if err := checkOverlay(func(int64) error { return nil }, g); (err != nil) != rejected || rejected && sqlerr.Code(err) != "54000" {
			t.Errorf("%s: %v", what, err)
		}
	}
	square := func(x, y, side float64) []geo.Point {
		return []geo.Point{{X: x, Y: y}, {X: x + side, Y: y}, {X: x + side, Y: y + side}, {X: x, Y: y + side}, {X: x, Y: y}}
	}
	f("adjacent squares", false, 2500, func(i float64) []geo.Point { return square(math.Mod(i, 50), math.Floor(i/50), 1) })
	f("points", true, maxOverlayWork+1, func(i float64) []geo.Point { return []geo.Point{{X: i}} })
	f("crossing lines", true, 1000, func(i float64) []geo.Point { return []geo.Point{{Y: i}, {X: 1, Y: -i * i}} })
	f("collinear lines", true, 400, func(i float64) []geo.Point { return []geo.Point{{Y: i}, {Y: i + 400}} })
	f("nested rings", true, 4500, func(i float64) []geo.Point { return square(-i, -i, 2*i+1) })
	f("scattered points", false, 20_000, func(i float64) []geo.Point {
		return []geo.Point{{X: math.Mod(i*math.Phi, 1), Y: math.Mod(i*math.Sqrt2, 1)}}
	})
	f("points on both sides of a zigzag", true, 2000, func(i float64) (line []geo.Point) {
		if i > 0 {
			return []geo.Point{{X: math.Mod(i, 2)*20 - 5, Y: i * 100}}
		}
		for k := range 2000 {
			line = append(line, geo.Point{X: float64(k) / 1000, Y: float64(k%2) * 200_100})
		}
		return line
	})
}

func TestHolesCostMoreThanIslands(t *testing.T) {
	var shell []geo.Point
	for k := range 50_000 {
		sin, cos := math.Sincos(float64(k) * 2 * math.Pi / 50_000)
		shell = append(shell, geo.Point{X: 5000 * cos, Y: 5000 * sin})
	}
	holed, islands := &geo.Geometry{Rings: [][]geo.Point{shell}}, &geo.Geometry{Parts: []geo.Geometry{{Rings: [][]geo.Point{shell}}}}
	for i := range 1000 {
		x := float64(i)
		ring := []geo.Point{{X: x}, {X: x + 0.5}, {X: x, Y: 0.5}, {X: x}}
		holed.Rings, islands.Parts = append(holed.Rings, ring), append(islands.Parts, geo.Geometry{Rings: [][]geo.Point{ring}})
	}
	unlimited := func(int64) error { return nil }
	if err := checkOverlay(unlimited, islands); err != nil {
		t.Errorf("islands: %v", err)
	}
	if err := checkOverlay(unlimited, holed); sqlerr.Code(err) != "54000" {
		t.Errorf("holes: %v", err)
	}
}

func TestUnionsThatSnappingWouldDistortAreRejected(t *testing.T) {
	f := func(rejected bool, texts ...string) {
		t.Helper()
		var parts []geo.Geometry
		for _, text := range texts {
			g, err := geo.ParseWKT(text)
			if err != nil {
				t.Fatal(err)
			}
			parts = append(parts, *g)
		}
		if _, err := unite(func(int64) error { return nil }, parts); (err != nil) != rejected || rejected && sqlerr.Code(err) != "22003" {
			t.Errorf("%v: %v", texts, err)
		}
	}
	const square = "POLYGON((0 0,1 0,1 1,0 1,0 0))"
	f(true, "MULTIPOINT(1e15 0,1 1,2 2,3 3)", "POINT(-5 -5)")
	f(true, "LINESTRING(0 0,1 1,2 0,3 1,1e13 0)", "POINT(-5 -5)")
	f(true, "LINESTRING(0 0,1000 1000)", "POINT(500 510)", "POINT(1e15 0)")
	f(true, square, "POINT(1e300 0)")
	f(false, square, "POINT(1e10 0)")
	f(false, "POINT(1 1)", "POINT(1 1)", "POINT(1e300 0)")
	f(false, "MULTIPOINT(1e-9 0,2e-9 0,0 0,180 90)", "POINT(-5 -5)")
	// Rounding noise is snapped, even near the origin.
	f(false, square, "POLYGON((1e-17 0,-1e-17 1,-1 1,-1 0,1e-17 0))", "POINT(1e7 0)")
}

func TestUnionKeepsPointsOfAnyMagnitudeOrFails(t *testing.T) {
	rng, computed := rand.New(rand.NewPCG(1, 2)), 0
	for range 2000 {
		var parts []geo.Geometry
		distinct := map[geo.Point]bool{}
		for range 2 + rng.IntN(6) {
			scale := math.Pow10(rng.IntN(20) - 5)
			p := geo.Point{X: scale * float64(rng.IntN(9)-4), Y: scale * float64(rng.IntN(9)-4)}
			parts, distinct[p] = append(parts, geo.Geometry{Kind: geo.KindPoint, Points: []geo.Point{p}}), true
		}
		union, err := unite(func(int64) error { return nil }, parts)
		if err != nil {
			continue
		}
		computed++
		for line := range linesOf(union) {
			for _, p := range line {
				delete(distinct, p)
			}
		}
		if len(distinct) > 0 {
			t.Fatalf("the union of %v lacks %v", parts, distinct)
		}
	}
	if computed < 1000 {
		t.Errorf("only %d unions were computed", computed)
	}
}
