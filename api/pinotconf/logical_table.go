package pinotconf

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// ParsePinotLogicalTable parses a logical table config. It reports all errors together, and warns
// about keys that have no effect.
func ParsePinotLogicalTable(b []byte) (t *schema.LogicalTable, warnings []string, err error) {
	d := &document{}
	o, err := d.parseObject(b)
	if err != nil {
		return nil, nil, err
	}
	t = &schema.LogicalTable{Tables: map[string]struct{}{}}
	t.Name, _ = o.str("tableName")
	if _, typ := schema.SplitTableName(t.Name); typ != "" {
		o.fail("tableName", "must not end with _%s", typ)
	} else if err := schema.CheckTableName(t.Name); err != nil {
		o.fail("tableName", "%v", err)
	}
	t.BrokerTenant, _ = o.str("brokerTenant")
	readPhysicalTables(t, o)
	t.RefOffline, t.RefRealtime = readRef(t, o, "refOfflineTableName", schema.Offline), readRef(t, o, "refRealtimeTableName", schema.Realtime)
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

func readPhysicalTables(t *schema.LogicalTable, o *object) {
	const key = "physicalTableConfigMap"
	tables := o.child(key)
	if tables == nil || len(tables.keys) == 0 {
		o.fail(key, "must list at least one table")
		return
	}
	for _, name := range tables.unreadKeys() {
		if _, typ := schema.SplitTableName(name); typ == "" {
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

func readRef(t *schema.LogicalTable, o *object, key string, typ schema.TableType) string {
	name, _ := o.str(key)
	if tables := t.Of(typ); (name != "" || len(tables) > 0) && !slices.Contains(tables, name) {
		o.fail(key, "must be one of the physical tables of type %s, not %q", typ, name)
	}
	return name
}

func readBoundary(t *schema.LogicalTable, o *object) {
	b := &schema.LogicalBoundary{}
	if b.Strategy, _ = o.str("boundaryStrategy"); !strings.EqualFold(b.Strategy, "min") {
		o.fail("boundaryStrategy", `must be "min", not %q`, b.Strategy)
	}
	if p := o.child("parameters"); p != nil {
		b.Parameters.Tables = p.names("includedTables")
		p.done()
	}
	offline := t.Of(schema.Offline)
	if names := b.Parameters.Tables; len(names) == 0 || slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(offline, name) }) {
		o.fail("parameters.includedTables", "must list one or more physical tables of type OFFLINE")
	}
	o.done()
	t.Boundary = b
}
