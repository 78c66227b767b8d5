package file

import (
	"context"
	"errors"
	"io"
	"testing"
)

func TestCorruptKeepsClassifiedErrors(t *testing.T) {
	for cause, want := range map[error]bool{io.EOF: true, corruptf("x"): true, context.Canceled: false, tooLarge("x", 1): false} {
		if err := corrupt(cause); errors.Is(err, ErrCorrupt) != want || !errors.Is(err, cause) {
			t.Errorf("%v became %v", cause, err)
		}
	}
}
