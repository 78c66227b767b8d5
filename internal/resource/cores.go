package resource

import (
	"os"
	"runtime"
	"sync/atomic"
)

// cores is the original value of GOMAXPROCS. It is 0 unless SpareProcessor has raised GOMAXPROCS.
var cores atomic.Int32

// Cores returns how many goroutines can compute at the same time.
func Cores() int {
	if n := cores.Load(); n > 0 {
		return int(n)
	}
	return runtime.GOMAXPROCS(0)
}

// SpareProcessor raises GOMAXPROCS to one more than the number of cores.
//
// While all Ps are busy, the Go runtime polls the network only every 10 ms, which delays requests.
// CPUScheduler limits long queries to one P per core, so the extra P stays free to poll, and the OS
// schedules its mostly idle thread promptly.
//
// It does nothing if the GOMAXPROCS variable is set. Later changes to the container's CPU limit are
// ignored.
func SpareProcessor() {
	if os.Getenv("GOMAXPROCS") != "" || cores.Load() > 0 {
		return
	}
	n := runtime.GOMAXPROCS(0)
	cores.Store(int32(n))
	runtime.GOMAXPROCS(n + 1)
}
