package sqlcmd

import (
	"slices"
	"testing"
	"time"
)

func TestCompletionAfterMultibyteText(t *testing.T) {
	s := &shell{}
	s.names.read, s.names.list = time.Now(), []string{"zebra"}
	head, list, tail := s.complete(t.Context(), "'日本', zeb x", 9)
	if head != "'日本', " || !slices.Equal(list, []string{"zebra"}) || tail != " x" {
		t.Errorf("got %q, %q, %q", head, list, tail)
	}
}
