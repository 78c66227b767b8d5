package admincmd

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
)

// The request body must not include the client's fields, such as its password.
func TestCloneRequestBody(t *testing.T) {
	var got []string
	controller := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_, password, _ := r.BasicAuth()
		got = append(got, fmt.Sprintf("%s %s password=%s %s", r.Method, r.URL, password, body))
		io.WriteString(w, "{}")
	}))
	cmd := newClone()
	cmd.SetOut(io.Discard)
	cmd.SetArgs([]string{"orders", "copy", "--controller", controller.URL, "--password", "secret"})
	err := cmd.ExecuteContext(t.Context())
	controller.Close() // waits for the handler
	want := []string{`POST /v1/tables/orders/clone password=secret {"name":"copy","waitSeconds":300}`}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
