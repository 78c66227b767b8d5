package state

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

// The state keeps the responses to maxResults commands, so they must not repeat large definitions.
func TestObjectResponseIsSmall(t *testing.T) {
	put := &pb.PutObject{Object: &pb.SQLObject{Kind: "dashboard", Name: "d", Definition: make([]byte, 1<<20)}}
	if _, res := New().Apply(1, &pb.Command{Key: "k", Body: &pb.Command_PutObject{PutObject: put}}); res.Code != 0 || len(res.Response) > 100 {
		t.Errorf("a response of %d bytes (error: %v)", len(res.Response), res.Err())
	}
}
