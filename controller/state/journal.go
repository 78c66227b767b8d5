package state

import (
	"bufio"
	"fmt"
	"io"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// JournalWriter writes commands one behind the other, in the form of a snapshot:
// with the state before the first of them they give the state after the last.
type JournalWriter struct{ w *snapshotWriter }

// NewJournalWriter begins a journal of the commands with indexes after from, up to
// to, of a cluster.
func NewJournalWriter(w io.Writer, cluster string, from, to uint64) *JournalWriter {
	j := &JournalWriter{&snapshotWriter{w: bufio.NewWriterSize(w, 1<<16)}}
	j.w.put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Header{Header: &pb.SnapshotHeader{
		Version: 1, Index: to, After: from, ClusterId: cluster,
	}}})
	return j
}

// Add writes the command at an index.
func (j *JournalWriter) Add(index uint64, cmd *pb.Command) error {
	raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(cmd)
	if err != nil {
		return err
	}
	j.w.put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Entry{Entry: &pb.JournalEntry{Index: index, Command: raw}}})
	return j.w.err
}

// Close writes the end. It does not close the writer below.
func (j *JournalWriter) Close() error {
	j.w.trailer()
	_, err := j.w.finish()
	return err
}

// Replay returns the state after the commands of a journal, which begins at the
// state's index or before. open makes the commands readable that were sealed.
func (s *State) Replay(r io.Reader, open func(*pb.Command)) (*State, error) {
	in := newSnapshotReader(r)
	head, err := in.next()
	if err != nil {
		return nil, err
	}
	h := head.GetHeader()
	if h == nil || h.After > s.Index || h.ClusterId != s.ClusterID && s.ClusterID != "" {
		return nil, fmt.Errorf("%w: the journal does not continue from index %d", ErrSnapshot, s.Index)
	}
	for {
		before := in.crc
		rec, err := in.next()
		if err != nil {
			return nil, err
		}
		if end := rec.GetTrailer(); end != nil {
			if end.Crc != before || end.Records != in.records-1 {
				return nil, fmt.Errorf("%w: journal checksum or record count mismatch", ErrSnapshot)
			}
			next := *s
			next.Index = max(s.Index, h.Index)
			return &next, nil
		}
		if rec.GetEntry() == nil {
			return nil, fmt.Errorf("%w: the journal contains a record that is not a log entry", ErrSnapshot)
		}
		cmd := &pb.Command{}
		if err := proto.Unmarshal(rec.GetEntry().Command, cmd); err != nil {
			return nil, fmt.Errorf("%w: invalid command in a log entry: %w", ErrSnapshot, err)
		}
		index := rec.GetEntry().Index
		if index <= s.Index {
			continue
		}
		if err := CheckVersion(index, cmd); err != nil {
			return nil, err
		}
		open(cmd)
		s, _ = s.Apply(index, cmd)
	}
}

// MapSecrets puts other values in the place of all secrets in a message, which belongs
// to the caller: those of streams, and what checks the passwords of users.
func MapSecrets(m proto.Message, f func(string) string) { mapSecrets(m.ProtoReflect(), f) }

func mapSecrets(m protoreflect.Message, f func(string) string) {
	m.Range(func(d protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case d.IsMap() && d.Name() == "secrets":
			v.Map().Range(func(k protoreflect.MapKey, secret protoreflect.Value) bool {
				v.Map().Set(k, protoreflect.ValueOfString(f(secret.String())))
				return true
			})
		case d.Name() == "scram_verifier":
			m.Set(d, protoreflect.ValueOfString(f(v.String())))
		case d.Message() == nil || d.IsMap():
		case d.IsList():
			for i := range v.List().Len() {
				mapSecrets(v.List().Get(i).Message(), f)
			}
		default:
			mapSecrets(v.Message(), f)
		}
		return true
	})
}

// WithSecrets returns the state with other values in the place of all secrets, as
// MapSecrets has them. The answers of earlier commands, which may hold some, are left out of it;
// that the commands were applied stays known.
func (s *State) WithSecrets(f func(string) string) *State {
	out := *s
	for k, tab := range s.tables.all("") {
		secrets := api.TableSecrets(tab)
		tab = clone(api.WithoutSecrets(tab))
		tab.Secrets = secrets
		MapSecrets(tab, f)
		out.tables.set(k, tab)
	}
	for k, v := range s.versions.all("") {
		if shown := shownVersion(v); shown != v { // a rollback takes the secrets of today
			out.versions.set(k, shown)
		}
	}
	for k, u := range s.users.all("") {
		u = clone(u)
		MapSecrets(u, f)
		out.users.set(k, u)
	}
	for k, a := range s.answers.all("") {
		out.answers.set(k, &pb.Answer{Key: a.Key, Index: a.Index, Code: a.Code, Error: a.Error})
	}
	return &out
}

// Founded returns the state as the first one of a new cluster: no instance is
// known, so that no segment has a place.
func (s *State) Founded(clusterID string) *State {
	t := newTx(s, s.Index, &pb.Command{})
	t.succeed(clusterID)
	t.instances = table[*pb.Instance]{}
	t.settings.delete(api.SettingRecoveredFrom) // no server may join with its data
	for seg := range s.Segments() {
		if len(seg.Replicas) == 0 && len(seg.Serving) == 0 && seg.ShownRows == 0 {
			continue
		}
		seg = clone(seg)
		seg.Replicas, seg.Serving, seg.ShownRows = nil, nil, 0
		t.segments.set(seg)
	}
	return &t.State
}
