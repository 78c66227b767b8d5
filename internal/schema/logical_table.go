package schema

import (
	"maps"
	"slices"
)

// LogicalTable is a Pinot logical table, a union of physical tables. Physical table names include
// their type suffix.
type LogicalTable struct {
	Name         string              `json:"tableName"`
	Tables       map[string]struct{} `json:"physicalTableConfigMap"`
	BrokerTenant string              `json:"brokerTenant,omitempty"`
	RefOffline   string              `json:"refOfflineTableName,omitempty"`
	RefRealtime  string              `json:"refRealtimeTableName,omitempty"`
	Boundary     *LogicalBoundary    `json:"timeBoundaryConfig,omitempty"`
}

// LogicalBoundary lists the OFFLINE tables that determine a logical table's time boundary, the time
// at which queries switch from OFFLINE to REALTIME data.
type LogicalBoundary struct {
	Strategy   string `json:"boundaryStrategy"`
	Parameters struct {
		Tables []string `json:"includedTables"`
	} `json:"parameters"`
}

// Of returns the sorted names of the physical tables of a type.
func (t *LogicalTable) Of(typ TableType) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t.Tables)), func(name string) bool { _, is := SplitTableName(name); return is != typ })
}

// Hybrid reports whether there are tables of both types.
func (t *LogicalTable) Hybrid() bool { return len(t.Of(Offline)) > 0 && len(t.Of(Realtime)) > 0 }

// Rename updates every reference to a physical table. The callback now maps a table's old name to
// its new name.
func (t *LogicalTable) Rename(now func(name string) string) {
	tables := map[string]struct{}{}
	for name := range t.Tables {
		tables[now(name)] = struct{}{}
	}
	t.Tables, t.RefOffline, t.RefRealtime = tables, now(t.RefOffline), now(t.RefRealtime)
	if t.Boundary != nil {
		for i, name := range t.Boundary.Parameters.Tables {
			t.Boundary.Parameters.Tables[i] = now(name)
		}
	}
}

// BoundaryAlias is the table alias that a logical table's generated query uses to compute the time
// boundary.
const BoundaryAlias = "time boundary"
