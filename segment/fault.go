package segment

import (
	"fmt"
	"runtime/debug"
)

// FaultError reports a failed read of a memory-mapped file: a memory fault caused by truncation or
// a failing disk, or corruption detected during the read. It matches ErrCorrupt.
type FaultError struct {
	// Addr is the address that was read.
	Addr uintptr
	// Damage describes the corruption. It is nil for a memory fault.
	Damage error
}

func (e *FaultError) Error() string {
	if e.Damage != nil {
		return e.Damage.Error()
	}
	return fmt.Sprintf("%v: could not read a memory-mapped file at address %#x: the file was truncated or the disk is failing", ErrCorrupt, e.Addr)
}

// Is implements errors.Is for ErrCorrupt.
func (e *FaultError) Is(target error) bool { return target == ErrCorrupt }

// CorruptionPanic is the panic value of a read that finds invalid data in a mapped file and cannot
// return an error. Guard converts it to a *FaultError.
type CorruptionPanic struct {
	At  uintptr
	Err error // wraps ErrCorrupt
}

// Addr returns the address of the corrupt data.
func (p *CorruptionPanic) Addr() uintptr { return p.At }

// Error implements error.
func (p *CorruptionPanic) Error() string { return p.Err.Error() }

// Guard calls f and converts memory faults, which would otherwise crash the process, and segment
// read panics into errors (see Fault). Other panics propagate.
//
// Guard covers only the calling goroutine, so every goroutine that reads segments needs its own.
func Guard(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			if err = Fault(p); err == nil {
				panic(p)
			}
		}
	}()
	return f()
}

// Fault converts a recovered panic value to an error: a *FaultError for a memory fault or a
// *CorruptionPanic, and the wrapped error for a *FetchPanic. It returns nil for any other value.
func Fault(panicked any) error {
	if p, ok := panicked.(*FetchPanic); ok {
		return p.Err
	}
	if p, ok := panicked.(*CorruptionPanic); ok {
		return &FaultError{Addr: p.At, Damage: p.Err}
	}
	if at, ok := panicked.(interface{ Addr() uintptr }); ok {
		return &FaultError{Addr: at.Addr()}
	}
	return nil
}
