package runtime

import (
	"internal/abi"
	"internal/runtime/atomic"
	"unsafe"
)

// Export data refers to symbols by number. A symbol with a linkname gets no number, and so shifts none.
//
//go:linkname simStart
//go:linkname simActivate
//go:linkname simActive
//go:linkname simBubbleState
//go:linkname simOtherState
//go:linkname simQueue
//go:linkname simQueued
//go:linkname simPauser
//go:linkname simPaused
//go:linkname simSuspension
//go:linkname simRand
//go:linkname simEnqueue
//go:linkname simDequeue
//go:linkname simTimeSlice
//go:linkname simPause
//go:linkname simResume
//go:linkname simHashKey
//go:linkname simHashValue

// simStart is nil in a binary that lacks the overlay. The test calls it before it enters its bubble,
// in a process with GOMAXPROCS=1.
var simStart = simActivate

func simActivate(seed uint64) {
	if gomaxprocs != 1 {
		throw("the simulation needs GOMAXPROCS=1")
	}
	simBubbleState.Store(seed)
	simActive = true
}

var simActive bool

// Goroutines outside the bubble have their own generator, because they run at arbitrary times.
var simBubbleState, simOtherState atomic.Uint64

// simQueue holds the simQueued runnable goroutines of the bubble. They run when no other goroutine can.
var simQueue [1 << 16]guintptr
var simQueued uint64

// simPauser is the goroutine that has called simPause, and simPaused is its bubble.
var simPauser *g
var simPaused *synctestBubble

// simSuspension is added to the next step of the bubble's clock, in nanoseconds. The test sets it.
var simSuspension int64

// simRand returns the next value of a SplitMix64 generator (Steele et al., OOPSLA 2014).
//
//go:nosplit
func simRand(inBubble bool) uint64 {
	state := &simOtherState
	if inBubble {
		state = &simBubbleState
	}
	x := state.Add(-0x61c8864680b583eb)
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

func simEnqueue(gp *g) bool {
	if !simActive || gp.bubble == nil {
		return false
	}
	simQueue[simQueued].set(gp)
	simQueued++
	return true
}

// simDequeue removes a random goroutine from the queue, or returns nil.
func simDequeue() *g {
	if simQueued == 0 || simPauser != nil {
		return nil
	}
	i := simRand(true) % simQueued
	gp := simQueue[i].ptr()
	simQueued--
	simQueue[i] = simQueue[simQueued]
	return gp
}

// simTimeSlice returns the real time after which a goroutine is preempted, in nanoseconds. In a
// simulation, that happens only so that the watchdog can report an endless loop.
func simTimeSlice() int64 {
	if simActive {
		return 120e9
	}
	return forcePreemptNS
}

// simPause takes the caller out of its bubble and holds back the rest of the bubble. However often the
// caller blocks before simResume, the bubble sees one atomic step.
func simPause() {
	if gp := getg(); simActive && gp.bubble != nil {
		simPauser, simPaused, gp.bubble = gp, gp.bubble, nil
	}
}

func simResume() {
	if gp := getg(); gp == simPauser {
		simPauser, gp.bubble = nil, simPaused
	}
}

// simHashKey hashes a map key, but ignores heap addresses, which differ between runs. Keys that differ
// only in such addresses collide, so the order of a map depends only on its history. A table cannot
// split colliding keys, which limits their number to 7/8 of maxTableCapacity.
func simHashKey(m *abi.MapType, key unsafe.Pointer, h uintptr) uintptr {
	if !m.Key.Pointers() || m.Key.Kind() == abi.String {
		return m.Hasher(key, h)
	}
	return simHashValue(m.Key, key, h)
}

func simHashValue(t *_type, p unsafe.Pointer, h uintptr) uintptr {
	switch t.Kind() {
	case abi.Pointer, abi.UnsafePointer, abi.Chan:
		if spanOfHeap(*(*uintptr)(p)) != nil {
			return h
		}
	case abi.Interface:
		dynamic, data := (*eface)(p)._type, &(*eface)(p).data
		if dynamic == nil {
			return h
		}
		if len((*interfacetype)(unsafe.Pointer(t)).Methods) > 0 {
			dynamic = (*iface)(p).tab.Type
		}
		if dynamic.IsDirectIface() {
			return simHashValue(dynamic, unsafe.Pointer(data), h)
		}
		return simHashValue(dynamic, *data, h)
	case abi.Array:
		a := (*arraytype)(unsafe.Pointer(t))
		for i := range a.Len {
			h = simHashValue(a.Elem, add(p, i*a.Elem.Size_), h)
		}
		return h
	case abi.Struct:
		for _, f := range (*structtype)(unsafe.Pointer(t)).Fields {
			if !f.Name.IsBlank() {
				h = simHashValue(f.Typ, add(p, f.Offset), h)
			}
		}
		return h
	}
	return typehash(t, p, h)
}
