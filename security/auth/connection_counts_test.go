package auth

import (
	"strconv"
	"testing"
)

// fill takes as many connections as an owner can get.
func fill(c *connectionCounts, o connectionOwner) (n int64) {
	for c.take(o) {
		n++
	}
	return n
}

func TestConnectionsFollowMemoryAndFiles(t *testing.T) {
	f := func(memory, files, want int64) {
		t.Helper()
		c := newConnectionCounts(memory, files)
		if got := fill(&c, connectionOwner{user: "ann"}); got != want {
			t.Errorf("%d MiB and %d files: %d connections, want %d", memory>>20, files, got, want)
		}
	}
	f(820<<20, 1<<20, 410)
	f(64<<30, 1<<20, 1000)
	f(64<<30, 1024, 128)
}

func TestConnectionsOfManyUsersAreBounded(t *testing.T) {
	c := newConnectionCounts(800<<20, 1<<20)
	var signed int64
	for i := range 100 {
		n := fill(&c, connectionOwner{user: "app:partner:" + strconv.Itoa(i), role: "partner"})
		if i < 4 && n == 0 {
			t.Errorf("%d subjects have left nothing for the next", i)
		}
		signed += n
	}
	if signed != 600 {
		t.Errorf("the subjects of one signing key have %d of 800 connections, want 600", signed)
	}
	if n := fill(&c, connectionOwner{user: "ann"}); n != 150 {
		t.Errorf("another user has %d connections, want 150", n)
	}
	for i := range 100 {
		fill(&c, connectionOwner{user: strconv.Itoa(i)})
	}
	if c.total != 800 {
		t.Errorf("all users have %d connections, want 800", c.total)
	}
	first := connectionOwner{user: "app:partner:0", role: "partner"}
	if c.release(first); !c.take(connectionOwner{user: "bob"}) {
		t.Error("a released connection is not available")
	}
}
