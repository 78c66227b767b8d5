package server

import (
	"context"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/obs"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/server/instance"
)

// runHeartbeatLoop registers this server and reports its state until it closes.
func (s *Server) runHeartbeatLoop() {
	var registered registration
	var wait retry.Backoff
	for s.env.Ctx.Err() == nil {
		pause := s.cfg.HeartbeatInterval
		err := s.sendHeartbeat(&registered)
		s.hasLeader.Store(err == nil)
		if err != nil && s.env.Ctx.Err() == nil {
			s.env.Health.Set("controller", err.Error())
			pause = wait.Next()
		} else {
			s.env.Health.Set("controller", "ok")
			wait.Reset()
		}
		s.waitForHeartbeat(pause)
	}
}

// waitForHeartbeat blocks until the pause elapses, a heartbeat is requested, or the server closes.
func (s *Server) waitForHeartbeat(pause time.Duration) {
	t := time.NewTimer(pause)
	defer t.Stop()
	select {
	case <-t.C:
	case <-s.env.HeartbeatRequests:
	case <-s.env.Ctx.Done():
	}
}

// registration is what this server last registered with the cluster.
type registration struct {
	known    bool
	starting bool // also true during shutdown or a disk fault; makes brokers prefer other replicas
}

func (s *Server) sendHeartbeat(registered *registration) error {
	// The timeout starts afterwards, because computing the reports of many unsettled segments can take seconds.
	beat := s.heartbeat()
	ctx, cancel := context.WithTimeout(s.env.Ctx, 5*time.Second)
	defer cancel()
	if now := (registration{true, s.env.Starting.Load() || s.serving.leaving.Load() || s.env.Disk.Err() != nil}); *registered != now {
		inst := proto.Clone(s.env.Instance).(*pb.Instance)
		inst.ProtocolVersion, inst.Starting = api.ProtocolVersion, now.starting
		if _, err := s.env.Controller.Register(ctx, &pb.RegisterRequest{ProtocolVersion: api.ProtocolVersion, Instance: inst}); err != nil {
			return err
		}
		*registered = now
	}
	res, err := s.env.Controller.Heartbeat(ctx, s.reports.encode(s.withDirIdentity(beat)))
	if err != nil {
		return s.notifyIfFenced(err)
	}
	registered.known = !res.UnknownInstance
	if s.reports.acknowledge(res.Acknowledged); s.reports.hasBacklog() {
		s.env.RequestHeartbeat()
	}
	s.scrubber.Suspect(res.SuspectObjects)
	return nil
}

// heartbeat returns the next heartbeat without its segment reports, which it brings up to date.
func (s *Server) heartbeat() *pb.HeartbeatRequest {
	health, _ := s.Health()
	for component, text := range health {
		health[component] = validText(text)
	}
	r := &pb.HeartbeatRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: s.env.Instance.Id, AppliedIndex: s.sealed.AppliedIndex(s.env.View.State().Index),
		Health: health, ResidentBytes: obs.ResidentBytes(), Draining: s.env.Draining.Load(), Wiped: s.wiped.Load(),
	}
	r.Usage = &pb.Usage{}
	r.Usage.Cpu, r.Usage.Queue = s.usage.Read()
	r.Usage.DiskUsed, r.Usage.DiskTotal = resource.DiskBytes(s.env.DataDir)
	r.Usage.SegmentBytes = uint64(s.segments.FileBytes())
	s.env.Metrics.DiskBytes.Set(float64(r.Usage.SegmentBytes))
	if !s.reports.hasBacklog() { // otherwise each part of a backlog would visit all unsettled segments
		s.env.Metrics.PendingUploads.Set(float64(s.updateReports()))
	}
	s.env.Metrics.MemoryHeld.Set(float64(s.segments.Memory.Held.Load()))
	for _, c := range s.consumers.All() {
		r.Consumers = append(r.Consumers, c.Describe())
	}
	r.Consumers = append(r.Consumers, s.consumers.FeedReports()...)
	for _, c := range r.Consumers {
		c.Error = validText(c.Error)
	}
	if samples := s.keySamples.Load(); samples != nil {
		r.KeySamples = *samples
	}
	return r
}

// validText replaces invalid UTF-8 in an error message, which can quote any bytes. gRPC does that too, but the
// heartbeats of a standalone process reach the system tables without it.
func validText(message string) string { return strings.ToValidUTF8(message, "\uFFFD") }

// runKeyStatsLoop periodically samples the keys of upsert and dedup tables, and counts the rows of
// each segment that queries no longer see. Heartbeats report both. The heartbeat goroutine must
// not compute them, because a key index can stay locked while it reads from the deep store.
func (s *Server) runKeyStatsLoop() {
	for retry.Sleep(s.env.Ctx, s.cfg.HeartbeatInterval*2) {
		samples := s.keys.SampleKeys(time.Now())
		s.keySamples.Store(&samples)
		s.keys.CountSuperseded(func(id instance.SegmentID) { s.reports.invalidate(id) })
	}
}
