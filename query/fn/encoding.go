package fn

import (
	"crypto/sha256"
	"crypto/sha512"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/google/uuid"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// registerEncoding registers encoding conversions, digests, gen_random_uuid and unistr.
func registerEncoding(r *registry) {
	isUTF8 := func(name string) error {
		switch strings.ToUpper(strings.NewReplacer("-", "", "_", "").Replace(name)) {
		case "UTF8", "UNICODE", "SQLASCII":
			return nil
		}
		return sqlerr.Unsupported("encoding " + name)
	}
	r.row("convert_to(text,name) bytea", func(c *call, i int) error {
		if err := isUTF8(c.str(1, i)); err != nil {
			return err
		}
		return c.putBytes(c.bytes(0, i))
	})
	r.row("convert_from(bytea,name) text", func(c *call, i int) error {
		if err := isUTF8(c.str(1, i)); err != nil {
			return err
		}
		if !utf8.Valid(c.bytes(0, i)) {
			return sqlerr.New("22021", "invalid byte sequence for encoding \"UTF8\"")
		}
		return c.putBytes(c.bytes(0, i))
	})
	r.row("sha224(bytea) bytea", func(c *call, i int) error { s := sha256.Sum224(c.bytes(0, i)); return c.putBytes(s[:]) })
	r.row("sha384(bytea) bytea", func(c *call, i int) error { s := sha512.Sum384(c.bytes(0, i)); return c.putBytes(s[:]) })
	r.row("sha512(bytea) bytea", func(c *call, i int) error { s := sha512.Sum512(c.bytes(0, i)); return c.putBytes(s[:]) })
	r.row("gen_random_uuid() uuid volatile", func(c *call, i int) error { u := uuid.New(); return c.putBytes(u[:]) })
	r.alias("gen_random_uuid", "uuid_generate_v4")
	r.row("unistr(text) text", func(c *call, i int) error {
		s, err := unistr(c.str(0, i))
		if err != nil {
			return err
		}
		return c.putStr(s)
	})
}

// unistr replaces \XXXX, \+XXXXXX, \uXXXX and \UXXXXXXXX by the characters they stand for.
func unistr(s string) (string, error) {
	var out strings.Builder
	for {
		before, after, found := strings.Cut(s, `\`)
		out.WriteString(before)
		if !found {
			return out.String(), nil
		}
		skip, digits := 0, 4
		switch {
		case strings.HasPrefix(after, `\`):
			out.WriteByte('\\')
			s = after[1:]
			continue
		case strings.HasPrefix(after, "+"):
			skip, digits = 1, 6
		case strings.HasPrefix(after, "u"):
			skip = 1
		case strings.HasPrefix(after, "U"):
			skip, digits = 1, 8
		}
		if len(after) < skip+digits {
			return "", errUnicodeEscape
		}
		n, err := strconv.ParseUint(after[skip:skip+digits], 16, 32)
		if err != nil || !utf8.ValidRune(rune(n)) {
			return "", errUnicodeEscape
		}
		out.WriteRune(rune(n))
		s = after[skip+digits:]
	}
}

var errUnicodeEscape = sqlerr.New(sqlerr.SyntaxError, "invalid Unicode escape").
	WithHint(`Unicode escapes must be \XXXX, \+XXXXXX, \uXXXX, or \UXXXXXXXX.`)

// degree is one degree in radians. It is a variable so that constant folding cannot round products
// differently from run time.
var degree = math.Pi / 180.0

// Dividing by these values makes the results exact at 30°, 45° and 60°, although those angles
// are not exact in radians.
var (
	sin30         = math.Sin(30 * degree)
	oneMinusCos60 = 1 - math.Cos(60*degree)
	asinHalf      = math.Asin(0.5)
	acosHalf      = math.Acos(0.5)
	atanOne       = math.Atan(1)
	tan45         = sinQuadrant(45) / cosQuadrant(45)
	cot45         = cosQuadrant(45) / sinQuadrant(45)
)

func sinTo30(x float64) float64 { return math.Sin(x*degree) / sin30 / 2 }
func cosTo60(x float64) float64 { return 1 - (1-math.Cos(x*degree))/oneMinusCos60/2 }

// sinQuadrant and cosQuadrant take 0 to 90 degrees.
func sinQuadrant(x float64) float64 {
	if x <= 30 {
		return sinTo30(x)
	}
	return cosTo60(90 - x)
}

func cosQuadrant(x float64) float64 {
	if x <= 60 {
		return cosTo60(x)
	}
	return sinTo30(90 - x)
}

// quadrant reduces an angle to 0 to 90 degrees, and returns the signs of its sine and cosine.
func quadrant(x float64) (angle, sin, cos float64) {
	x, sin, cos = math.Mod(x, 360), 1, 1
	if x < 0 {
		x, sin = -x, -1
	}
	if x > 180 {
		x, sin = 360-x, -sin
	}
	if x > 90 {
		x, cos = 180-x, -1
	}
	return x, sin, cos
}

func asinDegrees(x float64) float64 {
	switch {
	case x < 0:
		return -asinDegrees(-x)
	case x <= 0.5:
		return math.Asin(x) / asinHalf * 30
	}
	return 90 - math.Acos(x)/acosHalf*60
}

func acosDegrees(x float64) float64 {
	switch {
	case x < 0:
		return 90 + asinDegrees(-x)
	case x <= 0.5:
		return 90 - math.Asin(x)/asinHalf*30
	}
	return math.Acos(x) / acosHalf * 60
}

// registerDegrees registers the trigonometric functions in degrees.
func registerDegrees(r *registry) {
	angles := map[string]func(x, sin, cos float64) float64{
		"sind": func(x, sin, _ float64) float64 { return sin * sinQuadrant(x) },
		"cosd": func(x, _, cos float64) float64 { return cos * cosQuadrant(x) },
		"tand": func(x, sin, cos float64) float64 {
			return positiveZero(sin * cos * (sinQuadrant(x) / cosQuadrant(x) / tan45))
		},
		"cotd": func(x, sin, cos float64) float64 {
			return positiveZero(sin * cos * (cosQuadrant(x) / sinQuadrant(x) / cot45))
		},
	}
	for name, f := range angles {
		r.row(name+"(float8) float8", func(c *call, i int) error {
			if math.IsInf(c.Float64(0, i), 0) {
				return errInputRange
			}
			return c.PutFloat64(f(quadrant(c.Float64(0, i))))
		})
	}
	for name, f := range map[string]func(float64) float64{"asind": asinDegrees, "acosd": acosDegrees} {
		r.row(name+"(float8) float8", func(c *call, i int) error {
			if x := c.Float64(0, i); x < -1 || x > 1 {
				return errInputRange
			}
			return c.PutFloat64(f(c.Float64(0, i)))
		})
	}
	r.row("atand(float8) float8", func(c *call, i int) error { return c.PutFloat64(math.Atan(c.Float64(0, i)) / atanOne * 45) })
	r.row("atan2d(float8,float8) float8", func(c *call, i int) error {
		return c.PutFloat64(math.Atan2(c.Float64(0, i), c.Float64(1, i)) / atanOne * 45)
	})
}

// positiveZero turns -0 into 0.
func positiveZero(x float64) float64 {
	if x == 0 {
		return 0
	}
	return x
}

var errInputRange = sqlerr.New(sqlerr.NumericOutOfRange, "input is out of range")
