package scatter

import (
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
)

// bufferedBatch is a batch of a response that is held back so that the request can be retried.
type bufferedBatch struct {
	batch    *column.Batch
	finished bool
	reserved int64 // the bytes that bufferMemory.reserve has granted
}

// bufferMemory charges a statement for its buffered batches, which an idle cursor can keep for any length of time.
// It is safe for concurrent use.
type bufferMemory struct {
	account *resource.Account // may be nil

	mu       sync.Mutex // guards the fields below
	reserved int64
	closed   bool // the request that has lost a hedge race can outlive the account
}

// reserve returns an entry for b. If the statement cannot spare the memory, ok is false, and the caller must start to
// stream. Buffering only makes retries cheaper, so it never fails a statement.
func (m *bufferMemory) reserve(b *column.Batch, finished bool) (_ bufferedBatch, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := column.MemoryBytes(b.Cols)
	if m.closed || m.account.UnderPressure(n) || !m.account.TryReserve(n) {
		return bufferedBatch{b, finished, 0}, false
	}
	m.reserved += n
	return bufferedBatch{b, finished, n}, true
}

// release frees the memory of the given entries, and clears them.
func (m *bufferMemory) release(entries []bufferedBatch) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.closed {
		for _, e := range entries {
			m.account.Release(e.reserved)
			m.reserved -= e.reserved
		}
	}
	clear(entries)
}

// drain emits the entries. It releases each of them first, because the consumer pays for what it keeps.
func (m *bufferMemory) drain(entries []bufferedBatch, emit func(b *column.Batch, finished bool) error) error {
	for i, e := range entries {
		m.release(entries[i : i+1])
		if err := emit(e.batch, e.finished); err != nil {
			return err
		}
	}
	return nil
}

// close frees the memory of all remaining entries.
func (m *bufferMemory) close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.account.Release(m.reserved)
	m.reserved, m.closed = 0, true
}
