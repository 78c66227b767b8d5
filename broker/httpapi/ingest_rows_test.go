package httpapi

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestIngestBackpressure(t *testing.T) {
	h := New(Config{User: func(*http.Request) string { return "admin" }})
	h.ingestBytes.Store(maxIngestBytes)
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/v1/tables/t/rows", strings.NewReader("{}"))
	r.Header.Set("Content-Type", "application/json")
	if h.postRows(w, r); w.Code != http.StatusTooManyRequests || w.Header().Get("Retry-After") == "" || h.ingestBytes.Load() != maxIngestBytes {
		t.Errorf("status %d, headers %v, %d bytes reserved", w.Code, w.Header(), h.ingestBytes.Load())
	}
}
