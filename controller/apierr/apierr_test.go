package apierr

import (
	"errors"
	"testing"

	"github.com/alluviumdb/alluvium/api"
)

func TestWrapPreservesStatus(t *testing.T) {
	err := Wrap(NotFound("no %s", "table"), "segment %d", 2)
	if !errors.Is(err, api.ErrNotFound) {
		t.Errorf("got %v, want %v", err, api.ErrNotFound)
	}
	if got, want := err.Error(), "segment 2: no table"; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestMessageParts(t *testing.T) {
	if got, want := DidYouMean("evnts", []string{"events", "orders"}), ", did you mean events?"; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	if got, want := DidYouMean("events", []string{"events"}), ""; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	if got, want := FirstOf([]string{"a", "b", "c"}, 2), "a, b, …"; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	if got, want := OneLine(errors.Join(Invalid("a"), Conflict("b"))), "a; b"; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}
