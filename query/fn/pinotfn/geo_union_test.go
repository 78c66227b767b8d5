package pinotfn

import (
	"math"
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
