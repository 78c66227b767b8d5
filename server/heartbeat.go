package server

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/obs"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// runHeartbeatLoop registers this server and reports its state until it closes.
func (s *Server) runHeartbeatLoop() {
	var told registration
	var wait backoff
	for s.env.ctx.Err() == nil {
		pause := s.cfg.HeartbeatInterval
		err := s.sendHeartbeat(&told)
		if err != nil && s.env.ctx.Err() == nil {
			s.env.health.set("controller", err.Error())
			pause = wait.next()
		} else {
			s.env.health.set("controller", "ok")
			wait.reset()
		}
		s.waitForHeartbeat(pause)
	}
}

// requestHeartbeat triggers a heartbeat without blocking.
func (e *serverEnv) requestHeartbeat() {
	select {
	case e.heartbeatRequests <- struct{}{}:
	default:
	}
}

// waitForHeartbeat blocks until the pause elapses, a heartbeat is requested, or the server closes.
func (s *Server) waitForHeartbeat(pause time.Duration) {
	t := time.NewTimer(pause)
	defer t.Stop()
	select {
	case <-t.C:
	case <-s.env.heartbeatRequests:
	case <-s.env.ctx.Done():
	}
}

// registration is what this server last registered with the cluster.
type registration struct {
	known    bool
	starting bool // also set while leaving; brokers prefer other replicas
}

func (s *Server) sendHeartbeat(told *registration) error {
	ctx, cancel := context.WithTimeout(s.env.ctx, 5*time.Second)
	defer cancel()
	if now := (registration{true, s.env.starting.Load() || s.serving.leaving.Load()}); *told != now {
		inst := proto.Clone(s.env.Instance).(*pb.Instance)
		inst.ProtocolVersion, inst.FragmentVersion, inst.Starting = api.ProtocolVersion, plan.FragmentVersion, now.starting
		inst.SegmentFormat = segment.FormatVersion
		if _, err := s.env.Controller.Register(ctx, &pb.RegisterRequest{ProtocolVersion: api.ProtocolVersion, Instance: inst}); err != nil {
			return err
		}
		*told = now
	}
	res, err := s.env.Controller.Heartbeat(ctx, s.deltas.encode(s.withDirIdentity(s.heartbeat())))
	if err != nil {
		return s.notifyIfFenced(err)
	}
	told.known = !res.UnknownInstance
	s.deltas.acknowledge(res.Heard)
	return nil
}

func (s *Server) heartbeat() *pb.HeartbeatRequest {
	health, _ := s.Health()
	r := &pb.HeartbeatRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: s.env.Instance.Id, AppliedIndex: s.sealed.appliedIndex(s.env.view.State().Index),
		Health: health, ResidentBytes: obs.ResidentBytes(), Draining: s.env.draining.Load(), Wiped: s.wiped.Load(),
	}
	r.Usage = &pb.Usage{}
	r.Usage.Cpu, r.Usage.Queue = s.usage.Read()
	r.Usage.DiskUsed, r.Usage.DiskTotal = resource.DiskBytes(s.env.DataDir)
	failures := s.failures()
	var disk, pending float64
	for _, h := range s.segments.all() {
		info := h.info()
		sr := &pb.SegmentReport{Name: info.Name, State: h.reportedState(info.State), Bytes: info.Bytes, SupersededRows: h.superseded.Load()}
		if info.Meta != nil {
			sr.Rows = uint64(info.Meta.NumDocs)
		}
		if info.Err != nil {
			sr.Error = info.Err.Error()
		} else if err := failures[info.Name]; err != nil {
			sr.Error = err.Error()
		} else if sr.State != info.State && sr.State == stateError {
			sr.Error = "could not write the rows to disk; this replica holds them only in memory"
		}
		delete(failures, info.Name)
		if info.Remote {
			sr.Layout = s.sealed.reportedLayout(info)
		}
		if info.Sealed {
			sr.Layout = info.Meta.Layout
			disk += float64(info.Bytes)
			if seg := s.env.view.State().Segment(info.TableID, info.Name); seg != nil && seg.Status == pb.SegmentStatus_SEGMENT_COMMITTED {
				pending++
			}
		}
		r.Segments = append(r.Segments, sr)
	}
	for name, err := range failures {
		r.Segments = append(r.Segments, &pb.SegmentReport{Name: name, State: stateError, Error: err.Error()})
	}
	r.Usage.SegmentBytes = proto.Uint64(uint64(disk))
	s.env.metrics.diskBytes.Set(disk)
	s.env.metrics.pendingUploads.Set(pending)
	s.env.metrics.memoryHeld.Set(float64(s.segments.memory.held.Load()))
	for _, c := range s.consumers.allConsumers() {
		r.Consumers = append(r.Consumers, c.describe())
	}
	r.Consumers = append(r.Consumers, s.consumers.feedReports()...)
	return r
}
