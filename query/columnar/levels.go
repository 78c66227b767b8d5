package columnar

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

// Parquet definition levels for optional values and for optional lists of optional elements.
const (
	noValue, aValue                         = 0, 1
	noList, emptyList, noElement, anElement = 0, 1, 2, 3
)

// Levels is a vector in the form that Parquet's column writers take: definition levels, repetition
// levels (nil unless the vector holds lists), and the values that are not NULL.
type Levels struct {
	Def, Rep []int16
	// Values is the vector itself, or the elements of its lists.
	Values *column.Vector
	// At lists the indexes in Values of the values to write.
	At []int
}

// OneDimensional converts multidimensional arrays to their literals, as text, because Levels has one
// level of repetition. It returns any other flat vector unchanged.
func OneDimensional(v *column.Vector) *column.Vector {
	if v.Type.More == 0 {
		return v
	}
	literals := column.New(schema.Text, v.N)
	for i := range v.N {
		if v.IsNull(i) {
			literals.AppendNull()
		} else {
			literals.AppendBytes(textio.FormatText(nil, nil, v, i))
		}
	}
	return literals
}

// LevelsOf returns the levels of a flat vector for an optional column. isNull reports whether a
// value or a list element is written as NULL.
func LevelsOf(v *column.Vector, isNull func(v *column.Vector, i int) bool) Levels {
	if v.Type.List {
		return listLevels(v, isNull)
	}
	l := Levels{Values: v, Def: make([]int16, v.N), At: make([]int, 0, v.N)}
	for i := range v.N {
		if isNull(v, i) {
			l.Def[i] = noValue
			continue
		}
		l.Def[i], l.At = aValue, append(l.At, i)
	}
	return l
}

func listLevels(v *column.Vector, isNull func(v *column.Vector, i int) bool) Levels {
	l := Levels{Values: v.Elems}
	for i := range v.N {
		from, to := int(v.Offsets[i]), int(v.Offsets[i+1])
		switch {
		case v.IsNull(i):
			l.Def, l.Rep = append(l.Def, noList), append(l.Rep, 0)
			continue
		case from == to:
			l.Def, l.Rep = append(l.Def, emptyList), append(l.Rep, 0)
			continue
		}
		for k := from; k < to; k++ {
			l.Rep = append(l.Rep, int16(min(k-from, 1)))
			if isNull(v.Elems, k) {
				l.Def = append(l.Def, noElement)
				continue
			}
			l.Def, l.At = append(l.Def, anElement), append(l.At, k)
		}
	}
	return l
}

// Pick returns a new slice with the elements of from at the given indexes.
func Pick[T any](at []int, from []T) []T {
	out := make([]T, len(at))
	for k, i := range at {
		out[k] = from[i]
	}
	return out
}
