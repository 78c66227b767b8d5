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

// The values of alluvium.retention.doubtful, the policy for segments with implausible timestamps.
const (
	doubtfulKeep    = "keep"    // retain them
	doubtfulArrival = "arrival" // expire them by arrival time
	doubtfulDelete  = "delete"  // trust their timestamps
)

func checkDoubtful(v string) error {
	switch v {
	case doubtfulKeep, doubtfulArrival, doubtfulDelete:
		return nil
	}
	return fmt.Errorf("must be %s, %s or %s, not %q", doubtfulKeep, doubtfulArrival, doubtfulDelete, v)
}

// expire deletes the segments whose rows are all past their table's retention, and counts the
// segments that cannot expire.
func (c *gcService) expire(ctx context.Context) error {
	st := c.Cluster.State()
	doubtful := doubts{}
	for tab := range st.Tables() {
		def, err := api.DecodeTable(tab)
		if err != nil || def.Config.Retention == 0 {
			continue
		}
		names, kept := expired(st, def, c.Now(), st.Setting(settingDoubtful))
		doubtful.add(tab.Name, kept)
		if names, err = c.Boundaries.coverExpired(ctx, tab, names); err != nil {
			return err
		}
		if len(names) > 0 {
			if err := c.expireNoted(ctx, st, tab, names); err != nil {
				return err
			}
		}
	}
	if old := c.doubts.Swap(&doubtful); doubtful.segments > 0 && (old == nil || old.segments != doubtful.segments) {
		c.Log.Warn("retention cannot expire some segments", "segments", doubtful.segments, "first", doubtful.first)
	}
	return nil
}

// doubts summarizes the segments that the last retention pass could not expire.
type doubts struct {
	segments int
	first    string // table and reason of the first one
}

func (d *doubts) add(table string, kept []string) {
	if len(kept) > 0 && d.first == "" {
		d.first = table + ": " + kept[0]
	}
	d.segments += len(kept)
}

// count returns the number of segments. d may be nil.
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

// expired returns the committed segments that are past retention, and a reason for each segment
// that cannot expire.
func expired(st *state.State, def *schema.Table, now time.Time, doubtful string) (names, kept []string) {
	oldest := now.Add(-def.Config.Retention).UnixMicro()
	// Upsert and dedup partitions expire in order. Otherwise superseded rows could reappear.
	together, stays := def.Config.Together(), map[uint32]bool{}
	blocked := map[uint32]bool{} // partitions blocked by a reported segment
	for seg := range st.TableSegments(def.ID) {
		if seg.Status != pb.SegmentStatus_SEGMENT_COMMITTED && seg.Status != pb.SegmentStatus_SEGMENT_DURABLE {
			continue
		}
		if !api.Visible(seg) {
			continue // staged or retired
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

// judge reports whether a segment is older than oldest and, if not, why its timestamps are
// implausible.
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

// ageOf returns the time in microseconds from which retention counts, or false if the segment never
// expires. That is normally its newest row. Without a time range it is the seal time, and if only
// the minimum is implausible, no earlier than the arrival.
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

// oldestFirst rejects deleting a segment of an upsert or dedup table before the older ones in its
// partition, because superseded rows would reappear.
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

// retentionHealth describes the segments that cannot expire, or returns "ok".
func (c *gcService) retentionHealth() string { return c.doubts.Load().health() }

// numUnexpirable returns the number of segments that the last retention pass could not expire.
func (c *gcService) numUnexpirable() int { return c.doubts.Load().count() }
