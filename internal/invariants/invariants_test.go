package invariants

import "testing"

func TestViolatedPanicsInTests(t *testing.T) {
	defer func() {
		if got, want := recover(), "invariant violated: bad 1"; got != want {
			t.Errorf("panic is %v, want %q", got, want)
		}
	}()
	Violated("bad %d", 1)
}

func TestViolatedIsSilentInProduction(t *testing.T) {
	Enabled = false
	defer func() { Enabled = true }()
	Violated("bad %d", 1)
}
