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

// observer fetches the status of instances and of their replicas from the controllers. It caches the
// former.
type observer struct {
	status func(context.Context, *pb.ReportSelection) (*pb.StatusResponse, error)
	// instances returns the IDs of all registered instances.
	instances func() iter.Seq[string]

	mu   sync.Mutex // guards the fields below; held during a fetch so that callers share it
	at   time.Time
	last catalog.Observation
}

// get implements catalog.Source.Observe.
func (o *observer) get(ctx context.Context, segments []catalog.Segment) catalog.Observation {
	seen := o.instanceStatus(ctx)
	if seen == nil || len(segments) == 0 {
		return seen // without a leader, each page of a query would wait for the timeout again
	}
	only := &pb.ReportSelection{}
	for i := range segments {
		for _, id := range segments[i].Servers {
			only.Replicas = append(only.Replicas, &pb.ReportSelection_Replica{InstanceId: id, Segment: segments[i].Name})
		}
	}
	return o.fetch(ctx, only)
}

// supersededRows implements catalog.Source.SupersededRows.
func (o *observer) supersededRows(ctx context.Context) map[uint32]uint64 {
	if o.instanceStatus(ctx) == nil {
		return nil // without a leader, the query would wait for the timeout again
	}
	ctx, cancel := context.WithTimeout(ctx, observeTimeout)
	defer cancel()
	res, _ := o.status(ctx, &pb.ReportSelection{SupersededRows: true})
	return res.GetSupersededRows()
}

func (o *observer) instanceStatus(ctx context.Context) catalog.Observation {
	o.mu.Lock()
	defer o.mu.Unlock()
	if time.Since(o.at) >= observationTTL {
		o.last = o.fetch(ctx, &pb.ReportSelection{})
		o.at = time.Now()
	}
	return o.last
}

// fetch returns nil if the controllers do not respond.
func (o *observer) fetch(ctx context.Context, only *pb.ReportSelection) catalog.Observation {
	ctx, cancel := context.WithTimeout(ctx, observeTimeout)
	defer cancel()
	res, err := o.status(ctx, only)
	if err != nil {
		return nil
	}
	return observation(res, o.instances(), time.Now())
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
				State: s.State,
				Rows:  int64(s.Rows),
				Bytes: int64(s.Bytes),
				Error: s.Error,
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
