package crypt

import "testing"

func TestScratchKeepsNoLargeBuffer(t *testing.T) {
	const large = 64 << 20
	var s scratch
	if n := len(s.buffer(large)); n != large || cap(s.stored) >= large {
		t.Errorf("got a buffer of %d bytes, and the scratch keeps %d", n, cap(s.stored))
	}
}
