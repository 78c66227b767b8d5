package segment

import "testing"

// TestGuardPassesPanics checks that Guard lets a panic propagate if it is not a segment read
// failure.
func TestGuardPassesPanics(t *testing.T) {
	defer func() {
		if p := recover(); p != "x" {
			t.Errorf("recovered %v", p)
		}
	}()
	if err := Guard(func() error { return ErrClosed }); err != ErrClosed { //nolint:errorlint // the very error
		t.Errorf("error %v", err)
	}
	err := Guard(func() error { panic("x") })
	t.Errorf("the panic did not propagate: %v", err)
}
