package auth

import (
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
)

// TrustedLoopback reports whether a request arrived over the loopback interface and was also
// addressed to it. The Host header must be a loopback name, which defeats DNS rebinding, and an
// Origin, if any, must be the same host.
func TrustedLoopback(r *http.Request) bool {
	peer, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil || !isLoopbackHost(peer) || !isLoopbackHost(hostOnly(r.Host)) {
		return false
	}
	if r.Header.Get("X-Forwarded-For") != "" || r.Header.Get("Forwarded") != "" {
		return false
	}
	if site := r.Header.Get("Sec-Fetch-Site"); site == "cross-site" || site == "same-site" {
		return false
	}
	origin := r.Header.Get("Origin")
	_, originHost, ok := strings.Cut(origin, "://")
	return origin == "" || ok && originHost == r.Host
}

// ownHost is the name of this machine.
var ownHost = sync.OnceValue(func() string {
	name, err := os.Hostname()
	if err != nil {
		return ""
	}
	return name
})

// HostMismatch reports whether a loopback request has a foreign Host header. That indicates DNS
// rebinding or a local proxy.
func HostMismatch(r *http.Request) bool {
	peer, _, _ := net.SplitHostPort(r.RemoteAddr)
	host := hostOnly(r.Host)
	return isLoopbackHost(peer) && net.ParseIP(host) == nil && !isLoopbackHost(host) && !strings.EqualFold(host, ownHost())
}

// RequireOwnHost is middleware for unauthenticated endpoints that rejects a HostMismatch.
func RequireOwnHost(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if HostMismatch(r) {
			writeError(w, http.StatusForbidden, "the Host header does not refer to this machine")
			return
		}
		next.ServeHTTP(w, r)
	})
}

func hostOnly(hostport string) string {
	if h, _, err := net.SplitHostPort(hostport); err == nil {
		return h
	}
	return strings.Trim(hostport, "[]")
}

func isLoopbackHost(host string) bool {
	if strings.EqualFold(host, "localhost") {
		return true
	}
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback()
}

// IsLoopback reports whether a listen address accepts only connections of the
// same machine. An empty host listens everywhere.
func IsLoopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	return err == nil && isLoopbackHost(host)
}
