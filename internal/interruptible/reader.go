// Package interruptible lets a caller stop a library that reads from an io.Reader.
//
// For a decompressor, the reader must wrap the input. Empty blocks produce no output, so a single Read
// of the output can consume any amount of input.
package interruptible

import "io"

// NewReader returns a reader that calls check before each read of r, and fails with its error.
func NewReader(r io.Reader, check func() error) io.Reader { return &reader{r, check} }

type reader struct {
	source io.Reader
	check  func() error
}

func (r *reader) Read(p []byte) (int, error) {
	if err := r.check(); err != nil {
		return 0, err
	}
	return r.source.Read(p)
}
