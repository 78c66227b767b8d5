package h3

import (
	"cmp"
	"math"
	"math/cmplx"
	"slices"
	"sync"

	"github.com/golang/geo/r3"
)

// Constants defined by H3, from which the grid is derived.
var (
	// northern holds the latitude and longitude of the six northern vertices of the icosahedron,
	// from north to south. Vertex 11-i is opposite vertex i.
	northern = [6][2]float64{
		{64.70000012793487, 10.53619907546768}, {50.10320148224133, -143.4784900150252}, {39.10000003397592, 122.30000040778704},
		{23.717925271222956, -67.13232636643566}, {10.44734518751103, 58.1577058395726}, {2.300882111626747, -5.245390296777324},
	}
	// corners lists the vertices of each icosahedron face in counterclockwise order. The real axis
	// of the face's complex plane points at the first vertex.
	corners = [20][3]int{
		{0, 4, 2}, {0, 2, 1}, {0, 1, 3}, {0, 3, 5}, {0, 5, 4}, {8, 2, 4}, {6, 1, 2}, {7, 3, 1}, {9, 5, 3}, {10, 4, 5},
		{2, 8, 6}, {1, 6, 7}, {3, 7, 9}, {5, 9, 10}, {4, 10, 8}, {11, 6, 8}, {11, 7, 6}, {11, 9, 7}, {11, 10, 9}, {11, 8, 10},
	}
	// homes maps each base cell (resolution 0) to its home face, the icosahedron face in whose
	// orientation its child digits are defined. Base cells are numbered from north to south.
	homes = [baseCells]uint8{
		1, 2, 1, 2, 0, 1, 1, 2, 0, 2, 1, 1, 3, 3, 11, 4, 0, 6, 0, 2, 7, 2, 0, 6, 10, 6, 3, 11, 4, 3, 0, 4, 5, 0, 7, 11, 7, 10, 12, 6, 7,
		4, 3, 3, 4, 6, 11, 8, 5, 14, 5, 12, 10, 4, 12, 7, 11, 10, 13, 10, 11, 9, 8, 6, 8, 9, 14, 5, 16, 8, 5, 12, 7, 12, 10, 9, 13, 16, 15, 15, 16, 14,
		13, 5, 8, 14, 9, 14, 17, 12, 16, 17, 15, 16, 9, 15, 13, 8, 13, 17, 19, 14, 19, 17, 13, 17, 16,
		9, 15, 15, 18, 18, 19, 17, 19, 18, 18, 19, 19, 18, 19, 18,
	}
)

const baseCells = 122

// lattice is a cell center as an Eisenstein integer a + bω, where ω is a rotation by 120°.
type lattice struct{ a, b int64 }

// units are the steps to the six neighbours, counterclockwise.
var units = [6]lattice{{1, 0}, {1, 1}, {0, 1}, {-1, 0}, {-1, -1}, {0, -1}}

func (p lattice) plus(q lattice) lattice { return lattice{p.a + q.a, p.b + q.b} }
func (p lattice) times(q lattice) lattice {
	return lattice{p.a*q.a - p.b*q.b, p.a*q.b + p.b*q.a - p.b*q.b}
}

// steps returns the grid distance from the origin, in cells.
func (p lattice) steps() int64 { return max(p.a, p.b, 0) - min(p.a, p.b, 0) }

func (p lattice) point() complex128 {
	return complex(float64(p.a)-float64(p.b)/2, float64(p.b)*math.Sqrt(3)/2)
}

// nearest returns the closest lattice point, by rounding in cube coordinates.
func nearest(z complex128) lattice {
	y := imag(z) * 2 / math.Sqrt(3)
	x := real(z) + y/2
	a, b, c := math.Round(x), math.Round(y), math.Round(x-y)
	switch da, db, dc := math.Abs(a-x), math.Abs(b-y), math.Abs(c-x+y); {
	case da >= db && da >= dc:
		a = b + c
	case db >= dc:
		b = a - c
	}
	return lattice{int64(a), int64(b)}
}

// face is the tangent plane of one icosahedron face. Points on it are complex numbers, in units of
// the distance between base cells. The face's corners are 2, 2ω and 2ω², where ω is a rotation by
// 120°.
type face struct {
	centre, re, im r3.Vector
	// edges[k] is between corner k and the next.
	edges [3]edge
	// bases[a+2][b+2] is the base cell at lattice point a + bω, for a and b from -2 to 2.
	bases [5][5]faceBaseCell
}

// edge is the rotation and translation that convert the coordinates of one icosahedron face to
// those of an adjacent face.
type edge struct {
	to          *face
	turn, shift complex128
}

// faceBaseCell identifies a base cell (resolution 0) that overlaps a face, and its orientation
// relative to that face.
type faceBaseCell struct {
	number uint8
	// turns is the number of 60° rotations that convert a cell's digits from this face's
	// orientation to that of the base cell's home face. It is indexed by the cell's first nonzero
	// digit.
	turns [7]uint8
}

// place is a point z in the complex plane of an icosahedron face. unit is the offset from one cell
// center to the next. It is rotated along with z when the point moves to another face.
type place struct {
	face    *face
	z, unit complex128
}

