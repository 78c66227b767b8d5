package scatter

import (
	"sync"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/query/stats"
)

// streamSizes remembers how many rows queries have found in the partitions of stream tables. The
// cluster state counts only sealed rows, so this is all that the planner can know about the size of their
// consuming segments.
type streamSizes struct {
	// tables maps the ID of a table to a *sync.Map of its rows by partition. Every query reads all partitions of its
	// tables, so readers must not share a lock.
	tables sync.Map
}

// note records the partition ends that a server has reported.
func (s *streamSizes) note(st *clusterview.State, table uint32, ends []stats.ReadWatermark) {
	if t := st.Tables[table]; len(ends) == 0 || t == nil || t.Def == nil || t.Def.Source().AcceptsSQL() {
		return
	}
	partitions, ok := s.tables.Load(table)
	if !ok {
		for id := range s.tables.Range {
			if st.Tables[id.(uint32)] == nil {
				s.tables.Delete(id)
			}
		}
		partitions, _ = s.tables.LoadOrStore(table, new(sync.Map))
	}
	for _, end := range ends {
		if rows, ok := s.end(table, end.Partition); !ok || rows != end.Rows {
			partitions.(*sync.Map).Store(end.Partition, end.Rows)
		}
	}
}

// end implements routing.StreamEnds.
func (s *streamSizes) end(table, partition uint32) (end uint64, ok bool) {
	if partitions, found := s.tables.Load(table); found {
		rows, _ := partitions.(*sync.Map).Load(partition)
		end, ok = rows.(uint64)
	}
	return end, ok
}
