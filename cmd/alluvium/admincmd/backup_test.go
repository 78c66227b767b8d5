package admincmd

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

// The request body must not include the client's fields, such as its password.
func TestCloneRequestBody(t *testing.T) {
	controller := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); string(body) != `{"name":"copy","waitSeconds":300}` {
			t.Errorf("got body %s", body)
		}
		io.WriteString(w, "{}")
	}))
	defer controller.Close()
	cmd := newClone()
	cmd.SetOut(io.Discard)
	cmd.SetArgs([]string{"orders", "copy", "--controller", controller.URL, "--password", "secret"})
	if err := cmd.ExecuteContext(t.Context()); err != nil {
		t.Error(err)
	}
}
