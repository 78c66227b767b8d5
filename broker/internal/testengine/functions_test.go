package testengine

import "testing"

func TestPositionOfBits(t *testing.T) {
	RunScript(t, "select position(B'11' in B'00110') => 3")
}

func TestFormatTypeOfNumericArray(t *testing.T) {
	RunScript(t, "select format_type(1231, 655366) => numeric(10,2)[]")
}
