package group

import "testing"

// A leaf that fails before or in Prepare still reports its trace.
func TestMethodBeforePrepare(t *testing.T) {
	if got := new(Operator).Method(); got != "none" {
		t.Errorf("got %q", got)
	}
}
