package segment

import "testing"

// TestGuardPassesPanics checks that only faults become errors.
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
