package recordio

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

func TestCorruptionIsDetected(t *testing.T) {
	var file bytes.Buffer
	w := NewWriter(&file)
	w.Put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Header{Header: &pb.SnapshotHeader{ClusterId: "c"}}})
	if n, err := w.Finish(); err != nil || n != int64(file.Len()) {
		t.Fatalf("Finish = %d, %v", n, err)
	}
	verify := func(b []byte) error { return NewReader(bytes.NewReader(b)).VerifyRest() }
	if err := verify(file.Bytes()); err != nil {
		t.Fatal(err)
	}
	for i := range file.Len() {
		b := bytes.Clone(file.Bytes())
		b[i] ^= 1
		want := ErrSnapshot
		if i < len(magic) {
			want = ErrFormat
		}
		if !errors.Is(verify(b), want) || !errors.Is(verify(b[:i]), ErrSnapshot) {
			t.Errorf("a flipped bit or a truncation at byte %d is accepted", i)
		}
	}
}

func TestLargeRecordIsReadable(t *testing.T) {
	var file bytes.Buffer
	w := NewWriter(&file)
	w.Put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Header{Header: &pb.SnapshotHeader{ClusterId: strings.Repeat("c", 65<<20)}}})
	_, err := w.Finish()
	if err := errors.Join(err, NewReader(&file).VerifyRest()); err != nil {
		t.Error(err)
	}
}
