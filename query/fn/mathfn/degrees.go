package mathfn

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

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

// sinQuadrant returns the sine of an angle from 0 to 90 degrees. cosQuadrant has the same domain.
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
func registerDegrees(r *fn.Registry) {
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
		r.Row(name+"(float8) float8", func(c *fn.Call, i int) error {
			if math.IsInf(c.Float64(0, i), 0) {
				return errInputRange
			}
			return c.PutFloat64(f(quadrant(c.Float64(0, i))))
		})
	}
	for name, f := range map[string]func(float64) float64{"asind": asinDegrees, "acosd": acosDegrees} {
		r.Row(name+"(float8) float8", func(c *fn.Call, i int) error {
			if x := c.Float64(0, i); x < -1 || x > 1 {
				return errInputRange
			}
			return c.PutFloat64(f(c.Float64(0, i)))
		})
	}
	r.Row("atand(float8) float8", func(c *fn.Call, i int) error { return c.PutFloat64(math.Atan(c.Float64(0, i)) / atanOne * 45) })
	r.Row("atan2d(float8,float8) float8", func(c *fn.Call, i int) error {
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
