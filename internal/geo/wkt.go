package geo

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/peterstace/simplefeatures/geom"
)

// AppendWKT appends the well-known text of a geometry.
func (g *Geometry) AppendWKT(dst []byte) []byte {
	dst = append(dst, strings.ToUpper(g.Kind.String())...)
	return g.appendBody(append(dst, ' '))
}

func (g *Geometry) appendBody(dst []byte) []byte {
	switch g.Kind {
	case KindPoint, KindLineString:
		return appendPoints(dst, g.Points)
	case KindPolygon:
		return appendList(dst, len(g.Rings), func(dst []byte, i int) []byte { return appendPoints(dst, g.Rings[i]) })
	case KindCollection:
		return appendList(dst, len(g.Parts), func(dst []byte, i int) []byte { return g.Parts[i].AppendWKT(dst) })
	}
	return appendList(dst, len(g.Parts), func(dst []byte, i int) []byte { return g.Parts[i].appendBody(dst) })
}

func appendPoints(dst []byte, points []Point) []byte {
	return appendList(dst, len(points), func(dst []byte, i int) []byte {
		dst = appendNumber(dst, points[i].X)
		return appendNumber(append(dst, ' '), points[i].Y)
	})
}

func appendList(dst []byte, n int, item func([]byte, int) []byte) []byte {
	if n == 0 {
		return append(dst, "EMPTY"...)
	}
	dst = append(dst, '(')
	for i := range n {
		if i > 0 {
			dst = append(dst, ", "...)
		}
		dst = item(dst, i)
	}
	return append(dst, ')')
}

// appendNumber appends the shortest text that reads back as x.
func appendNumber(dst []byte, x float64) []byte {
	if a := math.Abs(x); a >= 1e21 || a < 1e-7 && a > 0 {
		return strconv.AppendFloat(dst, x, 'e', -1, 64)
	}
	return strconv.AppendFloat(dst, x, 'f', -1, 64)
}

// ParseWKT parses two-dimensional well-known text. It ignores an EWKT prefix such as "SRID=4326;",
// because the calling SQL function determines the reference system. Errors wrap ErrText.
func ParseWKT(text string) (*Geometry, error) {
	text, err := normalizeWKT(text)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrText, err)
	}
	// The library's validation would reject self-intersecting polygons, which SQL functions accept.
	parsed, err := geom.UnmarshalWKT(text, geom.NoValidate{})
	if err != nil {
		reason := strings.TrimPrefix(err.Error(), "invalid WKT syntax: ")
		// Match the message, because simplefeatures does not wrap the strconv.NumError.
		if strings.HasPrefix(reason, "strconv.") {
			reason = "number expected"
		}
		return nil, fmt.Errorf("%w: %.100s", ErrText, reason)
	}
	g, err := convertGeometry(parsed, 0)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrText, err)
	}
	return &g, nil
}

var errNesting = fmt.Errorf("collections are nested more than %d levels deep", maxNesting)

// maxSubnormals limits the subnormal coordinates of a text. Parsing one takes a thousand times as long as usual, and
// the parser cannot be interrupted.
const maxSubnormals = 10_000

// normalizeWKT prepares text for simplefeatures, whose parser recurses without a limit, requires
// EMPTY in upper case, and scans numbers as Go literals: it rejects +1 and 08, but accepts 0x1p2.
func normalizeWKT(text string) (string, error) {
	const spaces = " \t\r\n"
	if text = strings.TrimLeft(text, spaces); len(text) >= 5 && strings.EqualFold(text[:5], "SRID=") {
		srid, rest, ok := strings.Cut(text[5:], ";")
		if _, err := strconv.ParseUint(srid, 10, 32); err != nil || !ok {
			return "", errors.New("malformed SRID")
		}
		text = rest
	}
	out, depth, subnormals := make([]byte, 0, len(text)), 0, 0
	for text != "" {
		n := 1 // length of the token
		switch c := text[0]; {
		case strings.IndexByte("(),"+spaces, c) >= 0:
			if out = append(out, c); c == '(' {
				depth++
			} else if c == ')' {
				depth--
			}
			if depth > maxNesting+2 { // a polygon adds two levels of parentheses
				return "", errNesting
			}
		case isLetter(rune(c)):
			n = len(text) - len(strings.TrimLeftFunc(text, isLetter))
			word := strings.ToUpper(text[:n])
			if word == "Z" || word == "M" || word == "ZM" {
				return "", errors.New("geometries with Z or M coordinates are not supported")
			}
			out = append(out, word...)
		default:
			n = len(text) - len(strings.TrimLeft(text, "+-.eE0123456789"))
			x, err := strconv.ParseFloat(text[:n], 64)
			if err != nil {
				return "", fmt.Errorf("unexpected text %.20q", text)
			}
			if math.Abs(x) < 0x1p-1022 && strings.ContainsAny(text[:n], "123456789") {
				if subnormals++; subnormals > maxSubnormals {
					return "", fmt.Errorf("more than %d coordinates are too close to zero", maxSubnormals)
				}
			}
			out = append(strconv.AppendFloat(out, x, 'g', -1, 64), ' ')
		}
		text = text[n:]
	}
	return string(out), nil
}

func isLetter(c rune) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' }

// convertGeometry converts a simplefeatures geometry, and checks its lines, rings and nesting depth.
func convertGeometry(in geom.Geometry, depth int) (g Geometry, err error) {
	if depth > maxNesting {
		return g, errNesting
	}
	var parts []geom.Geometry
	switch g.Kind = Kind(slices.Index(kindNames[:], in.Type().String())); g.Kind {
	case KindPoint:
		if xy, ok := in.MustAsPoint().XY(); ok {
			g.Points = []Point{Point(xy)}
		}
	case KindLineString:
		g.Points, err = convertLine(in.DumpCoordinates(), false)
	case KindPolygon:
		rings := in.MustAsPolygon().DumpRings()
		g.Rings = make([][]Point, len(rings))
		for i := 0; i < len(rings) && err == nil; i++ {
			g.Rings[i], err = convertLine(rings[i].Coordinates(), true)
		}
	case KindCollection:
		c := in.MustAsGeometryCollection()
		for i := range c.NumGeometries() {
			parts = append(parts, c.GeometryN(i))
		}
	case KindMultiPoint:
		parts, depth = in.Dump(), 0 // the points of a MULTIPOINT do not count toward the nesting limit
	default:
		parts = in.Dump()
	}
	g.Parts = make([]Geometry, len(parts))
	for i := 0; i < len(parts) && err == nil; i++ {
		g.Parts[i], err = convertGeometry(parts[i], depth+1)
	}
	return g, err
}

func convertLine(line geom.Sequence, ring bool) ([]Point, error) {
	points := make([]Point, line.Length())
	for i := range points {
		points[i] = Point(line.GetXY(i))
	}
	return points, checkLine(points, ring)
}
