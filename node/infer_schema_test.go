package node

import (
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

func TestSuggest(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	t.Setenv("AWS_REGION", "us-east-1")
	const row = `{"user":"ann","price":7,"at":"2026-01-02T03:04:05Z"}` + "\n"
	path := filepath.Join(t.TempDir(), "sample.json")
	if err := os.WriteFile(path, []byte(row), 0o600); err != nil {
		t.Fatal(err)
	}
	backend := s3mem.New()
	srv := httptest.NewServer(gofakes3.New(backend).Server())
	defer srv.Close()
	if err := backend.CreateBucket("b"); err != nil {
		t.Fatal(err)
	}
	if _, err := backend.PutObject("b", "day=1/a.json", nil, strings.NewReader(row), int64(len(row)), nil); err != nil {
		t.Fatal(err)
	}
	n := &Node{cfg: Config{S3Endpoint: srv.URL}}
	f := func(path string, stream map[string]string, config ...string) {
		t.Helper()
		s, err := n.suggest(t.Context(), "orders", path, stream)
		if err != nil {
			t.Error(err)
			return
		}
		for _, want := range []string{`"orders"`, `"price"`, `"user"`, `"at"`} {
			if !strings.Contains(string(s.Schema), want) {
				t.Errorf("%s is not in the schema %s", want, s.Schema)
			}
		}
		for _, want := range config {
			if !strings.Contains(string(s.Config), want) {
				t.Errorf("%s is not in the config %s", want, s.Config)
			}
		}
	}
	f(path, nil, `"OFFLINE"`)
	f(path, map[string]string{"streamType": "kafka"}, `"REALTIME"`, `"streamType": "kafka"`)
	f("s3://b/day=1/", nil, `"OFFLINE"`)
}
