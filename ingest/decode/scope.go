package decode

import (
	"context"
	"errors"
)

// scope interrupts decoding when the context of Options.Scope ends. The columns of a decoder share one scope,
// because a record can spread its work over columns, rows and duplicate keys.
type scope struct {
	context func() context.Context
	steps   int // since the context was last seen alive
}

// stepsPerCheck is low because converting a short text such as 5e-324 can take tens of microseconds.
const stepsPerCheck = 16 << 10

// reasonCanceled is never recorded, because the caller then discards the output (see Options.Scope).
const reasonCanceled = "decoding was canceled"

var errCanceled = errors.New(reasonCanceled)

func newScope(opt *Options) *scope {
	if opt.Scope == nil {
		return &scope{context: context.Background}
	}
	return &scope{context: opt.Scope}
}

// canceled counts n steps, such as bytes to convert or columns to visit, and now and then checks the context.
// Once true, it stays true until there is a new context, so a lenient column cannot resume the work.
func (s *scope) canceled(n int) bool {
	s.steps += n
	return s.steps >= stepsPerCheck && s.check()
}

func (s *scope) check() (canceled bool) {
	if s.context().Err() != nil {
		return true
	}
	s.steps = 0
	return false
}
