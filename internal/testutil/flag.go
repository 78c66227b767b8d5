package testutil

import "flag"

// ScaleFlag is Scale for a quantity that has a command-line flag, whose current value is value.
// A flag that is given explicitly overrides the tier.
func ScaleFlag[T any](name string, short, value T) T {
	explicit := false
	flag.Visit(func(f *flag.Flag) { explicit = explicit || f.Name == name })
	if explicit {
		return value
	}
	return Scale(short, value)
}
