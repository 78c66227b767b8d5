package kinesis

import "context"

// fifoMutex is a fair mutex whose acquisition can be canceled by a context.
type fifoMutex chan struct{}

func newFIFOMutex() fifoMutex {
	t := make(fifoMutex, 1)
	t <- struct{}{}
	return t
}

func (t fifoMutex) lock(ctx context.Context) error {
	select {
	case <-t:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (t fifoMutex) unlock() { t <- struct{}{} }
