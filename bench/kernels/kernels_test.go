package kernels

import "testing"

func TestKernelLoopsRun(t *testing.T) {
	loops, err := kernelLoops()
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range loops {
		l.run()
		once := l.check()
		l.run()
		if again := l.check(); once == 0 || again != once {
			t.Errorf("%s: %d and %d", l.name, once, again)
		}
	}
}
