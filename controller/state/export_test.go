package state

import (
	"bytes"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

// TestExport writes a state as text and reads it back, with secrets and without.
func TestExport(t *testing.T) {
	s := New()
	for i, cmd := range []*pb.Command{
		{Body: &pb.Command_Bootstrap{Bootstrap: &pb.Bootstrap{ClusterId: "c", Admin: &pb.User{Name: "admin", ScramVerifier: "SCRAM$x", Admin: true}}}},
		{Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{
			Table: &pb.Table{Name: "t", Type: "REALTIME", Schema: schemaOf(nil, "a"), ConfigJson: []byte("{}"), Secrets: map[string]string{"k": "hidden"}}}}},
		{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: "a", Value: "b"}}},
	} {
		var res *Result
		if s, res = s.Apply(uint64(i+1), cmd); res.Code != 0 {
			t.Fatal(res.Error)
		}
	}
	text := func(secrets bool) string {
		var b bytes.Buffer
		if err := s.Export(&b, secrets); err != nil {
			t.Fatal(err)
		}
		return b.String()
	}
	if out := text(false); strings.Contains(out, "hidden") || strings.Contains(out, "SCRAM") {
		t.Errorf("secrets are exported: %s", out)
	}
	back, err := Import(strings.NewReader(text(true)))
	if err != nil {
		t.Fatal(err)
	}
	var want, got bytes.Buffer
	s.WriteTo(&want)
	back.WriteTo(&got)
	if !bytes.Equal(want.Bytes(), got.Bytes()) {
		t.Error("the imported state differs from the exported one")
	}
	for _, bad := range []string{"", "{}", "x", `{"header":{"version":99999}}`, strings.Repeat(strings.SplitAfter(text(true), "\n")[0], 2)} {
		if _, err := Import(strings.NewReader(bad)); err == nil {
			t.Errorf("%.40q was imported", bad)
		}
	}
}
