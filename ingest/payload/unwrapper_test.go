package payload

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"github.com/klauspost/compress/gzip"
)

func TestEmptyBlocksCanBeInterrupted(t *testing.T) {
	var value bytes.Buffer
	w := gzip.NewWriter(&value)
	for range 1000 {
		w.Flush() // writes an empty block
	}
	w.Close()
	ctx, cancel := context.WithCancel(t.Context())
	u := NewUnwrapper(ctx, 1<<20)
	if _, err := u.Unwrap(value.Bytes()); err != nil {
		t.Fatal(err)
	}
	cancel()
	if _, err := u.Unwrap(value.Bytes()); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v after the cancellation", err)
	}
}
