package controller

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// The values of the setting alluvium.retention.doubtful: what becomes of
// segments whose times cannot be right.
const (
	doubtfulKeep    = "keep"    // they stay until somebody decides
	doubtfulArrival = "arrival" // they expire as if their rows were of the time when they arrived
	doubtfulDelete  = "delete"  // their times are believed all the same
)

func checkDoubtful(v string) error {
	switch v {
	case doubtfulKeep, doubtfulArrival, doubtfulDelete:
		return nil
	}
	return fmt.Errorf("must be %s, %s or %s, not %q", doubtfulKeep, doubtfulArrival, doubtfulDelete, v)
}

// expire drops the segments whose rows are all older than their table's
// retention, and counts those that it keeps because their times are in doubt.
func (c *Controller) expire(ctx context.Context) error {
	st := c.State()
	doubtful := doubts{}
	for tab := range st.Tables() {
		def, err := api.DecodeTable(tab)
		if err != nil || def.Config.Retention == 0 {
			continue
		}
		names, kept := expired(st, def, c.cfg.Now(), st.Setting(settingDoubtful))
		doubtful.add(tab.Name, kept)
		if names, err = c.coverExpired(ctx, tab, names); err != nil {
			return err
		}
		if len(names) > 0 {
			if err := c.expireNoted(ctx, st, tab, names); err != nil {
				return err
			}
		}
	}
	if old := c.doubts.Swap(&doubtful); doubtful.segments > 0 && (old == nil || old.segments != doubtful.segments) {
		c.log.Warn("retention cannot expire some segments", "segments", doubtful.segments, "first", doubtful.first)
	}
	return nil
}

// doubts are the segments that retention keeps because of their times, as of
// the last look.
type doubts struct {
	segments int
	first    string // the table and reason of one
}

func (d *doubts) add(table string, kept []string) {
	if len(kept) > 0 && d.first == "" {
		d.first = table + ": " + kept[0]
	}
	d.segments += len(kept)
}

// count returns the number of segments, 0 before the first look.
func (d *doubts) count() int {
	if d == nil {
		return 0
	}
	return d.segments
}

// health is the text for /health.
func (d *doubts) health() string {
	if d.count() == 0 {
		return "ok"
	}
	return fmt.Sprintf("%d segments are retained although they may be past the retention period (%s); see system.segments for details; cluster setting %s controls how segments with implausible timestamps expire", d.segments, d.first, settingDoubtful)
}

// expired returns the committed segments of a table that hold only rows older
// than its retention, and why others are kept that may.
func expired(st *state.State, def *schema.Table, now time.Time, doubtful string) (names, kept []string) {
	oldest := now.Add(-def.Config.Retention).UnixMicro()
	// Where rows replace others a partition loses its oldest rows first: else rows that
	// were replaced would outlive those that took their place.
	together, stays := def.Config.Together(), map[uint32]bool{}
	blocked := map[uint32]bool{} // partitions that stay because of a segment that is reported
	for seg := range st.TableSegments(def.ID) {
		if seg.Status != pb.SegmentStatus_SEGMENT_COMMITTED && seg.Status != pb.SegmentStatus_SEGMENT_DURABLE {
			continue
		}
		if !api.Visible(seg) {
			continue // its load decides
		}
		expires, doubt := judge(def, seg, oldest, doubtful)
		doubt = cmp.Or(doubt, api.RetentionObstacle(def, seg, now.UnixMicro()))
		switch {
		case together && stays[seg.Partition]:
			if expires && blocked[seg.Partition] {
				kept = append(kept, "an older segment of the partition cannot be expired")
			}
		case expires:
			names = append(names, seg.Name)
		case doubt != "":
			kept = append(kept, doubt)
			stays[seg.Partition], blocked[seg.Partition] = true, true
		default:
			stays[seg.Partition] = true
		}
	}
	return names, kept
}

// judge tells whether a segment is older than a time, and if not, whether that
// is so only because its times are in doubt.
func judge(def *schema.Table, seg *pb.Segment, oldest int64, doubtful string) (expires bool, doubt string) {
	doubt = api.DoubtfulTimes(def, seg)
	if newest, ok := ageOf(def, seg, doubt != "", doubtful); ok && newest < oldest {
		return true, ""
	}
	if doubtful == doubtfulDelete {
		doubt = ""
	}
	return false, doubt
}

// ageOf returns the time in µs that decides when a segment expires: that of its
// newest row. A segment without a range of times, such as one with textual
// times, is as old as its end; one of whose rows only some have impossible times
// is no older than its arrival. false means that it does not expire.
func ageOf(def *schema.Table, seg *pb.Segment, doubt bool, doubtful string) (int64, bool) {
	oldest, newest, ok := api.SegmentTimes(def, seg)
	arrived := api.Arrived(seg)
	switch {
	case !ok:
		return seg.EndedMicros, def.Schema.Index(def.Config.TimeColumn) >= 0 && seg.EndedMicros > 0
	case !doubt || doubtful == doubtfulDelete:
		return newest, true
	case doubtful == doubtfulArrival:
		return arrived, arrived > 0
	case api.PossibleTime(newest) && !api.PossibleTime(oldest):
		return max(newest, arrived), arrived > 0
	}
	return 0, false
}

// oldestFirst refuses to delete segments by hand before older ones of their partition where rows replace others:
// rows that were replaced would show again.
func oldestFirst(st *state.State, tab *pb.Table, names []string) error {
	def, err := api.DecodeTable(tab)
	if err != nil || !def.Config.Together() {
		return err
	}
	goes, stays := map[string]bool{}, map[uint32]string{}
	for _, name := range names {
		goes[name] = true
	}
	for seg := range st.TableSegments(tab.Id) {
		switch older := stays[seg.Partition]; {
		case !api.Visible(seg):
		case !goes[seg.Name]:
			stays[seg.Partition] = seg.Name
		case older != "":
			return conflict("cannot delete segment %s before the older segment %s, because superseded rows would reappear: delete both, or send records with deleteRecordColumn set", seg.Name, older)
		}
	}
	return nil
}
