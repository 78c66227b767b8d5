package tasks

import (
	"encoding/json"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Servers read segments of older schemas and configs, and derive files with today's
// indexes by themselves. This task does it once for all of them, in the deep store: new
// servers then find the indexes there, and dropped columns cost no space any more.

func init() {
	Add(&Type{Name: schema.TaskRefresh, Plan: planRefresh})
	Add(&Type{Name: schema.TaskPurge, Urgent: true}) // its plan is made for the condition
}

// Bounds of a unit of segments that are written anew one by one.
const (
	rewriteMany  = 16
	rewriteBytes = 256 << 20
)

func planRefresh(s *Scope) ([]Unit, error) {
	layouts := layoutsOf(s)
	var old []*pb.Segment
	for seg := range s.State.TableSegments(s.Table.Id) {
		if !api.Visible(seg) || seg.Status != pb.SegmentStatus_SEGMENT_DURABLE {
			continue
		}
		if seg.SchemaVersion != s.Table.SchemaVersion || layouts.at(seg) != layouts.now || borrowedKey(seg, s.Def.Config.Encryption) {
			old = append(old, seg)
		}
	}
	units := Rewrite(s.Table.Id, old, nil)
	return units[:min(len(units), s.Settings.Whole(schema.TaskMaxUnits, maxUnits))], nil
}

// borrowedKey tells a file of another table that is not known to be encrypted as this one asks: its
// versions say nothing of how that was written. Segments name keys by their ARN, which ends with the id.
func borrowedKey(seg *pb.Segment, e schema.Encryption) bool {
	return seg.FileOf != "" && e.SSE != "" && (seg.Encryption != e.SSE || !strings.HasSuffix(seg.KmsKey, e.KMSKey))
}

// Rewrite makes units of segments that are written anew one by one. Those of loads get no unit together with
// those that have their place in a partition: the log takes a swap of one kind or of the other.
func Rewrite(table uint32, segs []*pb.Segment, settings json.RawMessage) (out []Unit) {
	for i, seg := range segs {
		n := len(out)
		if n == 0 || ofOtherSource(segs[i-1], seg) || len(out[n-1].Replaces) == rewriteMany || out[n-1].Bytes+seg.Bytes > rewriteBytes {
			out = append(out, Unit{Table: table, Settings: settings})
			n++
		}
		u := &out[n-1]
		u.Replaces, u.Rows, u.Bytes = append(u.Replaces, seg.Name), u.Rows+seg.Rows, u.Bytes+seg.Bytes
	}
	return out
}

// ofOtherSource tells that only one of two segments is in the partition of SQL, or in that of loads beside a stream.
func ofOtherSource(a, b *pb.Segment) bool {
	return a.Partition != b.Partition && max(a.Partition, b.Partition) >= api.WritePartition
}

// layouts are those that the versions of a table asked for, oldest first.
type layouts struct {
	now    string
	since  []int64
	layout []string
}

// layoutOf stands for how the files of a table are written: their indexes, and their encryption.
func layoutOf(def *schema.Table) string {
	return def.Layout() + " " + def.Config.Encryption.SSE + " " + def.Config.Encryption.KMSKey
}

func layoutsOf(s *Scope) (l layouts) {
	l.now = layoutOf(s.Def)
	for v := range s.State.TableVersions(s.Table.Id) {
		old := &pb.Table{Id: s.Table.Id, Name: s.Table.Name, Type: s.Table.Type, SchemaJson: s.Table.SchemaJson, ConfigJson: v.ConfigJson,
			SchemaVersion: s.Table.SchemaVersion, ColumnIds: s.Table.ColumnIds, NextColumnId: s.Table.NextColumnId}
		layout := "" // of a config that cannot be read any more: whatever it was, it is old
		if def, err := api.DecodeTable(old); err == nil {
			layout = layoutOf(def)
		}
		l.since, l.layout = append(l.since, v.TimeMicros), append(l.layout, layout)
	}
	return l
}

// at returns the layout by which a segment was written: that of the config when it was
// committed.
func (l *layouts) at(seg *pb.Segment) string {
	for i := len(l.since) - 1; i >= 0; i-- {
		if l.since[i] <= seg.CommittedMicros || i == 0 {
			return l.layout[i]
		}
	}
	return l.now // it has had no other config
}
