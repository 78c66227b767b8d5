package fileerr

import (
	"context"
	"errors"
	"io"
	"testing"
)

func TestCorruptKeepsClassifiedErrors(t *testing.T) {
	for cause, want := range map[error]bool{io.EOF: true, Corruptf("x"): true, context.Canceled: false, TooLarge("x", 1): false} {
		if err := Corrupt(cause); errors.Is(err, ErrCorrupt) != want || !errors.Is(err, cause) {
			t.Errorf("%v became %v", cause, err)
		}
	}
}
