package server

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/obs"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/plan/fragcodec"
	"github.com/alluviumdb/alluvium/segment"
)

// heartbeats registers this server and reports its state until it closes.
func (s *Server) heartbeats() {
	var told registration
	var wait backoff
	for s.ctx.Err() == nil {
		pause := s.cfg.HeartbeatInterval
		err := s.beat(&told)
		if err != nil && s.ctx.Err() == nil {
			s.health.set("controller", err.Error())
			pause = wait.next()
		} else {
			s.health.set("controller", "ok")
			wait.reset()
		}
		s.untilBeat(pause)
	}
}

// reportSoon makes the next heartbeat go out at once.
func (s *Server) reportSoon() {
	select {
	case s.beatNow <- struct{}{}:
	default:
	}
}

// untilBeat waits for the time of the next heartbeat, a wish for one, or the
// end.
func (s *Server) untilBeat(pause time.Duration) {
	t := time.NewTimer(pause)
	defer t.Stop()
	select {
	case <-t.C:
	case <-s.beatNow:
	case <-s.ctx.Done():
	}
}

// registration is what the cluster knows of this server.
type registration struct {
	known    bool
	starting bool // or leaving: other replicas are asked first
}

func (s *Server) beat(told *registration) error {
	ctx, cancel := context.WithTimeout(s.ctx, 5*time.Second)
	defer cancel()
	if now := (registration{true, s.claims.starting.Load() || s.claims.leaving.Load()}); *told != now {
		inst := proto.Clone(s.cfg.Instance).(*pb.Instance)
		inst.ProtocolVersion, inst.FragmentVersion, inst.Starting = api.ProtocolVersion, fragcodec.FragmentVersion, now.starting
		inst.SegmentFormat = segment.FormatVersion
		if _, err := s.cfg.Controller.Register(ctx, &pb.RegisterRequest{ProtocolVersion: api.ProtocolVersion, Instance: inst}); err != nil {
			return err
		}
		*told = now
	}
	res, err := s.cfg.Controller.Heartbeat(ctx, s.beats.shorten(s.named(s.heartbeat())))
	if err != nil {
		return s.unwanted(err)
	}
	told.known = !res.UnknownInstance
	s.beats.answered(res.Heard)
	return nil
}

func (s *Server) heartbeat() *pb.HeartbeatRequest {
	health, _ := s.Health()
	r := &pb.HeartbeatRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: s.cfg.Instance.Id, AppliedIndex: s.deletions.applied(s.view.State().Index),
		Health: health, ResidentBytes: obs.ResidentBytes(), Draining: s.draining.Load(), Wiped: s.wiped.Load(),
	}
	r.Usage = &pb.Usage{}
	r.Usage.Cpu, r.Usage.Queue = s.usage.Read()
	r.Usage.DiskUsed, r.Usage.DiskTotal = resource.DiskBytes(s.cfg.DataDir)
	failures := s.failures()
	var disk, pending float64
	for _, h := range s.set.all() {
		info := h.snapshot()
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
			sr.Layout = s.reportedLayout(info)
		}
		if info.Sealed {
			sr.Layout = info.Meta.Layout
			disk += float64(info.Bytes)
			if seg := s.view.State().Segment(info.TableID, info.Name); seg != nil && seg.Status == pb.SegmentStatus_SEGMENT_COMMITTED {
				pending++
			}
		}
		r.Segments = append(r.Segments, sr)
	}
	for name, err := range failures {
		r.Segments = append(r.Segments, &pb.SegmentReport{Name: name, State: stateError, Error: err.Error()})
	}
	r.Usage.SegmentBytes = proto.Uint64(uint64(disk))
	s.metrics.diskBytes.Set(disk)
	s.metrics.pendingUploads.Set(pending)
	s.metrics.memoryHeld.Set(float64(s.memory.held.Load()))
	for _, c := range s.tables.allConsumers() {
		r.Consumers = append(r.Consumers, c.describe())
	}
	for _, rt := range s.tables.runtimes() {
		r.Consumers = append(r.Consumers, rt.describeFed()...)
	}
	return r
}
