package schema

import "strings"

// InstanceSelector says how queries choose among the replicas of segments.
type InstanceSelector uint8

// The instance selectors.
const (
	// SelectBalanced spreads the segments of each query over all replicas.
	SelectBalanced InstanceSelector = iota
	// SelectReplicaGroup queries as few servers as possible.
	SelectReplicaGroup
	// SelectStrictReplicaGroup also reads a partition on one server, if one has all of it.
	SelectStrictReplicaGroup
)

var instanceSelectors = map[string]InstanceSelector{
	"": SelectBalanced, "balanced": SelectBalanced,
	"replicagroup": SelectReplicaGroup, "multistagereplicagroup": SelectReplicaGroup, "strictreplicagroup": SelectStrictReplicaGroup,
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
