// Package h3 implements the parts of the H3 hexagonal grid that Pinot's functions need: cell
// lookup, grid disks and grid distance.
//
// The grid covers an icosahedron under gnomonic projection. Each resolution has seven times as many
// cells as the previous one. The twelve cells at the vertices are pentagons.
package h3

import (
	"errors"
	"fmt"
	"math"
	"math/cmplx"
	"slices"
)

// MaxResolution is the finest resolution, about one square meter per cell.
const MaxResolution = 15

// ErrArgument is wrapped for invalid coordinates, resolutions or cells, and undefined distances.
var ErrArgument = errors.New("invalid H3 argument")

// Cell is an H3 cell index. From the most significant bit, it consists of the constant bits 0 0001
// 000, the resolution (4 bits), the base cell (7 bits), and a 3-bit child digit per resolution.
// Digits beyond the cell's resolution are 7.
type Cell uint64

var (
	// digits maps each direction in units to its child digit. The center child is 0.
	digits = [6]uint8{4, 6, 2, 3, 1, 5}
	// sixths maps a child digit to its direction in multiples of 60°. It is the inverse of digits.
	sixths = [7]uint8{0, 4, 2, 3, 0, 5, 1}
	// apertures holds the offset between adjacent parent cells in child lattice units, for even and
	// odd child resolutions.
	apertures = [2]lattice{{3, 1}, {2, -1}}
)

// missing is the child digit that H3 omits in a pentagon, which has six children instead of seven.
const missing = 1

func newCell(res int, base uint8) Cell { return 1<<59 | Cell(res)<<52 | Cell(base)<<45 | (1<<45 - 1) }

func (c Cell) resolution() int     { return int(c >> 52 & 15) }
func (c Cell) base() uint8         { return uint8(c >> 45 & 127) }
func (c Cell) digit(res int) uint8 { return uint8(c >> (45 - 3*res) & 7) }

func (c Cell) withDigit(res int, d uint8) Cell { return c&^(7<<(45-3*res)) | Cell(d)<<(45-3*res) }

// leading returns the first digit that is not 0, or 0.
func (c Cell) leading() uint8 {
	for res := 1; res <= c.resolution(); res++ {
		if d := c.digit(res); d != 0 {
			return d
		}
	}
	return 0
}

// atVertex reports whether a cell is within a base cell that is a pentagon.
func (g *grid) atVertex(c Cell) bool { return g.bases[c.base()].z == 2 }

func (g *grid) valid(c Cell) bool {
	for res := 1; res <= MaxResolution; res++ {
		if (c.digit(res) == 7) != (res > c.resolution()) {
			return false
		}
	}
	return c>>56 == 8 && c.base() < baseCells && !(g.atVertex(c) && c.leading() == missing)
}

func (g *grid) check(cells ...Cell) error {
	for _, c := range cells {
		if !g.valid(c) {
			return fmt.Errorf("%w: %d is not a valid cell", ErrArgument, int64(c))
		}
	}
	return nil
}

// locate returns the centre of a valid cell.
func (g *grid) locate(c Cell) place {
	var at lattice
	for res := 1; res <= c.resolution(); res++ {
		if at = at.times(apertures[res%2]); c.digit(res) != 0 {
			at = at.plus(units[sixths[c.digit(res)]])
		}
	}
	p := g.bases[c.base()]
	p.unit = g.unit[c.resolution()]
	// A pentagon lacks a 60° sector. Rotate the cells past the gap to close it.
	if lead := c.leading(); g.atVertex(c) && (lead == 5 || lead == 4 && cmplx.Phase(at.point()*p.unit) < 0.1) {
		p.unit *= units[5].point()
	}
	p.z += at.point() * p.unit
	return p.normalized()
}

// cellAt returns the cell that contains a point on a face.
func (g *grid) cellAt(p place, resolution int) Cell {
	p = p.normalized()
	c, at := newCell(resolution, 0), nearest(p.z/g.unit[resolution])
	for res := resolution; res > 0; res-- {
		// Find the parent cell by dividing the coordinates by the aperture, the scale and rotation
		// between two resolutions. The remainder selects one of the seven children; 0 is the center
		// child.
		inverse, step, d := apertures[1-res%2], lattice{}, uint8(0)
		rest := ((at.a+at.b*[2]int64{4, 2}[res%2])%7 + 7) % 7
		if rest != 0 {
			k := unitByRemainder[res%2][rest]
			step, d = units[(k+3)%6], digits[k]
		}
		at = at.plus(step).times(inverse)
		c, at = c.withDigit(res, d), lattice{at.a / 7, at.b / 7}
	}
	seen := &p.face.bases[at.a+2][at.b+2]
	turns := seen.turns[c.leading()]
	for res := 1; res <= resolution && turns != 0; res++ {
		if d := c.digit(res); d != 0 {
			c = c.withDigit(res, digits[(sixths[d]+turns)%6])
		}
	}
	return c | Cell(seen.number)<<45
}

