package rest

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
)

// A client that reaches the controller over TLS does not send rows to S3 in plaintext.
func TestStageKeepsTLS(t *testing.T) {
	s3 := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the file was sent without TLS") }))
	defer s3.Close()
	var puts atomic.Int32
	controller := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			puts.Add(1)
		}
		if err := json.NewEncoder(w).Encode(PresignedUpload{URL: s3.URL}); err != nil {
			t.Error(err)
		}
	}))
	defer controller.Close()
	l, err := NewLoadClient(&Client{Address: controller.URL})
	if err != nil {
		t.Fatal(err)
	}
	l.client.HTTP, l.MinDirectBytes = *controller.Client(), 0
	path := filepath.Join(t.TempDir(), "a")
	if err := os.WriteFile(path, []byte("rows"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := l.Stage(t.Context(), "t", 1, "a", path, 0); err != nil || puts.Load() != 1 {
		t.Errorf("the controller received %d files, %v", puts.Load(), err)
	}
}
