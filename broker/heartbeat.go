package broker

import (
	"context"
	"maps"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/obs"
	"github.com/alluviumdb/alluvium/internal/retry"
)

// runHeartbeatLoop registers the broker and sends heartbeats until Close. Until the first heartbeat
// succeeds, it retries with a short backoff, so that a starting broker becomes ready quickly.
func (b *Broker) runHeartbeatLoop() {
	registered, succeeded := false, false
	backoff := retry.Backoff{Max: b.cfg.HeartbeatInterval}
	for {
		b.rejected.Prune(func(id uint32, name string) bool {
			t := b.view.State().Tables[id]
			return t != nil && t.Name == name
		})
		err := b.sendHeartbeat(&registered)
		b.mu.Lock()
		b.heartbeatErr = err
		b.mu.Unlock()
		pause := b.cfg.HeartbeatInterval
		if succeeded = succeeded || err == nil; !succeeded {
			pause = backoff.Next()
		}
		select {
		case <-time.After(pause):
		case <-b.heartbeatNow:
		case <-b.ctx.Done():
			return
		}
	}
}

func (b *Broker) sendHeartbeat(registered *bool) error {
	ctx, cancel := context.WithTimeout(b.ctx, 5*time.Second)
	defer cancel()
	if !*registered {
		inst := proto.Clone(b.cfg.Instance).(*pb.Instance)
		inst.ProtocolVersion = api.ProtocolVersion
		if _, err := b.cfg.Controller.Register(ctx, &pb.RegisterRequest{ProtocolVersion: api.ProtocolVersion, Instance: inst}); err != nil {
			return err
		}
		*registered = true
	}
	health, _ := b.Health()
	b.mu.Lock()
	draining := b.draining
	b.mu.Unlock()
	busy, queue := b.usage.Read()
	res, err := b.cfg.Controller.Heartbeat(ctx, &pb.HeartbeatRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: b.cfg.Instance.Id, AppliedIndex: b.view.State().Index, Health: health,
		ResidentBytes: obs.ResidentBytes(), Draining: draining, Usage: &pb.Usage{Cpu: busy, Queue: queue}, Wiped: b.completedWipe(),
	})
	if err != nil {
		return err
	}
	*registered = !res.UnknownInstance
	b.brokers.Store(res.Brokers)
	b.deepStore.setLocation(res.DeepStore)
	return nil
}

// completedWipe returns the number of the running wipe job if the broker has done its part, or else 0.
// The broker must have finished its earlier uploads, because they may hold purged rows.
func (b *Broker) completedWipe() uint64 {
	if job := clusterstate.RunningWipeJob(maps.Values(b.view.State().Jobs)); job != nil && b.writer.UploadsSettled(job.Number) {
		return job.Number
	}
	return 0
}
