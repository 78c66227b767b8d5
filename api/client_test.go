package api

import (
	"context"
	"errors"
	"net/http"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

func TestLimitOnRetryIsNotDefinite(t *testing.T) {
	c, err := Dial([]string{"unused"}, "")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	f := func(want error, responses ...error) {
		t.Helper()
		attempts := 0
		_, got := call(t.Context(), c, func(context.Context, pb.ControllerClient) (*pb.ApplyResponse, error) {
			attempts++
			return nil, ToStatus(responses[attempts-1])
		})
		if !errors.Is(got, want) {
			t.Errorf("after %v: got %v, want %v", responses, got, want)
		}
	}
	limit := Errorf(http.StatusInsufficientStorage, "limit")
	f(limit, limit)
	f(ErrUnavailable, ErrUnavailable, limit)
	f(ErrConflict, ErrUnavailable, ErrConflict)
}
