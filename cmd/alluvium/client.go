package main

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

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/internal/settings"
)

// Client calls the HTTP API of a controller or broker. Set its fields before the first request. It
// is not safe for concurrent use unless External is true, because a request may fill in Password.
type client struct {
	Address, user, password string
	HTTP                    http.Client
	// Credentials is nil for the default transport and password authentication. Set it with
	// SetCredentials.
	Credentials *credentials
	// External marks a client of another system, such as Pinot. It sends Authorization as the
	// header of that name and never sends a password of this cluster.
	External      bool
	authorization string
}

const DefaultTimeout = 60 * time.Second

// AddClientFlags adds the address and authentication flags of a controller to cmd and its
// subcommands, and binds them to c.
func addClientFlags(cmd *cobra.Command, c *client) {
	f := cmd.PersistentFlags()
	f.StringVar(&c.Address, "controller", "http://127.0.0.1:9000", "controller address, as a URL or host:port")
	f.StringVar(&c.user, "user", "admin", "user name")
	settings.SecretVar(f, &c.password, "password", "password (default: from ALLUVIUM_ADMIN_PASSWORD or ALLUVIUM_ADMIN_PASSWORD_FILE)")
	c.HTTP.Timeout = DefaultTimeout
	c.SetCredentials(addCredentialFlags(f))
}

func (c *client) SetCredentials(x *credentials) {
	if x != nil {
		c.Credentials, c.HTTP.Transport = x, x
	}
}

// Error is an HTTP error response. Text is the server's message.
type Error struct {
	Status int
	Text   string
}

func (e *Error) Error() string { return e.Text }

// Do sends body and decodes the JSON response into out. Either may be nil. The path must be escaped
// and may include a query. A status of 300 or above is returned as an *Error.
func (c *client) do(ctx context.Context, method, path string, body []byte, out any) error {
	req, err := http.NewRequestWithContext(ctx, method, nodeURL(c.Address, c.Credentials)+path, bytes.NewReader(body))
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
		return NewError(res.StatusCode, raw)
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
func (c *client) Call(ctx context.Context, method, path string, body, out any) (err error) {
	var raw []byte
	if body != nil {
		if raw, err = json.Marshal(body); err != nil {
			return err
		}
	}
	return c.do(ctx, method, path, raw, out)
}

// Download streams the response body to out. The client's timeout does not apply.
func (c *client) download(ctx context.Context, method, path string, out io.Writer) error {
	req, err := http.NewRequestWithContext(ctx, method, nodeURL(c.Address, c.Credentials)+path, nil)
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
		return errors.Join(NewError(res.StatusCode, raw), err)
	}
	_, err = io.Copy(out, res.Body)
	return err
}

// authenticate adds the credentials, if any, to a request. An explicit password takes precedence
// over a token or certificate, and those over the admin password in the environment.
func (c *client) authenticate(req *http.Request) error {
	if c.External {
		if c.authorization != "" {
			req.Header.Set("Authorization", c.authorization)
		}
		return nil
	}
	if c.Credentials != nil && c.password == "" && c.Credentials.token+c.Credentials.cert != "" {
		if c.Credentials.token != "" {
			req.Header.Set("Authorization", "Bearer "+c.Credentials.token)
		}
		return nil
	}
	if c.password == "" {
		var err error
		if c.password, err = AdminPasswordFromEnv(); err != nil {
			return err
		}
	}
	if c.password != "" {
		req.SetBasicAuth(c.user, c.password)
	}
	return nil
}

// NewError returns the error for a response with the given status and body.
func NewError(status int, raw []byte) *Error {
	var e struct {
		Error string `json:"error"`
	}
	if json.Unmarshal(raw, &e) == nil && e.Error != "" {
		return &Error{status, e.Error}
	}
	return &Error{status, fmt.Sprintf("HTTP status %d: %s", status, strings.TrimSpace(string(raw)))}
}

// Status is the response to a request that creates, updates or deletes an object.
type Status struct {
	Status   string   `json:"status"`
	Warnings []string `json:"warnings"`
}

func (c Status) print(w io.Writer) {
	fmt.Fprintln(w, c.Status)
	for _, s := range c.Warnings {
		fmt.Fprintln(w, "warning:", s)
	}
}
