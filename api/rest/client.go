// Package rest is the client of Alluvium's HTTP API, and declares the JSON types that the
// command-line tools share with the controller's handlers. The names of these types appear in the
// OpenAPI document, so renaming one changes the public API.
//
// Client handles addresses, TLS, authentication and error responses. It has typed methods for the
// main /v1 endpoints, and Do and Call for the others and for Pinot's API. LoadClient adds retries
// and controller failover for batch loads.
//
// Task and Subtask are subsets of the controller's types, which contain the task planner's state.
package rest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

// Client calls the HTTP API of a controller or broker. Set its fields before the first request. It
// is not safe for concurrent use unless External is true, because a request may fill in Password.
type Client struct {
	Address, User, Password string
	HTTP                    http.Client
	// Credentials is nil for the default transport and password authentication. Set it with
	// SetCredentials.
	Credentials *Credentials
	// External is true if the client calls another system, such as Pinot. The client then sends the
	// Authorization field as the Authorization header, and never sends a password of this cluster.
	External      bool
	Authorization string
}

// DefaultTimeout is the request timeout that commands set in Client.HTTP.
const DefaultTimeout = 60 * time.Second

// SetCredentials installs x as the client's credentials and transport. It does nothing if x is nil.
func (c *Client) SetCredentials(x *Credentials) {
	if x != nil {
		c.Credentials, c.HTTP.Transport = x, x
	}
}

// Do sends body and decodes the JSON response into out. Either may be nil. The path must be escaped
// and may include a query. A status of 300 or above is returned as an *Error.
func (c *Client) Do(ctx context.Context, method, path string, body []byte, out any) error {
	req, err := http.NewRequestWithContext(ctx, method, NodeURL(c.Address, c.Credentials)+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Accept", "application/json")
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if err := c.authenticate(req); err != nil {
		return err
	}
	res, err := c.HTTP.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	raw, err := io.ReadAll(res.Body)
	if err != nil {
		return err
	}
	if res.StatusCode >= 300 {
		return c.responseError(req, res.StatusCode, raw)
	}
	if out == nil {
		return nil
	}
	if err := json.Unmarshal(raw, out); err != nil {
		return fmt.Errorf("invalid response to %s %s: %w", method, path, err)
	}
	return nil
}

// Call is like Do, but encodes body as JSON unless it is nil.
func (c *Client) Call(ctx context.Context, method, path string, body, out any) (err error) {
	var raw []byte
	if body != nil {
		if raw, err = json.Marshal(body); err != nil {
			return err
		}
	}
	return c.Do(ctx, method, path, raw, out)
}

// Download streams the response body to out. The client's timeout does not apply.
func (c *Client) Download(ctx context.Context, method, path string, out io.Writer) error {
	req, err := http.NewRequestWithContext(ctx, method, NodeURL(c.Address, c.Credentials)+path, nil)
	if err != nil {
		return err
	}
	if err := c.authenticate(req); err != nil {
		return err
	}
	long := http.Client{Transport: c.HTTP.Transport}
	res, err := long.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode >= 300 {
		raw, err := io.ReadAll(res.Body)
		return errors.Join(c.responseError(req, res.StatusCode, raw), err)
	}
	_, err = io.Copy(out, res.Body)
	return err
}

// PasswordHint tells the user of a command how to supply a missing password.
const PasswordHint = "set ALLUVIUM_ADMIN_PASSWORD or pass --password"

// responseError returns the error for a response to req, with a hint if req lacked credentials.
func (c *Client) responseError(req *http.Request, status int, body []byte) *Error {
	err := NewError(status, body)
	if status == http.StatusUnauthorized && !c.External && req.Header.Get("Authorization") == "" {
		err.Text += "; " + PasswordHint
	}
	return err
}

// authenticate adds the credentials, if any, to a request. In order of precedence, it uses an
// explicit password, a token or client certificate, or the admin password from the environment.
func (c *Client) authenticate(req *http.Request) error {
	if c.External {
		if c.Authorization != "" {
			req.Header.Set("Authorization", c.Authorization)
		}
		return nil
	}
	if c.Credentials != nil && c.Password == "" && c.Credentials.Token+c.Credentials.Cert != "" {
		if c.Credentials.Token != "" {
			req.Header.Set("Authorization", "Bearer "+c.Credentials.Token)
		}
		return nil
	}
	if c.Password == "" {
		var err error
		if c.Password, err = AdminPasswordFromEnv(); err != nil {
			return err
		}
	}
	if c.Password != "" {
		req.SetBasicAuth(c.User, c.Password)
	}
	return nil
}

// Print writes the status and then each warning on its own line.
func (c Change) Print(w io.Writer) {
	fmt.Fprintln(w, c.Status)
	for _, s := range c.Warnings {
		fmt.Fprintln(w, "warning:", s)
	}
}

// NodeURL returns the base URL of a node from a URL or host:port. Without a scheme, the URL uses
// HTTPS if the credentials, which may be nil, include a CA or a client certificate.
func NodeURL(address string, creds *Credentials) string {
	address = strings.TrimSuffix(strings.TrimSpace(address), "/")
	switch {
	case strings.Contains(address, "://"):
		return address
	case creds != nil && creds.CA+creds.Cert != "":
		return "https://" + address
	}
	return "http://" + address
}

// Change is Pinot's response to a successful change, plus warnings.
type Change struct {
	Status       string         `json:"status"`
	Warnings     []string       `json:"warnings"`
	Unrecognized map[string]any `json:"unrecognizedProperties"`
}
