package clusterstate

import (
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
)

// Instance states, as seen by the lead controller.
const (
	InstanceAlive      = "ALIVE"
	InstanceDraining   = "DRAINING"   // alive, and about to stop
	InstanceUnwritable = "UNWRITABLE" // alive, but its disk is full, failing or stalled
	InstanceSilent     = "SILENT"     // no heartbeat for a whole lease period
	InstanceUnknown    = "UNKNOWN"    // no leader, or no heartbeat since the election
)

// HealthDisk is the component of an instance's health that says why the instance cannot write to its
// data directory. It is absent while the instance can.
const HealthDisk = "disk"

// InstanceState classifies an instance by its last heartbeat, which may be nil. silence is the time
// since that heartbeat or, if heard is false, since the leader was elected.
func InstanceState(heard bool, last *pb.HeartbeatRequest, silence, lease time.Duration) string {
	switch {
	case silence > lease:
		return InstanceSilent
	case !heard:
		return InstanceUnknown
	case last.GetDraining():
		return InstanceDraining
	case last.GetHealth()[HealthDisk] != "":
		return InstanceUnwritable
	}
	return InstanceAlive
}
