package main

import (
	"net"
	"strings"

	"github.com/spf13/pflag"
)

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
