package fntest

import (
	"math/rand/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Ints returns a vector of a type that is stored as integers.
func Ints(t schema.Type, vals ...int64) *column.Vector {
	v := column.New(t, len(vals))
	for _, x := range vals {
		v.Append(column.IntValue(t, x))
	}
	return v
}

// Floats returns a float8 vector.
func Floats(vals ...float64) *column.Vector {
	v := column.New(schema.Float64, len(vals))
	for _, x := range vals {
		v.Append(column.FloatValue(schema.Float64, x))
	}
	return v
}

// Texts returns a text vector.
func Texts(vals ...string) *column.Vector {
	v := column.New(schema.Text, len(vals))
	for _, x := range vals {
		v.AppendString(x)
	}
	return v
}

// Selection returns a selection of the given rows out of n.
func Selection(n int, set ...int) column.Bitmap {
	b := column.NewBitmap(n)
	for _, i := range set {
		b.Set(i)
	}
	return b
}

// ClusteredTimes returns n random timestamps, some of them NULL. They cluster around two points, at
// offsets of all magnitudes: the Unix epoch, and the end of daylight saving time on Lord Howe
// Island in 2024.
func ClusteredTimes(r *rand.Rand, t schema.Type, n int) *column.Vector {
	v := column.New(t, n)
	for range n {
		x := column.IntValue(t, r.Int64N(2)*1712415600e6+(r.Int64N(4e17)-2e17)>>r.IntN(58))
		x.Null = r.IntN(20) == 0
		v.Append(x)
	}
	return v
}
