package main

import (
	"net"
	"strings"

	"github.com/spf13/pflag"
)

// nodeURL returns the base URL of a node from a URL or host:port. Without a scheme, the URL uses
// HTTPS if the credentials, which may be nil, include a CA or a client certificate.
func nodeURL(address string, creds *credentials) string {
	address = strings.TrimSuffix(strings.TrimSpace(address), "/")
	switch {
	case strings.Contains(address, "://"):
		return address
	case creds != nil && creds.CA+creds.cert != "":
		return "https://" + address
	}
	return "http://" + address
}

// endpointURL returns the URL of an external service from a URL or host:port. Requests to these
// services carry secrets, so only loopback addresses default to plain HTTP.
func endpointURL(address string) string {
	if address == "" || strings.Contains(address, "://") {
		return address
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	if host == "localhost" || net.ParseIP(host).IsLoopback() {
		return "http://" + address
	}
	return "https://" + address
}

// endpointValue is a string flag that passes its value through endpointURL.
type endpointValue struct{ pflag.Value }

func (v endpointValue) Set(address string) error { return v.Value.Set(endpointURL(address)) }

// acceptHostPort lets a flag take host:port if the flag names an external service.
func acceptHostPort(f *pflag.Flag) {
	if strings.HasSuffix(f.Name, "-endpoint") || f.Name == "vault-addr" || f.Name == "kubernetes-api" {
		f.Value = endpointValue{f.Value}
	}
}

// isHostPort reports whether a PostgreSQL address is host:port rather than a URL or a
// keyword/value connection string.
func isHostPort(address string) bool {
	_, _, err := net.SplitHostPort(address)
	return err == nil && !strings.ContainsAny(address, "/=@ ")
}
