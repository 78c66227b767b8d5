package segment

import (
	"errors"
	"fmt"
)

// ErrUnsupported is returned when a segment file or a build config requires an unsupported feature,
// such as a newer format version or an unknown section, buffer, encoding or codec.
var ErrUnsupported = errors.New("unsupported segment feature")

// Corruptf returns a formatted error that wraps ErrCorrupt.
func Corruptf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrCorrupt, fmt.Sprintf(format, args...))
}

// Unsupportedf returns a formatted error that wraps ErrUnsupported.
func Unsupportedf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrUnsupported, fmt.Sprintf(format, args...))
}
