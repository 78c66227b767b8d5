package identity

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"

	"golang.org/x/oauth2"

	"github.com/alluviumdb/alluvium/internal/security/certs"
)

// discovery is the provider metadata (OpenID Connect Discovery 1.0).
type discovery struct {
	Issuer    string `json:"issuer"`
	Authorize string `json:"authorization_endpoint"`
	Token     string `json:"token_endpoint"`
	Device    string `json:"device_authorization_endpoint"`
	Keys      string `json:"jwks_uri"`
}

func discover(ctx context.Context, client *http.Client, issuer string) (d discovery, err error) {
	if err := getJSON(ctx, client, strings.TrimSuffix(issuer, "/")+"/.well-known/openid-configuration", &d); err != nil {
		return d, err
	}
	if d.Issuer != issuer {
		return d, fmt.Errorf("the provider reports issuer %q, expected %q", d.Issuer, issuer)
	}
	return d, nil
}

func (d *discovery) endpoint() oauth2.Endpoint {
	return oauth2.Endpoint{AuthURL: d.Authorize, TokenURL: d.Token, DeviceAuthURL: d.Device}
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
	if err := json.NewDecoder(io.LimitReader(res.Body, maxDocumentBytes)).Decode(out); err != nil {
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
// impersonated the provider could log in as any user.
type secureOnly struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (s secureOnly) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := checkSecure(r.URL.String()); err != nil {
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, err
	}
	return s.RoundTripper.RoundTrip(r)
}

func checkSecure(addr string) error {
	if u, err := url.Parse(addr); err != nil || u.Host == "" || u.Scheme != "https" && (u.Scheme != "http" || !isLoopback(u)) {
		return fmt.Errorf("%q is not an https:// URL", addr)
	}
	return nil
}
