package catalog

import "time"

// Size returns the rows and bytes of a segment. For a consuming segment they come from heartbeats,
// and ok is false if no replica reported them.
func (o Observation) Size(s *Segment) (rows, bytes int64, ok bool) {
	if s.State != "CONSUMING" {
		return s.Rows, s.Bytes, true
	}
	for _, id := range s.Servers {
		in := o[id]
		if copy, has := in.Segments[s.Name]; has && in.responsive() {
			rows, bytes, ok = max(rows, copy.Rows), max(bytes, copy.Bytes), true
		}
	}
	return rows, bytes, ok
}

// Serving returns the number of queryable replicas of a segment, and the replicas' errors. known is
// false if the state of any replica's server is unknown.
func (o Observation) Serving(s *Segment) (online int, known bool, errs []string) {
	errs = []string{}
	n, known := 0, true
	for _, id := range s.Servers {
		in := o[id]
		copy := in.Segments[s.Name]
		known = known && in.known()
		if in.responsive() && (copy.State == "ONLINE" || copy.State == "CONSUMING" || copy.State == "BUILDING") {
			n++
		}
		if copy.Error != "" {
			errs = append(errs, id+": "+copy.Error)
		}
	}
	return n, known, errs
}

// Observation is the controller leader's status of each instance, by instance ID.
type Observation map[string]InstanceReport

// InstanceReport is the latest status of an instance. The zero value means unknown.
type InstanceReport struct {
	// State is ALIVE, DRAINING, UNWRITABLE, SILENT (no heartbeat for a lease period), or UNKNOWN or "".
	State string
	Seen  time.Time // time of the last heartbeat; zero if unknown
	// Segments holds a server's replicas by segment name.
	Segments map[string]SegmentReport
}

// SegmentReport is a segment replica as its server reports it.
type SegmentReport struct {
	State       string // ONLINE, CONSUMING, LOADING, …
	Rows, Bytes int64
	Error       string
}

// known reports whether the leader knows the instance's state.
func (r *InstanceReport) known() bool { return r.State != "" && r.State != "UNKNOWN" }

// responsive reports whether the instance is known to send heartbeats.
func (r *InstanceReport) responsive() bool { return r.known() && r.State != "SILENT" }
