package segment

import (
	"fmt"
	"runtime/debug"
)

// FaultError tells that mapped memory could not be read: the file behind it was
// cut short, or its disk fails. It is of class ErrCorrupt.
type FaultError struct {
	// Addr is the address that was read.
	Addr uintptr
	// Damage tells what is wrong with bytes that could be read, nil if they could not.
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

// Damage is what reading panics with when it finds at an address of a mapped file
// what the format forbids, and has no other way to tell. Guard expects it.
type Damage struct {
	At  uintptr
	Err error // of class ErrCorrupt
}

// Addr returns the address of what is damaged.
func (d *Damage) Addr() uintptr { return d.At }

// Error implements error.
func (d *Damage) Error() string { return d.Err.Error() }

// Guard calls f, which may read mapped files, and returns a *FaultError when one
// of them cannot be read; without it the process would end. Other panics pass.
//
// It holds for the goroutine that calls it: every goroutine that reads segments
// has a Guard of its own.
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

// Fault returns the *FaultError that a recovered panic stands for, or the error of
// an *Unread; nil when it was about something else. It is for those who recover
// from all panics.
func Fault(panicked any) error {
	if u, ok := panicked.(*Unread); ok {
		return u.Err
	}
	if d, ok := panicked.(*Damage); ok {
		return &FaultError{Addr: d.At, Damage: d.Err}
	}
	if at, ok := panicked.(interface{ Addr() uintptr }); ok {
		return &FaultError{Addr: at.Addr()}
	}
	return nil
}
