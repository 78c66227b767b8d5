package state

import (
	"fmt"
	"io"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/controller/state/recordio"
)

// Replay applies a journal (an archived range of Raft log entries) that starts at or before
// s.Index, and returns the resulting state. accept sees each command first, and may modify it. If
// accept returns false, Replay returns the state before that command.
func (s *State) Replay(r io.Reader, accept func(*pb.Command) bool) (*State, error) {
	stopped := false
	end, err := ReadJournal(r, s.ClusterID, s.Index, func(index uint64, cmd *pb.Command) {
		if stopped = stopped || !accept(cmd); !stopped {
			s, _ = s.ApplyEntry(index, cmd)
		}
	})
	if err != nil {
		return nil, err
	}
	next := *s
	if !stopped {
		next.Index = max(s.Index, end)
	}
	return &next, nil
}

// ReadJournal visits the commands of a cluster's journal that follow the log index after, and returns
// the index at which the journal ends.
func ReadJournal(r io.Reader, cluster string, after uint64, visit func(index uint64, cmd *pb.Command)) (end uint64, err error) {
	in := recordio.NewReader(r)
	head, err := in.Next()
	if err != nil {
		return 0, err
	}
	h := head.GetHeader()
	if h == nil || h.After > after || h.ClusterId != cluster && cluster != "" {
		return 0, fmt.Errorf("%w: the journal does not continue from index %d", recordio.ErrSnapshot, after)
	}
	for {
		rec, err := in.Next()
		if err != nil {
			return 0, err
		}
		if trailer := rec.GetTrailer(); trailer != nil {
			if !in.Matches(trailer) {
				return 0, fmt.Errorf("%w: journal checksum or record count mismatch", recordio.ErrSnapshot)
			}
			return h.Index, nil
		}
		if rec.GetEntry() == nil {
			return 0, fmt.Errorf("%w: the journal contains a record that is not a log entry", recordio.ErrSnapshot)
		}
		cmd := &pb.Command{}
		if err := proto.Unmarshal(rec.GetEntry().Command, cmd); err != nil {
			return 0, fmt.Errorf("%w: invalid command in a log entry: %w", recordio.ErrSnapshot, err)
		}
		index := rec.GetEntry().Index
		if index <= after {
			continue
		}
		if err := cmdversion.Check(index, cmd); err != nil {
			return 0, err
		}
		visit(index, cmd)
	}
}

// ForNewCluster returns s as the initial state of a new cluster, with no instances and no segments
// assigned.
func (s *State) ForNewCluster(clusterID string) *State {
	t := newTx(s, s.Index, &pb.Command{})
	t.renameCluster(clusterID)
	t.instances = sortedMap[*pb.Instance]{}
	// Clear the setting that lets servers of an earlier cluster join with their existing data.
	t.settings.Delete(clusterstate.SettingRecoveredFrom)
	for seg := range s.Segments() {
		if len(seg.Replicas) == 0 && len(seg.Serving) == 0 && seg.ReadWatermark == 0 {
			continue
		}
		seg = clone(seg)
		seg.Replicas, seg.Serving, seg.Leaving, seg.ReadWatermark = nil, nil, nil, 0
		t.segments.Set(seg)
	}
	return &t.State
}
