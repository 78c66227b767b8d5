package streams

import (
	"testing"
	"time"
)

func TestAlignedWait(t *testing.T) {
	for elapsed := time.Duration(0); elapsed < 3*time.Second; elapsed += 70 * time.Millisecond {
		wait := alignedWait(alignmentOrigin.Add(elapsed), time.Second)
		if (elapsed+wait)%time.Second != 0 || (wait-time.Second).Abs() > time.Second/2 {
			t.Errorf("after %v: wait %v", elapsed, wait)
		}
	}
}
