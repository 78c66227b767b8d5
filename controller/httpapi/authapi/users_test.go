package authapi

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/controller/authz"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/security/access"
)

func TestPinotUserGrants(t *testing.T) {
	u := userDoc{Tables: []string{"sales.orders_OFFLINE", "secret"}, Excluded: []string{"SECRET_REALTIME"}}
	want := []authz.GrantDoc{
		{On: access.Table, Name: "sales.orders", Privileges: access.Select.Names()},
		{On: access.Schema, Name: "sales", Privileges: access.Usage.Names()},
	}
	if got := u.grants(state.New()); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// A misspelled restriction must not create an unrestricted user.
func TestUnknownUserFieldIsRejected(t *testing.T) {
	_, err := readUser(httptest.NewRequest(http.MethodPost, "/users", strings.NewReader(`{"username":"u","table":["a"]}`)))
	if !errors.Is(err, api.ErrInvalid) {
		t.Errorf("got %v, want %v", err, api.ErrInvalid)
	}
}
