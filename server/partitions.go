package server

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// partitions returns the partitions that a built segment's values belong to, which brokers use for
// pruning. A failure only makes pruning less effective.
func (s *sealedService) partitions(t *schema.Table, h *handle) map[uint32]*segment.Partitions {
	if t == nil {
		return nil
	}
	seg, ok := h.acquire()
	if !ok {
		return nil
	}
	defer seg.Release()
	out, err := segment.PartitionsOf(seg, t)
	if err != nil {
		s.env.log.Warn("could not determine segment partitions", "segment", h.name, "err", err)
	}
	return out
}
