package testutil

import "flag"

// ScaleFlag is like Scale for a quantity that the command-line flag name can override. value is the
// flag's current value. ScaleFlag returns short only under -short, and only if the flag was not
// given explicitly.
func ScaleFlag[T any](name string, short, value T) T {
	explicit := false
	flag.Visit(func(f *flag.Flag) { explicit = explicit || f.Name == name })
	if explicit {
		return value
	}
	return Scale(short, value)
}
