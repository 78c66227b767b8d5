package session_test

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestPortalsOfTrivialQueriesAreCharged(t *testing.T) {
	const portals = 1000
	s := openSession(t, testengine.NewWritable(t, session.Config{Memory: resource.NewPool(256 << 20)}), session.Options{})
	mustAsk(t, s, "BEGIN")
	p := prepareText(t, s, "SELECT 1")
	before := testutil.LiveBytes()
	for i := range portals {
		if err := s.Bind(ctx, fmt.Sprint("p", i), p, nil); err != nil {
			t.Fatal(err)
		}
	}
	if used := (testutil.LiveBytes() - before) / portals; used > s.PortalBytes(p) {
		t.Errorf("a portal takes %d bytes, but is charged %d", used, s.PortalBytes(p))
	}
}
