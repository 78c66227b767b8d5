package tasks

import (
	"encoding/json"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Servers build missing indexes for old segments locally. The refresh task rewrites such segments
// in the deep store, so that new servers need not repeat that work and dropped columns take no
// space.

func init() {
	Add(&Type{Name: schema.TaskRefresh, Plan: planRefresh})
	// This type has no Plan function, because each purge request plans its own subtasks from its
	// predicate.
	Add(&Type{Name: schema.TaskPurge, Urgent: true})
}

// Limits of one rewrite subtask.
const (
	maxRewriteInputs = 16
	rewriteBytes     = 256 << 20
)

func planRefresh(s *Scope) ([]Subtask, error) {
	layouts := layoutsOf(s)
	var old []*pb.Segment
	for seg := range s.State.TableSegments(s.Table.Id) {
		if !clusterstate.Visible(seg) || seg.Status != pb.SegmentStatus_SEGMENT_DURABLE {
			continue
		}
		oldSchema := seg.SchemaVersion != s.Table.SchemaVersion && !s.Table.Temporal // history keeps its schema
		if oldSchema || layouts.at(seg) != layouts.now || sharedFileHasOtherKey(seg, s.Def.Config.Encryption) {
			old = append(old, seg)
		}
	}
	subtasks := Rewrite(s.Table.Id, old, nil)
	return subtasks[:min(len(subtasks), s.Settings.Int(schema.TaskMaxSubtasks, maxSubtasks))], nil
}

// sharedFileHasOtherKey reports whether seg shares another table's file whose S3 encryption may differ from
// e. This table's config history does not show how that file was encrypted, so the segment's
// metadata is compared directly. Keys are compared by suffix, because a key's ARN ends with its ID.
func sharedFileHasOtherKey(seg *pb.Segment, e schema.Encryption) bool {
	return seg.FileOf != "" && e.SSE != "" && (seg.Encryption != e.SSE || !strings.HasSuffix(seg.KmsKey, e.KMSKey))
}

// Rewrite returns subtasks that rewrite each segment without merging it with others. Segments from
// batch loads, streams and SQL writes go to separate subtasks, because the state machine does not
// let one subtask replace batch-loaded segments together with other kinds.
func Rewrite(table uint32, segs []*pb.Segment, settings json.RawMessage) (out []Subtask) {
	for i, seg := range segs {
		n := len(out)
		if n == 0 || haveDifferentSources(segs[i-1], seg) || len(out[n-1].Replaces) == maxRewriteInputs || out[n-1].Bytes+seg.Bytes > rewriteBytes {
			out = append(out, Subtask{Table: table, Settings: settings})
			n++
		}
		s := &out[n-1]
		s.Replaces, s.Rows, s.Bytes = append(s.Replaces, seg.Name), s.Rows+seg.Rows, s.Bytes+seg.Bytes
	}
	return out
}

// haveDifferentSources reports whether segments a and b are in different partitions, at least one of which
// holds SQL writes or batch loads instead of stream records.
func haveDifferentSources(a, b *pb.Segment) bool {
	return a.Partition != b.Partition && max(a.Partition, b.Partition) >= clusterstate.WritePartition
}

// layouts is the history of a table's index and encryption configs (see layoutOf), oldest first.
type layouts struct {
	now    string
	since  []int64
	layout []string
}

// layoutOf returns a fingerprint of a table's index and S3 encryption config.
func layoutOf(def *schema.Table) string {
	return def.Layout() + " " + def.Config.Encryption.SSE + " " + def.Config.Encryption.KMSKey
}

func layoutsOf(s *Scope) (l layouts) {
	l.now = layoutOf(s.Def)
	for v := range s.State.TableVersions(s.Table.Id) {
		old := &pb.Table{Id: s.Table.Id, Name: s.Table.Name, Type: s.Table.Type, Schema: s.Table.Schema, ConfigJson: v.ConfigJson}
		layout := "" // an unparsable config counts as outdated
		if def, err := clusterstate.DecodeTable(old); err == nil {
			layout = layoutOf(def)
		}
		l.since, l.layout = append(l.since, v.TimeMicros), append(l.layout, layout)
	}
	return l
}

// at returns the fingerprint (see layoutOf) of the table config that was in effect when seg was
// committed.
func (l *layouts) at(seg *pb.Segment) string {
	for i := len(l.since) - 1; i >= 0; i-- {
		if l.since[i] <= seg.CommittedMicros || i == 0 {
			return l.layout[i]
		}
	}
	return l.now // the table's config has never changed
}
