package testengine

import "testing"

func TestPositionOfBits(t *testing.T) {
	RunScript(t, "select position(B'11' in B'00110') => 3")
}
