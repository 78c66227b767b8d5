package dashboardapi

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/security/auth"
)

func TestEachCustomerHasItsOwnQueue(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		h := New(Config{})
		f := func(p auth.Principal, wait time.Duration) {
			t.Helper()
			start := time.Now()
			leave, err := h.admitLink(t.Context(), grant{user: p.User, what: "dashboard 1", login: &auth.Login{Principal: &p}})
			if err != nil || time.Since(start) != wait {
				t.Fatalf("%+v waited %v (error: %v), want %v", p, time.Since(start), err, wait)
			}
			time.AfterFunc(time.Second, leave)
		}
		for range maxConcurrentLinkQueries {
			f(auth.Principal{User: "north"}, 0)
		}
		f(auth.Principal{User: "south"}, 0)
		f(auth.Principal{User: "north", Attributes: map[string]string{"tenant": "a"}}, 0)
		f(auth.Principal{User: "north", Filters: map[string]string{"orders": "shop = 1"}}, 0)
		f(auth.Principal{User: "north"}, time.Second)
	})
}
