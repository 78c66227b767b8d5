// Package proxy is the controller's HTTP client for brokers, servers and other controllers. It
// selects brokers for a query and attaches either the caller's credentials or the cluster secret.
package proxy

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/internal/httpmemory"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/security/auth"
	"github.com/alluviumdb/alluvium/security/certs"
)

// Config holds the dependencies of Client. Options are documented in controller.Config.
type Config struct {
	Cluster  *proposer.Proposer
	Liveness *members.Tracker

	Gate       *auth.Gate
	Secret     string
	Dial       certs.Dialer
	TableNames func(sql string) ([]string, error)
}

// Client sends HTTP requests to other instances.
// It is safe for concurrent use.
type Client struct {
	Config
	// HTTP is the underlying client. It adds no credentials.
	HTTP       *http.Client
	nextBroker atomic.Uint32
	parsers    resource.KeyedSlots
}

// New returns a Client for cfg. It starts no goroutines.
func New(cfg Config) *Client {
	return &Client{Config: cfg, HTTP: newHTTPClient(cfg.Dial)}
}

// newHTTPClient returns the client for calls to other instances. It has no timeout; the request
// context and query limits apply.
func newHTTPClient(dial certs.Dialer) *http.Client {
	return &http.Client{
		Transport:     &http.Transport{DialContext: dial.DialContext, MaxIdleConnsPerHost: 16, IdleConnTimeout: time.Minute, DisableCompression: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// passedHeaders are the request headers that are forwarded to the broker.
var passedHeaders = []string{"Content-Type", "Accept", "User-Agent", api.ReadsOnlyHeader}

// ForwardQuery sends a query to the broker at addr with the credentials of r. The caller closes the
// response body.
func (c *Client) ForwardQuery(r *http.Request, addr string, body []byte) (*http.Response, error) {
	url := "http://" + addr + "/query/sql"
	if r.URL.RawQuery != "" {
		url += "?" + r.URL.RawQuery
	}
	req, err := http.NewRequestWithContext(r.Context(), r.Method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	for _, h := range passedHeaders {
		if v := r.Header.Get(h); v != "" {
			req.Header.Set(h, v)
		}
	}
	if !r.ProtoAtLeast(1, 1) {
		req.Header.Set(api.UnchunkedHeader, "1")
	}
	if login := c.Gate.ForwardHeader(r); login != "" {
		req.Header.Set("Authorization", login)
	}
	return c.HTTP.Do(req)
}

// CallServer sends a request with the cluster secret. Any status but 200 is an error. The caller
// closes the body.
func (c *Client) CallServer(ctx context.Context, method, id, path string, body []byte) (*http.Response, error) {
	addr := c.Cluster.State().Instance(id).GetHttpAddr()
	if addr == "" {
		return nil, api.Errorf(http.StatusBadGateway, "server %s has no HTTP address", id)
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+addr+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+c.Secret)
	res, err := c.HTTP.Do(req)
	if err != nil {
		return nil, api.Errorf(http.StatusBadGateway, "could not reach server %s: %v", id, err)
	}
	if res.StatusCode != http.StatusOK {
		defer res.Body.Close()
		const most = 1 << 10
		text, _ := io.ReadAll(io.LimitReader(res.Body, most)) // best effort: the body only adds detail to the error
		return nil, api.Errorf(http.StatusBadGateway, "server %s: %s: %s", id, res.Status, strings.TrimSpace(string(text)))
	}
	return res, nil
}

// QueryRequest is the body of a query to a broker.
type QueryRequest struct {
	SQL     string `json:"sql"`
	Options string `json:"queryOptions,omitempty"`
	Trace   bool   `json:"trace,omitempty"`
}

// CallInstance forwards a request to a broker or controller with the caller's credentials, and
// decodes the response into out.
func (c *Client) CallInstance(r *http.Request, method string, in *pb.Instance, path string, out any) error {
	req, err := http.NewRequestWithContext(r.Context(), method, "http://"+in.HttpAddr+path, nil)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", c.Gate.ForwardHeader(r))
	req.Header.Set(api.ForwardedHeader, "1") // the instance must not forward it again
	res, err := c.HTTP.Do(req)
	if err != nil {
		return api.Errorf(http.StatusBadGateway, "could not reach %s: %v", in.Id, err)
	}
	defer res.Body.Close()
	const copies = 3 // the growing buffer and the decoded value
	body := httpmemory.Of(r.Context()).Body(res.Body, func(part []byte) int64 { return copies * int64(len(part)) })
	raw, err := io.ReadAll(io.LimitReader(body, maxResponseBytes))
	if err != nil {
		return api.Errorf(http.StatusBadGateway, "%s: %v", in.Id, err)
	}
	if res.StatusCode != http.StatusOK {
		var refusal apierr.Error
		if json.Unmarshal(raw, &refusal) != nil || refusal.Error == "" {
			refusal.Error = strings.TrimSpace(string(raw))
		}
		return api.Errorf(res.StatusCode, "%s", refusal.Error)
	}
	return json.Unmarshal(raw, out)
}

const maxResponseBytes = 8 << 20
