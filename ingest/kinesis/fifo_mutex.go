package kinesis

import "context"

// fifoMutex is a fair mutex whose acquisition can be canceled by a context.
type fifoMutex chan struct{}

func newFIFOMutex() fifoMutex {
	m := make(fifoMutex, 1)
	m <- struct{}{}
	return m
}

func (m fifoMutex) lock(ctx context.Context) error {
	select {
	case <-m:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (m fifoMutex) unlock() { m <- struct{}{} }
