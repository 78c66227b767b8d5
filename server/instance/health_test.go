package instance

import (
	"context"
	"errors"
	"testing"
)

func TestDeepStoreHealth(t *testing.T) {
	s := &Env{}
	f := func(err error, want string) {
		t.Helper()
		s.RecordDeepStoreResult(context.Background(), err)
		if got := s.Health.Snapshot()["deep store"]; got != want {
			t.Errorf("%v: health %q, want %q", err, got, want)
		}
	}
	f(nil, "ok")
	f(errors.New("away"), "away")
	f(nil, "ok")
}
