package session_test

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
)

func TestActivitiesClipApplicationName(t *testing.T) {
	e := testengine.NewWritable(t, session.Config{})
	openSession(t, e, session.Options{Params: map[string]string{"application_name": strings.Repeat("a", 1000)}})
	list := e.Activities()
	if got := list[len(list)-1].App; got != strings.Repeat("a", 63)+"…" {
		t.Errorf("got %q", got)
	}
}
