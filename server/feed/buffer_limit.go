package feed

import "github.com/alluviumdb/alluvium/internal/resource"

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

// burstBytes returns the limit on memory that a feeder needs rarely and briefly, and that must not shrink with the
// number of feeders.
func (s *Service) burstBytes() int64 { return s.boundBuffer(resource.Process().Feeding) }

func (s *Service) boundBuffer(bytes int64) int64 {
	return min(max(bytes, minBufferedBytes), s.MaxBufferedBytes)
}
