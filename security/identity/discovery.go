package identity

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/alluviumdb/alluvium/security/certs"
)

// discover fetches the provider metadata (OpenID Connect Discovery 1.0).
func discover(ctx context.Context, client *http.Client, issuer string) (*oidc.Provider, error) {
	p, err := oidc.NewProvider(oidc.ClientContext(ctx, client), issuer)
	if mismatch, ok := errors.AsType[*oidc.IssuerMismatchError](err); ok {
		return nil, fmt.Errorf("the provider reports issuer %q, expected %q", mismatch.Discovered, issuer)
	}
	if _, network := errors.AsType[*url.Error](err); err != nil && !network {
		return nil, fmt.Errorf("%s: %.200q", issuer, err.Error()) // the error can contain the whole response body
	}
	return p, err
}

// maxDocumentBytes bounds a provider's response.
const maxDocumentBytes = 1 << 20

func getJSON(ctx context.Context, client *http.Client, addr string, out any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, addr, nil)
	if err != nil {
		return err
	}
	res, err := client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", addr, res.Status)
	}
	if err := json.NewDecoder(res.Body).Decode(out); err != nil {
		return fmt.Errorf("%s: %w", addr, err)
	}
	return nil
}

// newClient returns an HTTP client that trusts the CA file or the system roots.
func newClient(ca string) (*http.Client, error) {
	conf, err := certs.Client(ca, "", "")
	if err != nil {
		return nil, fmt.Errorf("ca: %w", err)
	}
	return &http.Client{Transport: secureOnly{&http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: conf, DisableKeepAlives: true,
		DialContext: (&net.Dialer{Timeout: requestTimeout}).DialContext, TLSHandshakeTimeout: requestTimeout, ResponseHeaderTimeout: requestTimeout}}}, nil
}

// secureOnly rejects non-local plaintext requests, including redirects. An attacker who
// impersonated the provider could log in as any user. It also limits response bodies, which go-oidc
// reads into memory.
type secureOnly struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (s secureOnly) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := checkSecure(r.URL.String()); err != nil {
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, err
	}
	res, err := s.RoundTripper.RoundTrip(r)
	if err == nil {
		res.Body = http.MaxBytesReader(nil, res.Body, maxDocumentBytes)
	}
	return res, err
}

func checkSecure(addr string) error {
	if u, err := url.Parse(addr); err != nil || u.Host == "" || u.Scheme != "https" && (u.Scheme != "http" || !isLoopback(u)) {
		return fmt.Errorf("%q is not an https:// URL", addr)
	}
	return nil
}
