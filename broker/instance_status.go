package broker

import (
	"context"
	"iter"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
)

const (
	// observationTTL is how long the instance status is cached, so that a burst of system table
	// queries makes one request.
	observationTTL = time.Second
	// observeTimeout bounds the wait for a leader; without one the state of
	// instances is unknown.
	observeTimeout = 2 * time.Second
)

// observer fetches the status of instances from the controllers and caches it.
type observer struct {
	status func(context.Context) (*pb.StatusResponse, error)
	// instances returns the IDs of all registered instances.
	instances func() iter.Seq[string]

	mu   sync.Mutex // guards the fields below; held during a fetch so that callers share it
	at   time.Time
	last catalog.Observation
}

func (o *observer) get(ctx context.Context) catalog.Observation {
	o.mu.Lock()
	defer o.mu.Unlock()
	now := time.Now()
	if now.Sub(o.at) < observationTTL {
		return o.last
	}
	ctx, cancel := context.WithTimeout(ctx, observeTimeout)
	defer cancel()
	res, err := o.status(ctx)
	o.at, o.last = time.Now(), nil
	if err == nil {
		o.last = observation(res, o.instances(), o.at)
	}
	return o.last
}

// observation converts the leader's response. ids lists all registered instances, including those
// without a heartbeat.
func observation(res *pb.StatusResponse, ids iter.Seq[string], now time.Time) catalog.Observation {
	out := catalog.Observation{}
	lease := time.Duration(res.LeaseMillis) * time.Millisecond
	for i, heartbeat := range res.Heartbeats {
		age := time.Duration(res.HeartbeatAgeMillis[i]) * time.Millisecond
		r := catalog.InstanceReport{
			State:    clusterstate.InstanceState(true, heartbeat, age, lease),
			Seen:     now.Add(-age),
			Segments: map[string]catalog.SegmentReport{},
		}
		for _, s := range heartbeat.Segments {
			r.Segments[s.Name] = catalog.SegmentReport{
				State:      s.State,
				Rows:       int64(s.Rows),
				Bytes:      int64(s.Bytes),
				Superseded: int64(s.SupersededRows),
				Error:      s.Error,
			}
		}
		out[heartbeat.InstanceId] = r
	}
	for id := range ids {
		if _, heard := out[id]; !heard {
			out[id] = catalog.InstanceReport{State: clusterstate.InstanceState(false, nil, time.Duration(res.LeadingMillis)*time.Millisecond, lease)}
		}
	}
	return out
}
