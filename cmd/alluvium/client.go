package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/internal/settings"
)

// client calls the HTTP API of a controller.
type client struct {
	base, user, password string
	http                 http.Client
	// shows is the transport of http; nil means the usual one, and nothing but a password.
	shows *credentials
	// A foreign client calls another system. That gets authorization as its header, and
	// never a password of this cluster.
	foreign       bool
	authorization string
}

const clientTimeout = 60 * time.Second

// addClientFlags adds the flags of commands that talk to a controller.
func addClientFlags(cmd *cobra.Command, c *client) {
	f := cmd.PersistentFlags()
	f.StringVar(&c.base, "controller", "http://127.0.0.1:9000", "controller address, as a URL or host:port")
	f.StringVar(&c.user, "user", "admin", "user name")
	settings.SecretVar(f, &c.password, "password", "password (default: from ALLUVIUM_ADMIN_PASSWORD or ALLUVIUM_ADMIN_PASSWORD_FILE)")
	c.http.Timeout = clientTimeout
	c.show(addCredentialFlags(f))
}

func (c *client) show(x *credentials) {
	if x != nil {
		c.shows, c.http.Transport = x, x
	}
}

// apiError is a refusal by the server.
type apiError struct {
	Status int
	Text   string
}

func (e *apiError) Error() string { return e.Text }

// do sends body (nil for none) and decodes the JSON answer into out.
func (c *client) do(ctx context.Context, method, path string, body []byte, out any) error {
	req, err := http.NewRequestWithContext(ctx, method, nodeURL(c.base, c.shows)+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Accept", "application/json")
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if err := c.login(req); err != nil {
		return err
	}
	res, err := c.http.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	raw, err := io.ReadAll(res.Body)
	if err != nil {
		return err
	}
	if res.StatusCode >= 300 {
		return &apiError{res.StatusCode, errorText(res.StatusCode, raw)}
	}
	if out == nil {
		return nil
	}
	if err := json.Unmarshal(raw, out); err != nil {
		return fmt.Errorf("invalid response to %s %s: %w", method, path, err)
	}
	return nil
}

// download writes the answer to a request as it comes.
func (c *client) download(ctx context.Context, method, path string, out io.Writer) error {
	req, err := http.NewRequestWithContext(ctx, method, nodeURL(c.base, c.shows)+path, nil)
	if err != nil {
		return err
	}
	if err := c.login(req); err != nil {
		return err
	}
	long := http.Client{Transport: c.http.Transport}
	res, err := long.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode >= 300 {
		raw, err := io.ReadAll(res.Body)
		return errors.Join(&apiError{res.StatusCode, errorText(res.StatusCode, raw)}, err)
	}
	_, err = io.Copy(out, res.Body)
	return err
}

// login adds the credentials to a request, if there are any.
func (c *client) login(req *http.Request) error {
	if c.foreign {
		if c.authorization != "" {
			req.Header.Set("Authorization", c.authorization)
		}
		return nil
	}
	if c.shows != nil && c.password == "" && c.shows.token+c.shows.cert != "" {
		if c.shows.token != "" {
			req.Header.Set("Authorization", "Bearer "+c.shows.token)
		}
		return nil
	}
	if c.password == "" {
		c.password = os.Getenv(settings.EnvName("admin-password"))
	}
	if path := os.Getenv(settings.EnvName("admin-password-file")); c.password == "" && path != "" {
		b, err := os.ReadFile(path)
		if err != nil {
			return fmt.Errorf("could not read the password file: %w", err)
		}
		c.password = strings.TrimRight(string(b), "\r\n")
	}
	if c.password != "" {
		req.SetBasicAuth(c.user, c.password)
	}
	return nil
}

func errorText(status int, raw []byte) string {
	var e struct {
		Error string `json:"error"`
	}
	if json.Unmarshal(raw, &e) == nil && e.Error != "" {
		return e.Error
	}
	return fmt.Sprintf("HTTP status %d: %s", status, strings.TrimSpace(string(raw)))
}

// change is the answer to a creating or deleting call.
type change struct {
	Status   string   `json:"status"`
	Warnings []string `json:"warnings"`
}

func (c change) print(w io.Writer) {
	fmt.Fprintln(w, c.Status)
	for _, s := range c.Warnings {
		fmt.Fprintln(w, "warning:", s)
	}
}
