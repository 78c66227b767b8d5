// Package testport reserves TCP ports for tests that stop a listener and start it again on the
// same address. It is separate from testutil so that only those tests link package net.
package testport

import (
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
)

// The range is below the ephemeral ports of Linux (from 32768) and macOS (from 49152), and below
// the fixed ports of the integration tests (from 17000).
const firstPort, numPorts = 10_000, 7_000

// Reserve returns a loopback address whose TCP port is free and stays reserved until the test ends.
//
// A port from listening on port 0 is not enough: while its listener is closed, the kernel can give
// the port to any outgoing connection or listener of a concurrent test. Reserve picks a port
// outside the ephemeral range and binds the UDP port with the same number as a lock, which also
// excludes the callers of Reserve in other processes.
func Reserve(t testing.TB) string {
	t.Helper()
	for range 1000 {
		addr := fmt.Sprintf("127.0.0.1:%d", firstPort+rand.IntN(numPorts))
		lock, err := net.ListenPacket("udp", addr)
		if err != nil {
			continue
		}
		if !isFree(addr) {
			lock.Close()
			continue
		}
		t.Cleanup(func() { lock.Close() })
		return addr
	}
	t.Fatal("no free port on loopback")
	return ""
}

// isFree reports whether no process listens on addr. It dials instead of listening: a child process
// that a concurrent test forks holds a copy of every open socket until it calls exec, which would
// keep a probing listener alive after Close.
func isFree(addr string) bool {
	conn, err := net.Dial("tcp", addr)
	if err == nil {
		conn.Close()
	}
	return err != nil
}
