package clusterstate

import (
	"time"
)

// Instance states, as seen by the lead controller.
const (
	InstanceAlive    = "ALIVE"
	InstanceDraining = "DRAINING" // alive, and about to stop
	InstanceSilent   = "SILENT"   // no heartbeat for a whole lease period
	InstanceUnknown  = "UNKNOWN"  // no leader, or no heartbeat since the election
)

// InstanceState classifies an instance. silence is the time since its last heartbeat or, if heard
// is false, since the leader was elected.
func InstanceState(heard, draining bool, silence, lease time.Duration) string {
	switch {
	case silence > lease:
		return InstanceSilent
	case !heard:
		return InstanceUnknown
	case draining:
		return InstanceDraining
	}
	return InstanceAlive
}
