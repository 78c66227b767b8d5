package tasks

import (
	"bytes"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestEncryptedAs(t *testing.T) {
	const arn = "arn:aws:kms:eu-west-1:111122223333:key/one"
	f := func(seg *pb.Segment, e schema.Encryption, want bool) {
		t.Helper()
		if got := encryptedAs(seg, e, 100); got != want {
			t.Errorf("%v, asked is %+v: %v", seg, e, got)
		}
	}
	byS3 := func(at int64, fileOf string) *pb.Segment {
		return &pb.Segment{Encryption: "aws:kms", KmsKey: arn, CommittedMicros: at, FileOf: fileOf}
	}
	f(&pb.Segment{}, schema.Encryption{}, true)
	f(&pb.Segment{}, schema.Encryption{Key: "file:a"}, false)
	f(&pb.Segment{EncryptedBy: "file:a"}, schema.Encryption{Key: "file:a"}, true)
	f(&pb.Segment{EncryptedBy: "file:a"}, schema.Encryption{Key: "file:b"}, false)
	f(&pb.Segment{EncryptedBy: "file:a"}, schema.Encryption{Key: "file:a", SSE: "AES256"}, false)
	f(byS3(1, "other"), schema.Encryption{SSE: "aws:kms", KMSKey: "one"}, true)
	f(byS3(200, ""), schema.Encryption{SSE: "aws:kms", KMSKey: "two"}, false)
	f(byS3(99, ""), schema.Encryption{SSE: "aws:kms", KMSKey: "alias/a"}, false)
	f(byS3(100, ""), schema.Encryption{SSE: "aws:kms", KMSKey: "alias/a"}, true)
	f(byS3(100, "other"), schema.Encryption{SSE: "aws:kms", KMSKey: "alias/a"}, false)
}

func TestEncryptionChanged(t *testing.T) {
	st := offline(t, `{}`)
	first := st.Table(1).ConfigJson
	change := func(at int64, more string) *pb.Load {
		t.Helper()
		cmd := &pb.Command{TimeMicros: at, Body: &pb.Command_UpdateTable{UpdateTable: &pb.UpdateTable{TableId: 1, ExpectedVersion: st.Table(1).Version,
			ConfigJson: bytes.Replace(first, []byte(`{`), []byte(`{`+more+`,`), 1)}}}
		next, res := st.Apply(st.Index+1, cmd)
		if err := res.Err(); err != nil {
			t.Fatal(err)
		}
		st = next
		return &pb.Load{TableId: 1, TableVersion: st.Table(1).Version}
	}
	before := change(day(2), `"metadata":{}`)
	if at := KeyChangedAt(st, st.Table(1)); at != 0 {
		t.Errorf("a table that never had a key got it at %d", at)
	}
	after := change(day(3), `"encryptionConfig":{"key":"file:a"}`)
	change(day(4), `"encryptionConfig":{"key":"file:a"},"metadata":{}`)
	if !EncryptionChanged(st, before) || EncryptionChanged(st, after) || KeyChangedAt(st, st.Table(1)) != day(3) {
		t.Errorf("attempt before the key change: %v, after it: %v; changed at %d",
			EncryptionChanged(st, before), EncryptionChanged(st, after), KeyChangedAt(st, st.Table(1)))
	}
}