func (p place) across(e *edge) place { return place{e.to, p.z*e.turn + e.shift, p.unit * e.turn} }

// outwards holds the complex conjugate of the outward normal of each edge of a face. The edges are
// at distance 1 from the center, so z is beyond edge k if real(z * outwards[k]) > 1.
var outwards = [3]complex128{units[5].point(), units[3].point(), units[1].point()}

// normalized returns p in the coordinates of the face that contains it.
func (p place) normalized() place {
	for {
		k, most := -1, 1+1e-12
		for i, normal := range outwards {
			if d := real(p.z * normal); d > most {
				k, most = i, d
			}
		}
		if k < 0 {
			return p
		}
		p = p.across(&p.face.edges[k])
	}
}

func (p place) onSphere() r3.Vector {
	p = p.normalized()
	return p.face.centre.Add(p.face.re.Mul(real(p.z))).Add(p.face.im.Mul(imag(p.z))).Normalize()
}

func (f *face) project(v r3.Vector) complex128 {
	scale := v.Dot(f.centre) * f.re.Norm2()
	return complex(v.Dot(f.re)/scale, v.Dot(f.im)/scale)
}

func vectorOf(lat, lng float64) r3.Vector {
	sinLat, cosLat := math.Sincos(lat * math.Pi / 180)
	sinLng, cosLng := math.Sincos(lng * math.Pi / 180)
	return r3.Vector{X: cosLat * cosLng, Y: cosLat * sinLng, Z: sinLat}
}

// grid holds the precomputed geometry.
type grid struct {
	faces [len(corners)]face
	// bases are the centres of the base cells on their home faces.
	bases [baseCells]place
	// unit holds, for each resolution, the offset between adjacent cell centers.
	unit [MaxResolution + 1]complex128
}

var theGrid = sync.OnceValue(func() *grid {
	g := &grid{}
	g.unit[0] = 1
	for res := 1; res <= MaxResolution; res++ {
		g.unit[res] = g.unit[res-1] / apertures[res%2].point()
	}
	g.initFaces()
	centres := g.baseCentres()
	for i, v := range centres {
		f := &g.faces[homes[i]]
		g.bases[i] = place{f, nearest(f.project(v)).point(), 1}
	}
	for i := range g.faces {
		for at := range 25 {
			g.mapBaseCell(&g.faces[i], lattice{int64(at/5 - 2), int64(at%5 - 2)}, centres)
		}
	}
	return g
})

func corner(k int) complex128 { return 2 * units[2*(k%3)].point() }

func (g *grid) initFaces() {
	var vertices [12]r3.Vector
	for i, p := range northern {
		vertices[i] = vectorOf(p[0], p[1])
		vertices[11-i] = vertices[i].Mul(-1)
	}
	for i, own := range corners {
		f, first := &g.faces[i], vertices[own[0]]
		f.centre = first.Add(vertices[own[1]]).Add(vertices[own[2]]).Normalize()
		f.re = first.Mul(1 / first.Dot(f.centre)).Sub(f.centre).Mul(0.5)
		f.im = f.centre.Cross(f.re)
		for k := range f.edges {
			for j, other := range corners {
				if m := slices.Index(other[:], own[(k+1)%3]); m >= 0 && other[(m+1)%3] == own[k] {
					turn := (corner(m) - corner(m+1)) / (corner(k+1) - corner(k))
					f.edges[k] = edge{&g.faces[j], turn, corner(m+1) - turn*corner(k)}
				}
			}
		}
	}
}

func same(v, w r3.Vector) bool { return v.Sub(w).Norm2() < 1e-12 }

// baseCentres returns the centers of the 122 base cells from north to south. They are the center of
// each face, the six lattice points around it, and the vertices of the icosahedron.
func (g *grid) baseCentres() (centres []r3.Vector) {
	points := []complex128{0, corner(0), corner(1), corner(2)}
	for _, u := range units {
		points = append(points, u.point())
	}
	for i := range g.faces {
		for _, z := range points {
			centres = append(centres, place{face: &g.faces[i], z: z}.onSphere())
		}
	}
	slices.SortFunc(centres, func(v, w r3.Vector) int { return cmp.Compare(w.Z, v.Z) })
	return slices.CompactFunc(centres, same)
}

// mapBaseCell fills the entry of f.bases for one lattice point: the base cell that is centered
// there, and the rotations from the orientation of f to that of its home face.
func (g *grid) mapBaseCell(f *face, at lattice, centres []r3.Vector) {
	if cmplx.Abs(at.point()) > 2.5 { // the base cell does not overlap the face
		return
	}
	seen, centre := &f.bases[at.a+2][at.b+2], place{face: f, z: at.point()}.onSphere()
	seen.number = uint8(slices.IndexFunc(centres, func(v r3.Vector) bool { return same(v, centre) }))
	for k, u := range units {
		child := place{face: f, z: at.point() + u.point()*g.unit[1]}.onSphere()
		for turns := range len(units) {
			if c := newCell(1, seen.number).withDigit(1, digits[(k+turns)%6]); g.valid(c) && same(g.locate(c).onSphere(), child) {
				seen.turns[digits[k]] = uint8(turns)
			}
		}
	}
}
