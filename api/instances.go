package api

import "time"

// States of an instance, as far as the leader of the controllers can tell.
const (
	InstanceAlive    = "ALIVE"
	InstanceDraining = "DRAINING" // alive, and about to stop
	InstanceSilent   = "SILENT"   // nothing was heard of it for longer than its lease
	InstanceUnknown  = "UNKNOWN"  // nobody leads, or not for long enough to tell
)

// InstanceState returns the state of an instance that was last heard of before
// silence. Where the leader never heard of it, silence is how long it leads.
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

// PassedHeader marks an HTTP request that an instance passed on to this one: it goes no further.
const PassedHeader = "Alluvium-Passed"

// ReadsOnlyHeader marks a query that somebody else has written than who asks. It may change nothing. The value is 1, or the author's auth.Principal as JSON.
const ReadsOnlyHeader = "Alluvium-Reads-Only"
