package pinotconf

import (
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

var instanceSelectors = map[string]schema.InstanceSelector{
	"": schema.SelectBalanced, "balanced": schema.SelectBalanced,
	"replicagroup": schema.SelectReplicaGroup, "multistagereplicagroup": schema.SelectReplicaGroup, "strictreplicagroup": schema.SelectStrictReplicaGroup,
}

// readRouting reads the routing section. All pruners are always enabled, so their list is only
// validated.
func (r *tableReader) readRouting(o *object) {
	if o == nil {
		return
	}
	name, _ := o.str("instanceSelectorType")
	s, ok := instanceSelectors[strings.ToLower(name)]
	if !ok {
		o.fail("instanceSelectorType", "%q is not supported; use balanced, replicaGroup or strictReplicaGroup", name)
	}
	r.cfg.Selector = s
	for _, p := range o.names("segmentPrunerTypes") {
		switch strings.ToLower(p) {
		case "time", "partition":
		default:
			o.fail("segmentPrunerTypes", "unknown pruner %q; use time or partition", p)
		}
	}
	o.ignoreFilled("routingTableBuilderName")
	o.done()
}
