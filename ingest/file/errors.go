package file

import (
	"context"
	"errors"
	"fmt"
)

// Errors, checked with errors.Is.
var (
	// ErrCorrupt marks a malformed or truncated file.
	ErrCorrupt = errors.New("corrupt file")
	// ErrMismatch marks a file whose columns or values do not fit the schema.
	ErrMismatch = errors.New("file does not match the schema")
	// ErrUnsupported marks valid input that the reader does not support.
	ErrUnsupported = errors.New("not supported")
	// ErrNoFiles is returned by Find when a path leads to no file.
	ErrNoFiles = errors.New("no files found")
)

// ErrTooLarge marks data that exceeds a reader's memory limit.
var ErrTooLarge = fmt.Errorf("%w: the decoded data exceeds the memory limit for this file", ErrUnsupported)

// tooLarge returns an ErrTooLarge that says what exceeded limit, which is in bytes.
func tooLarge(what string, limit int) error {
	return fmt.Errorf("%w (%s needs more than %d MiB)", ErrTooLarge, what, limit>>20)
}

// corrupt wraps err in ErrCorrupt unless it is nil, a context error or already classified.
func corrupt(err error) error {
	for _, other := range []error{nil, context.Canceled, context.DeadlineExceeded, ErrUnsupported, ErrCorrupt} {
		if errors.Is(err, other) {
			return err
		}
	}
	return fmt.Errorf("%w: %w", ErrCorrupt, err)
}

// corruptf formats an error that wraps ErrCorrupt.
func corruptf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrCorrupt, fmt.Sprintf(format, args...))
}

// located adds a location to an error that lacks one. It returns nil if err is nil.
func located(at Error, err error) error {
	if _, named := errors.AsType[*Error](err); named || err == nil {
		return err
	}
	at.Err = err
	return &at
}
