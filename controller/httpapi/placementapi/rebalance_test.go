package placementapi

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api"
)

func TestRebalanceParameters(t *testing.T) {
	req, err := readRebalance(httptest.NewRequest(http.MethodPost, "/?includeConsuming=false&batchSizePerServer=3&downtime=true&bootstrap=false", nil), 2)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := req.params.KeepConsuming, true; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	if got, want := req.params.Moves, 3; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	if got, want := strings.Join(req.warnings, "; "), "downtime=true has no effect: the table always stays available"; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	_, err = readRebalance(httptest.NewRequest(http.MethodPost, "/?minAvailableReplicas=3", nil), 2)
	if !errors.Is(err, api.ErrInvalid) {
		t.Errorf("got %v, want %v", err, api.ErrInvalid)
	}
}
