package feed

import (
	"errors"

	"github.com/alluviumdb/alluvium/internal/resource"
)

const (
	// minBufferedBytes and maxBufferedBytes bound the limit on the memory of a micro-batch.
	minBufferedBytes, maxBufferedBytes = 256 << 10, 128 << 20
	// batchesPerFeeder is the number of micro-batches in memory: one is being read, two wait, and one is being committed.
	batchesPerFeeder = 4
)

// fillsBuffer reports whether a micro-batch or a queue of the given size has reached its limit. Only busy feeders
// divide resource.Budget.Feeding, so hundreds of quiet tables do not force a busy one to make small commits. A feeder
// becomes busy when it buffers minBufferedBytes, and stays busy until it calls leaveBuffer.
func (f *feeder) fillsBuffer(bytes int64) bool {
	if bytes >= minBufferedBytes && !f.sharesBuffer.Swap(true) {
		f.svc.sharers.Add(1)
	}
	share := resource.Process().Feeding / batchesPerFeeder / int64(max(f.svc.sharers.Load(), 1))
	return bytes >= f.svc.boundBuffer(share)
}

// leaveBuffer leaves the share of f to the other feeders.
func (f *feeder) leaveBuffer() {
	if f.sharesBuffer.Swap(false) {
		f.svc.sharers.Add(-1)
	}
}

// addWaiting changes the size of the decoded parts that the readers of f hold until the next stage takes them.
func (f *feeder) addWaiting(bytes int64) {
	f.waitingBytes.Add(bytes)
	f.svc.waitingBytes.Add(bytes)
}

var errPartsWait = errors.New("too many decoded records wait for a commit")

// admitBatch fails with errPartsWait if no reader of f may decode now. Otherwise every partition could hold a part
// while commits are slow. A feeder without a waiting part continues, so that no table depends on the commits of another.
func (f *feeder) admitBatch() error {
	if f.waitingBytes.Load() > 0 && f.svc.waitingBytes.Load() > resource.Process().Feeding/batchesPerFeeder {
		return errPartsWait
	}
	return nil
}

// loan is memory that a feeder needs rarely and briefly, and that must not shrink with the number of feeders. The
// feeder borrows it from the pool of statements. The pool can take it back by ending the session, which loses nothing.
// A loan is not safe for concurrent use.
type loan struct {
	f       *feeder
	account *resource.Account // nil until something is borrowed
}

// maxLoan returns the most that a buffer can hold with a loan.
func (s *Service) maxLoan() int64 { return s.boundBuffer(resource.Process().Feeding) }

// isFull is like fillsBuffer, but lets the buffer exceed the feeder's share if the pool has free memory.
func (l *loan) isFull(bytes int64) bool {
	if !l.f.fillsBuffer(bytes) {
		return false
	}
	account := l.open()
	return bytes > l.f.svc.maxLoan() || !account.TryReserve(max(bytes-account.Used(), 0))
}

func (l *loan) open() *resource.Account {
	if f := l.f; l.account == nil {
		l.account = f.env.Memory.OpenFor(f.ctx, f.env.OwnerOf(f.table.ID), 0, f.cancel)
	}
	return l.account
}

// repay returns all memory to the pool.
func (l *loan) repay() {
	l.account.Close()
	l.account = nil
}

func (s *Service) boundBuffer(bytes int64) int64 {
	return min(max(bytes, minBufferedBytes), s.MaxBufferedBytes)
}
