package auth

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestHeaderLinesAreLimited(t *testing.T) {
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err != nil {
			t.Error(err)
		}
	}))
	srv.Listener, srv.Config.ConnContext = NewPreAuthLimiter(0).Listener(srv.Listener), ConnContext
	LimitHeaderLines(srv.Config)
	srv.Start()
	defer srv.Close()
	// The requests share a connection, and the lines of their bodies do not count.
	for _, lines := range []int{0, 0, 400, 400, 5000} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, srv.URL, strings.NewReader(strings.Repeat("\n", 50_000)))
		if err != nil {
			t.Fatal(err)
		}
		for i := range lines {
			r.Header.Set(fmt.Sprint("Header-", i), "value")
		}
		res, err := srv.Client().Do(r)
		if err == nil {
			res.Body.Close()
		}
		if served := err == nil && res.StatusCode == http.StatusOK; served != (lines < maxHeaderLines) {
			t.Errorf("%d lines: served is %t, error %v", lines, served, err)
		}
	}
}
