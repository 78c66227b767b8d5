package kpl

import (
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"strings"
	"testing"
)

// sealed makes an aggregate of any message.
func sealed(message string) []byte {
	sum := md5.Sum([]byte(message))
	return append([]byte(magic+message), sum[:]...)
}

func text(records []Record, err error) string {
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%s", records)
}

func TestUnpack(t *testing.T) {
	f := func(data []byte, want string) {
		t.Helper()
		if got := text(Unpack(nil, data)); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", data, got, want)
		}
	}
	// As AWS's aws-kinesis-agg for Python wrote it.
	theirs, err := hex.DecodeString("f3899ac20a03616e6e0a03626f62120137120234321a0d080010001a077b226e223a317d1a06080110011a001a0d080010001a077b226e223a337d90ce95aa167d952c58e1084d6b335483")
	if err != nil {
		t.Fatal(err)
	}
	f(theirs, `[{ann 7 {"n":1}} {bob 42 } {ann 7 {"n":3}}]`)
	f(sealed(""), "[]")
	f(sealed("\x1a\x05\x08\x00\x1a\x01x\x0a\x01k"), "[{k  x}]")                 // the table comes last
	f(sealed("\x0a\x01k\x1a\x07\x08\x00\x1a\x01x\x22\x00\x28\x01"), "[{k  x}]") // tags, and a field of the future
	f([]byte("{}"), "too short")
	f(theirs[:len(theirs)-1], "checksum")
	f(sealed("\x0a\x05k"), "not a valid Protobuf message")
	f(sealed("\x0a\x01k\x1a\x05\x08\x01\x1a\x01x"), "key index 1 is out of range")
	f(sealed("\x0a\x01k\x1a\x07\x08\x00\x10\x00\x1a\x01x"), "key index 0 is out of range")
	f(sealed("\x0a\x01k\x1a\x02\x08\x00"), "has no partition key or no data")
}

func FuzzUnpack(f *testing.F) {
	f.Add("\x0a\x01k\x12\x017\x1a\x07\x08\x00\x10\x00\x1a\x01x\x1a\x04\x08\x00\x1a\x00")
	f.Fuzz(func(t *testing.T, message string) {
		records, err := Unpack(nil, sealed(message))
		if err != nil {
			return
		}
		if got, want := text(Unpack(nil, Pack(records))), text(records, nil); got != want {
			t.Errorf("%s came back as %s", want, got)
		}
	})
}
