package pgwire

import (
	"strings"
	"testing"
)

// The connection must detect that a statement is directly followed by Sync. Only then can the
// statement run in autocommit mode, with automatic retries and group commit.
func TestSyncFollows(t *testing.T) {
	const (
		sync        = "S\x00\x00\x00\x04"
		flush       = "H\x00\x00\x00\x04"
		closePortal = "C\x00\x00\x00\x06P\x00"
		bind        = "B\x00\x00\x00\x04"
	)
	for input, want := range map[string]bool{
		sync: true, flush + sync: true, closePortal + sync: true,
		"": false, flush: false, bind + sync: false, closePortal + bind + sync: false, "C\xff\xff\xff\xff": false,
	} {
		r := newBoundedReader(strings.NewReader(input))
		if got := r.syncFollows(); got != want || r.r.Buffered() != len(input) {
			t.Errorf("%q: %v with %d bytes left, want %v", input, got, r.r.Buffered(), want)
		}
	}
}
