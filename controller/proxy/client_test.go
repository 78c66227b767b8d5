package proxy

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/proposer/proposertest"
)

func TestCallServer(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if got, want := r.Header.Get("Authorization"), "Bearer secret"; got != want {
			t.Errorf("got %v, want %v", got, want)
		}
		http.Error(w, "disk full", http.StatusInternalServerError)
	}))
	defer server.Close()
	c := New(Config{Cluster: proposertest.New(t), Secret: "secret"})
	in := &pb.Instance{Id: "s1", Role: pb.Role_ROLE_SERVER, HttpAddr: server.Listener.Addr().String()}
	proposertest.Apply(t, c.Cluster, &pb.Command{Body: &pb.Command_PutInstance{PutInstance: &pb.PutInstance{Instance: in}}})
	res, err := c.CallServer(t.Context(), http.MethodGet, "s1", "/", nil)
	if err == nil {
		res.Body.Close()
		t.Fatal("a 500 response was not an error")
	}
	if got, want := err.Error(), "server s1: 500 Internal Server Error: disk full"; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}
