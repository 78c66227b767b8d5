package httpapi

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/stmt/bulk"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

func TestIngestBackpressure(t *testing.T) {
	h := New(Config{User: func(*http.Request) string { return "admin" }})
	h.ingestBytes.Take("", maxIngestBytes)
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/v1/tables/t/rows", strings.NewReader("{}"))
	r.Header.Set("Content-Type", "application/json")
	if h.postRows(w, r); w.Code != http.StatusTooManyRequests || w.Header().Get("Retry-After") == "" || h.ingestBytes.Used() != maxIngestBytes {
		t.Errorf("status %d, headers %v, %d bytes reserved", w.Code, w.Header(), h.ingestBytes.Used())
	}
}

func TestReportFitsFluentBitsBuffer(t *testing.T) {
	report := bulk.RecordsReport{
		Errors: slices.Repeat([]bulk.LineError{{Line: 1, Error: strings.Repeat("\x01", 50)}}, 100), IgnoredFields: slices.Repeat([]string{"field"}, 500),
	}
	w := httptest.NewRecorder()
	shorten(&report)
	if writeJSON(w, http.StatusOK, report); w.Body.Len() > 3200 || len(report.Errors) == 0 || len(report.IgnoredFields) == 0 {
		t.Errorf("the response has %d bytes: %s", w.Body.Len(), w.Body)
	}
}

func TestEvictedUploadIsRetryable(t *testing.T) {
	ctx, evict := context.WithCancelCause(t.Context())
	evict(sqlerr.New(sqlerr.OutOfMemory, "out of memory"))
	ir := ingestRequest{r: httptest.NewRequestWithContext(ctx, http.MethodPost, "/", nil)}
	if got := ingestStatus(ir.unreadableBody(os.ErrDeadlineExceeded)); got != http.StatusTooManyRequests {
		t.Errorf("got status %d, after which a log shipper discards its batch", got)
	}
}