// unitByRemainder maps the remainder of a lattice point divided by an aperture to a direction in
// units. The remainder is a + bω mod 7, where ω is congruent to 4 for the first aperture and to 2
// for the second.
var unitByRemainder = [2][7]uint8{{0, 0, 4, 5, 2, 1, 3}, {0, 0, 2, 1, 4, 5, 3}}

// CellAt returns the cell of a latitude and a longitude in degrees.
func CellAt(lat, lng float64, resolution int) (Cell, error) {
	if resolution < 0 || resolution > MaxResolution {
		return 0, fmt.Errorf("%w: resolution %d is not between 0 and %d", ErrArgument, resolution, MaxResolution)
	}
	g, v := theGrid(), vectorOf(lat, lng)
	var own *face
	most := 0.0
	for i := range g.faces {
		if d := v.Dot(g.faces[i].centre); d > most {
			own, most = &g.faces[i], d
		}
	}
	if own == nil {
		return 0, fmt.Errorf("%w: latitude %v and longitude %v are not a valid position", ErrArgument, lat, lng)
	}
	return g.cellAt(place{face: own, z: own.project(v)}, resolution), nil
}

// moved translates p by a lattice offset.
func (p place) moved(by lattice) place {
	p.z += by.point() * p.unit
	return p
}

// AppendDisk appends the cells within k steps of origin, ring by ring. There are at most 3k(k+1) +
// 1.
func AppendDisk(dst []Cell, origin Cell, k int) ([]Cell, error) {
	g := theGrid()
	if err := g.check(origin); err != nil {
		return nil, err
	}
	if k < 0 {
		return nil, fmt.Errorf("%w: distance %d is negative", ErrArgument, k)
	}
	p := g.locate(origin)
	for i := range 3 {
		if nearest((corner(i)-p.z)/p.unit).steps() <= int64(k) {
			return g.flood(dst, origin, k), nil
		}
	}
	dst = append(dst, origin)
	var at lattice
	for ring := 1; ring <= k; ring++ {
		at = at.plus(units[0])
		for i := range 6 * ring {
			at = at.plus(units[(2+i/ring)%6])
			dst = append(dst, g.cellAt(p.moved(at), origin.resolution()))
		}
	}
	return dst, nil
}

// flood appends the cells of a disk by breadth-first search. AppendDisk uses it for disks that
// contain a pentagon.
func (g *grid) flood(dst []Cell, origin Cell, k int) []Cell {
	seen, from := map[Cell]bool{origin: true}, len(dst)
	for dst = append(dst, origin); k > 0 && from < len(dst); k-- {
		ring := dst[from:]
		from = len(dst)
		for _, c := range ring {
			p := g.locate(c)
			for _, u := range units {
				if next := g.cellAt(p.moved(u), origin.resolution()); !seen[next] {
					seen[next], dst = true, append(dst, next)
				}
			}
		}
	}
	return dst
}

// Distance returns the grid distance between two cells of the same resolution. As in H3, their base
// cells must be equal or adjacent.
func Distance(from, to Cell) (int64, error) {
	g := theGrid()
	if err := g.check(from, to); err != nil {
		return 0, err
	}
	if from.resolution() != to.resolution() {
		return 0, fmt.Errorf("%w: cannot compute the distance between cells of resolutions %d and %d", ErrArgument, from.resolution(), to.resolution())
	}
	home := g.bases[from.base()]
	if from.base() != to.base() && !slices.ContainsFunc(units[:], func(u lattice) bool { return g.cellAt(home.moved(u), 0).base() == to.base() }) {
		return 0, fmt.Errorf("%w: cells %d and %d are too far apart to compute a grid distance", ErrArgument, from, to)
	}
	return shortest(g.locate(from), g.locate(to), nil, 3), nil
}

// shortest returns the minimum grid distance over all paths that cross at most the given number of
// face edges without backtracking. Three crossings suffice to pass a vertex on either side.
func shortest(from, to place, back *face, edges int) int64 {
	if from.face == to.face {
		return nearest((from.z - to.z) / to.unit).steps()
	}
	steps := int64(math.MaxInt64)
	for i := range from.face.edges {
		if e := &from.face.edges[i]; edges > 0 && e.to != back {
			steps = min(steps, shortest(from.across(e), to, from.face, edges-1))
		}
	}
	return steps
}
