package cli

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
)

func TestPrompt(t *testing.T) {
	for answer, want := range map[string]error{"y\n": nil, "YES\n": nil, "\n": errNotConfirmed, "n\n": errNotConfirmed, "": errNotConfirmed} {
		if err := prompt(t.Context(), strings.NewReader(answer), io.Discard, "delete it"); !errors.Is(err, want) {
			t.Errorf("answer %q: got %v, want %v", answer, err, want)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	blocked, w := io.Pipe()
	defer w.Close()
	if err := prompt(ctx, blocked, io.Discard, "delete it"); !errors.Is(err, context.Canceled) {
		t.Errorf("interrupted prompt: %v", err)
	}
}
