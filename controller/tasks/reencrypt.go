package tasks

import (
	"cmp"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// After a key change, existing segments still need the old key. The re-encryption task rewrites
// them so that it can be retired. It runs automatically if the cluster encrypts, and otherwise (S3
// encryption only) on request.

func init() {
	Add(&Type{Name: schema.TaskReencrypt, Plan: planReencrypt, Always: func(s *Scope) bool {
		encrypts, _ := clusterstate.Encrypts(s.State.Instances())
		return encrypts
	}})
}

func planReencrypt(s *Scope) ([]Subtask, error) {
	if s.Table.Disabled.GetCode() == clusterstate.TableLocked {
		return nil, nil
	}
	e := s.Def.Config.Encryption
	if e.Key == "" {
		var err error
		if e.Key, err = clusterstate.ClusterKey(s.State.Instances()); err != nil {
			// The nodes disagree on the cluster key, so a worker might encrypt with the wrong key.
			return nil, err
		}
	}
	var since int64
	if e.SSE != "" {
		since = changedAt(s.State, s.Table, func(e schema.Encryption) string { return e.SSE + " " + e.KMSKey })
	}
	var old []*pb.Segment
	for seg := range s.State.TableSegments(s.Table.Id) {
		if clusterstate.Visible(seg) && seg.Status == pb.SegmentStatus_SEGMENT_DURABLE && seg.Uri != "" && !encryptedAs(seg, e, since) {
			old = append(old, seg)
		}
	}
	subtasks := Rewrite(s.Table.Id, old, nil)
	return subtasks[:min(len(subtasks), s.Settings.Int(schema.TaskMaxSubtasks, maxSubtasks))], nil
}

// encryptedAs reports whether seg is encrypted as the config e requires. since is the time, in Unix
// microseconds, at which e took effect. If e names its KMS key by an alias, which cannot be
// compared with the segment's key ARN, seg matches if this table wrote the file at or after since.
func encryptedAs(seg *pb.Segment, e schema.Encryption, since int64) bool {
	switch {
	case seg.EncryptedBy != e.Key, seg.Encryption != e.SSE:
		return false
	case seg.KmsKey == "":
		return true
	case clusterstate.NamesKMSKey(e):
		return strings.HasSuffix(seg.KmsKey, e.KMSKey)
	}
	return seg.FileOf == "" && seg.CommittedMicros >= since
}

// KeyChangedAt returns the time of a table's last known key change in Unix microseconds, or 0.
func KeyChangedAt(st *state.State, tab *pb.Table) int64 {
	return changedAt(st, tab, func(e schema.Encryption) string { return e.Key })
}

// changedAt returns when a setting in a table's encryption config last changed, in Unix
// microseconds, or 0 if no change is known. The function part selects the setting.
func changedAt(st *state.State, tab *pb.Table, part func(schema.Encryption) string) (micros int64) {
	now := part(clusterstate.Encryption(tab.ConfigJson))
	for _, v := range slices.Backward(slices.Collect(st.TableVersions(tab.Id))) {
		if part(clusterstate.Encryption(v.ConfigJson)) != now {
			return cmp.Or(micros, v.TimeMicros)
		}
		micros = v.TimeMicros
	}
	return 0
}

// EncryptionChanged reports whether the table's encryption config has changed since the attempt l
// began.
func EncryptionChanged(st *state.State, l *pb.Load) bool {
	tab := st.Table(l.TableId)
	if tab == nil || tab.Version == l.TableVersion {
		return false
	}
	then := st.TableVersion(tab.Id, l.TableVersion)
	return clusterstate.Encryption(then.GetConfigJson()) != clusterstate.Encryption(tab.ConfigJson)
}
