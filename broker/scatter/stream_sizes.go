package scatter

import (
	"maps"
	"sync"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/query/stats"
)

// streamSizes remembers how many rows queries have found in the partitions of stream tables. The
// cluster state counts only sealed rows, so this is all that the planner can know about the size of their
// consuming segments.
type streamSizes struct {
	mu     sync.Mutex
	tables map[uint32]map[uint32]uint64 // rows by table and partition
}

// note records the partition ends that a server has reported.
func (s *streamSizes) note(st *clusterview.State, table uint32, ends []stats.ReadWatermark) {
	if t := st.Tables[table]; len(ends) == 0 || t == nil || t.Def == nil || t.Def.Source().AcceptsSQL() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tables == nil {
		s.tables = map[uint32]map[uint32]uint64{}
	}
	if s.tables[table] == nil {
		maps.DeleteFunc(s.tables, func(id uint32, _ map[uint32]uint64) bool { return st.Tables[id] == nil })
		s.tables[table] = map[uint32]uint64{}
	}
	for _, end := range ends {
		s.tables[table][end.Partition] = end.Rows
	}
}

// end implements routing.StreamEnds.
func (s *streamSizes) end(table, partition uint32) (end uint64, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	end, ok = s.tables[table][partition]
	return end, ok
}
