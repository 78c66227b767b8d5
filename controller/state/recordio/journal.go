package recordio

import (
	"io"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
)

// JournalWriter writes a sequence of commands in the snapshot file format, for State.Replay.
type JournalWriter struct{ w *Writer }

// NewJournalWriter starts a journal of the commands in (from, to].
func NewJournalWriter(w io.Writer, cluster string, from, to uint64) *JournalWriter {
	j := &JournalWriter{NewWriter(w)}
	j.w.Put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Header{Header: &pb.SnapshotHeader{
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
	j.w.Put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Entry{Entry: &pb.JournalEntry{Index: index, Command: raw}}})
	return j.w.Err()
}

// Close writes the trailer. It does not close the underlying writer.
func (j *JournalWriter) Close() error {
	_, err := j.w.Finish()
	return err
}
