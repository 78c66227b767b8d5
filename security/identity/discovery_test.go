package identity

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestDiscoveryRejectsBadResponses(t *testing.T) {
	client, err := newClient("")
	if err != nil {
		t.Fatal(err)
	}
	f := func(status int, issuerPath string, padding int, want string) {
		t.Helper()
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(status)
			fmt.Fprintf(w, `{"issuer":"http://%s%s"%s}`, r.Host, issuerPath, strings.Repeat(" ", padding))
		}))
		defer s.Close()
		if _, err := discover(t.Context(), client, s.URL); err == nil || !strings.Contains(err.Error(), want) || len(err.Error()) > 300 {
			t.Errorf("got %.400v, want a short error with %q", err, want)
		}
	}
	f(http.StatusOK, "/other", 0, "the provider reports issuer")
	f(http.StatusOK, "", maxDocumentBytes, "too large")
	f(http.StatusBadGateway, "", 10_000, "502 Bad Gateway")
}
