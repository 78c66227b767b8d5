package proc

import (
	"os"
	"testing"
)

func TestMeterSeesThisProcess(t *testing.T) {
	m := StartMeter(os.Getpid())
	ballast := make([]byte, 32<<20)
	for i := 0; i < len(ballast); i += 4096 {
		ballast[i] = 1
	}
	peak, anon := m.Stop()
	if Memory(os.Getpid()).Now == 0 {
		t.Log("this system does not tell the memory of processes")
		return
	}
	if peak < 32<<20 || anon == 0 || ballast[0] != 1 {
		t.Fatalf("peak %d, anonymous %d", peak, anon)
	}
}
