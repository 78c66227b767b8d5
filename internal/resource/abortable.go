package resource

import (
	"reflect"
	"runtime"
	"unsafe"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Abortable runs f, and returns its error or that of a sqlerr.Abort. While f runs, CheckUncharged may refuse
// memory to the calling goroutine. f must therefore leave shared state valid wherever a vector grows, and must
// not mistake a refusal for bad data. Code that applies or rejects rows does not qualify.
func Abortable(f func() error) (err error) {
	defer sqlerr.RecoverAbort(&err)
	return f()
}

// Unabortable runs f as if no Abortable enclosed it. It is for code that an abortable caller can reach, but that does not
// qualify itself. f may call Abortable again.
func Unabortable(f func()) { f() }

// An array without an account must fit in the process's heap from minCheckedBytes. While overLimitNow is true, so must
// one from minDelayedBytes, because thousands of columns can grow between two checks for cancellation.
const minCheckedBytes, minDelayedBytes = 4 << 20, 64 << 10

// Make returns n zero values, for an array that can be large and that no account pays for. It calls CheckUncharged.
func Make[T any](n int) []T {
	CheckUncharged(uint64(n) * uint64(unsafe.Sizeof(*new(T))))
	return make([]T, n)
}

// CheckUncharged is called before an allocation of n bytes that no account pays for. If a large one does not fit
// within Go's memory limit, it waits for a garbage collection. Inside Abortable, it aborts if that frees too little.
//
// Unlike checkHeap, it allows the last eighth of the limit, because a seal needs memory in order to free more.
func CheckUncharged(n uint64) {
	if n >= minCheckedBytes || n >= minDelayedBytes && overLimitNow.Load() {
		checkUncharged(n)
	}
}

func checkUncharged(n uint64) {
	heap := readHeapState()
	if heap.objects+n <= heap.limit && !heap.overshoots(n) {
		return
	}
	// A small array may belong to an innocent statement, so it fails only if the last collection has freed too little.
	if mayFail := (n >= minCheckedBytes || heap.live > heap.limit) && insideAbortable(); mayFail || heap.collectionIsDue(n) {
		if heap = collect(); mayFail && heap.live+n > heap.limit {
			sqlerr.Abort(heapFullError())
		}
	}
	releaseFreePages(n)
}

// insideAbortable searches the stack, because Go has no goroutine-local storage. Abortable thus costs nothing
// until memory is short.
func insideAbortable() bool {
	nameOf := func(f any) string { return runtime.FuncForPC(reflect.ValueOf(f).Pointer()).Name() }
	name, barrier := nameOf(Abortable), nameOf(Unabortable)
	callers := make([]uintptr, 64)
	for runtime.Callers(0, callers) == len(callers) {
		callers = make([]uintptr, 2*len(callers))
	}
	for frames := runtime.CallersFrames(callers); ; {
		if frame, more := frames.Next(); frame.Function == name || frame.Function == barrier || !more {
			return frame.Function == name
		}
	}
}
