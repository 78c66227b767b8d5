package schema

import (
	"maps"
	"slices"
	"strings"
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

// LogicalBoundary lists the OFFLINE tables that determine the time boundary.
type LogicalBoundary struct {
	Strategy   string `json:"boundaryStrategy"`
	Parameters struct {
		Tables []string `json:"includedTables"`
	} `json:"parameters"`
}

// ParsePinotLogicalTable parses a logical table config. It reports all errors together, and warns
// about keys that have no effect.
func ParsePinotLogicalTable(b []byte) (t *LogicalTable, warnings []string, err error) {
	d := &document{}
	o, err := d.parseObject(b)
	if err != nil {
		return nil, nil, err
	}
	t = &LogicalTable{Tables: map[string]struct{}{}}
	t.Name, _ = o.str("tableName")
	if _, typ := SplitTableName(t.Name); typ != "" {
		o.fail("tableName", "must not end with _%s", typ)
	} else if err := CheckTableName(t.Name); err != nil {
		o.fail("tableName", "%v", err)
	}
	t.BrokerTenant, _ = o.str("brokerTenant")
	readPhysicalTables(t, o)
	t.RefOffline, t.RefRealtime = readRef(t, o, "refOfflineTableName", Offline), readRef(t, o, "refRealtimeTableName", Realtime)
	if boundary := o.child("timeBoundaryConfig"); boundary != nil {
		readBoundary(t, boundary)
	} else if t.Hybrid() {
		o.fail("timeBoundaryConfig", "is required to define the time boundary between the OFFLINE and REALTIME tables")
	}
	o.silent("hybridLogicalTable")
	for _, key := range []string{"query", "quota"} {
		if v, _ := o.take(key); !isEmpty(v) {
			o.warn(key, "has no effect: each physical table's own setting applies")
		}
	}
	o.done()
	warnings, err = d.result()
	return t, warnings, err
}

// Of returns the sorted names of the physical tables of a type.
func (t *LogicalTable) Of(typ TableType) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t.Tables)), func(name string) bool { _, is := SplitTableName(name); return is != typ })
}

// Hybrid reports whether there are tables of both types.
func (t *LogicalTable) Hybrid() bool { return len(t.Of(Offline)) > 0 && len(t.Of(Realtime)) > 0 }

// Rename replaces the name of each physical table with now(name).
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

func readPhysicalTables(t *LogicalTable, o *object) {
	const key = "physicalTableConfigMap"
	tables := o.child(key)
	if tables == nil || len(tables.keys) == 0 {
		o.fail(key, "must list at least one table")
		return
	}
	for _, name := range tables.unreadKeys() {
		if _, typ := SplitTableName(name); typ == "" {
			tables.fail(name, "the name must end with _OFFLINE or _REALTIME")
			continue
		}
		t.Tables[name] = struct{}{}
		if one := tables.child(name); one != nil {
			one.reject("multiCluster")
			one.done()
		}
	}
}

func readRef(t *LogicalTable, o *object, key string, typ TableType) string {
	name, _ := o.str(key)
	if tables := t.Of(typ); (name != "" || len(tables) > 0) && !slices.Contains(tables, name) {
		o.fail(key, "must be one of the physical tables of type %s, not %q", typ, name)
	}
	return name
}

func readBoundary(t *LogicalTable, o *object) {
	b := &LogicalBoundary{}
	if b.Strategy, _ = o.str("boundaryStrategy"); !strings.EqualFold(b.Strategy, "min") {
		o.fail("boundaryStrategy", `must be "min", not %q`, b.Strategy)
	}
	if p := o.child("parameters"); p != nil {
		b.Parameters.Tables = p.names("includedTables")
		p.done()
	}
	offline := t.Of(Offline)
	if names := b.Parameters.Tables; len(names) == 0 || slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(offline, name) }) {
		o.fail("parameters.includedTables", "must list one or more physical tables of type OFFLINE")
	}
	o.done()
	t.Boundary = b
}

// BoundaryAlias is the name under which the query of a logical table reads a table for its time boundary.
const BoundaryAlias = "time boundary"
