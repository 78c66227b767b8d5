package pinotconf

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

var partitionFunctions = map[string]schema.PartitionFunction{
	"murmur": schema.PartitionMurmur, "murmur2": schema.PartitionMurmur, "modulo": schema.PartitionModulo, "hashcode": schema.PartitionHashCode,
}

// readPartitions reads segmentPartitionConfig.
func (r *tableReader) readPartitions(o *object) {
	if o == nil {
		return
	}
	if columns := o.child("columnPartitionMap"); columns != nil {
		for _, name := range columns.unreadKeys() {
			c := columns.child(name)
			if c == nil {
				continue
			}
			text, _ := c.str("functionName")
			p := schema.Partitioning{Function: partitionFunctions[strings.ToLower(text)]}
			if p.Function == 0 {
				c.fail("functionName", "%q is not supported; use Murmur, Modulo or HashCode", text)
			}
			p.Count, _ = c.integer("numPartitions", 1)
			if p.Count == 0 || p.Count > schema.MaxPartitions {
				c.fail("numPartitions", "must be from 1 to %d", schema.MaxPartitions)
			}
			c.reject("functionConfig")
			c.done()
			if r.cfg.Indexing.Partition == nil {
				r.cfg.Indexing.Partition = map[string]schema.Partitioning{}
			}
			r.cfg.Indexing.Partition[name] = p
		}
	}
	o.done()
}

// partitions checks that each partition function supports its column's type.
func (v *validator) partitions(ix *schema.IndexingConfig) {
	const path = "tableIndexConfig.segmentPartitionConfig"
	for name, p := range ix.Partition {
		v.columns(path, []string{name})
		i := v.schema.Index(name)
		if i < 0 {
			continue
		}
		t := v.schema.Fields[i].Type
		text := slices.Contains([]schema.TypeID{schema.TypeText, schema.TypeVarchar, schema.TypeSymbol}, t.ID)
		if t.List || !t.IsInteger() && (!text || p.Function == schema.PartitionModulo) {
			v.fail("%s: the partition function does not support column %q of type %s", path, name, schema.DataTypeName(t))
		}
	}
}
