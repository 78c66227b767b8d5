package keyring

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path"
	"strings"
)

// Vault configures access to the transit engine of Vault or OpenBao.
type Vault struct {
	// Addr is the server's URL, such as https://vault.example.com:8200. It is empty if Vault is not
	// used.
	Addr      string
	Namespace string
	// TokenFile is reread on each call so that an agent can renew it. Token is the fallback.
	TokenFile, Token string
	// CAFile is the CA bundle that verifies the server; "" means system roots.
	CAFile string
}

// vault is the provider for Vault's transit engine. Key IDs have the form <mount>/<name>.
type vault struct {
	Vault
	client *http.Client
}

func newVault(cfg Vault) (*vault, error) {
	if u, err := url.Parse(cfg.Addr); cfg.Addr != "" && (err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "") {
		return nil, fmt.Errorf("Vault address %q is not of the form https://host:8200", cfg.Addr)
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	if cfg.CAFile != "" {
		pem, err := os.ReadFile(cfg.CAFile)
		if err != nil {
			return nil, fmt.Errorf("could not read Vault CA certificates: %w", err)
		}
		roots := x509.NewCertPool()
		if !roots.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("no Vault CA certificates found in %s", cfg.CAFile)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	}
	// Do not follow redirects, which would send the Vault token to another host.
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &vault{cfg, &http.Client{Transport: transport, CheckRedirect: stay}}, nil
}

func (*vault) checkID(id string) error {
	parts := strings.Split(id, "/")
	for _, part := range parts {
		if len(parts) < 2 || !plainName.MatchString(part) {
			return errors.New("a Vault key must have the form <transit mount>/<name>, such as transit/orders")
		}
	}
	return nil
}

func (v *vault) close() { v.client.CloseIdleConnections() }

// vaultData is the payload of a transit engine response.
type vaultData struct {
	Plaintext  []byte `json:"plaintext"`
	Ciphertext string `json:"ciphertext"`
}

// newKey generates a data key with Vault's datakey endpoint. It avoids the encrypt endpoint, which
// would silently create a missing master key.
func (v *vault) newKey(ctx context.Context, id string) (secret, wrapped []byte, err error) {
	d, err := v.call(ctx, id, "datakey/plaintext", map[string]any{"bits": 8 * SecretBytes})
	return d.Plaintext, []byte(d.Ciphertext), err
}

func (v *vault) unwrap(ctx context.Context, id string, wrapped []byte) ([]byte, error) {
	d, err := v.call(ctx, id, "decrypt", map[string]any{"ciphertext": string(wrapped)})
	return d.Plaintext, err
}

const maxVaultResponseBytes = 1 << 20

func (v *vault) call(ctx context.Context, id, operation string, body map[string]any) (vaultData, error) {
	mount, name := path.Split(id)
	req, err := v.request(ctx, mount+operation+"/"+name, body)
	if err != nil {
		return vaultData{}, err
	}
	res, err := v.client.Do(req)
	if err != nil {
		return vaultData{}, err
	}
	defer res.Body.Close()
	var answer struct {
		Data   vaultData `json:"data"`
		Errors []string  `json:"errors"`
	}
	err = json.NewDecoder(io.LimitReader(res.Body, maxVaultResponseBytes)).Decode(&answer)
	if res.StatusCode != http.StatusOK {
		return vaultData{}, vaultError(res, answer.Errors)
	}
	if err != nil {
		return vaultData{}, fmt.Errorf("invalid Vault response for %s: %w", req.URL.Path, err)
	}
	return answer.Data, nil
}

func (v *vault) request(ctx context.Context, route string, body map[string]any) (*http.Request, error) {
	if v.Addr == "" {
		return nil, &Error{State: Denied, Err: errors.New("no Vault server is configured (--vault-addr)")}
	}
	token := v.Token
	if v.TokenFile != "" {
		raw, err := os.ReadFile(v.TokenFile)
		if err != nil {
			return nil, fmt.Errorf("could not read Vault token: %w", err)
		}
		token = strings.TrimSpace(string(raw))
	}
	raw, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, strings.TrimSuffix(v.Addr, "/")+"/v1/"+route, bytes.NewReader(raw))
	if err != nil {
		return nil, err
	}
	for name, value := range map[string]string{
		"X-Vault-Token":     token,
		"X-Vault-Namespace": v.Namespace,
		"X-Vault-Request":   "true",
		"Content-Type":      "application/json",
	} {
		if value != "" {
			req.Header.Set(name, value)
		}
	}
	return req, nil
}

// vaultError maps an error response to a key state. A response without Vault's error list is from a
// proxy and is inconclusive.
func vaultError(res *http.Response, said []string) error {
	text := strings.Join(strings.Fields(strings.Join(said, "; ")), " ")
	err := fmt.Errorf("POST %s: Vault returned %d %s", res.Request.URL.Path, res.StatusCode, text)
	switch status := res.StatusCode; {
	case text == "":
		return err
	case status == http.StatusForbidden:
		return &Error{State: Denied, Err: err}
	case status == http.StatusNotFound, status == http.StatusBadRequest && strings.Contains(text, "not found"):
		return &Error{State: Deleted, Err: err}
	case status == http.StatusBadRequest && (strings.Contains(text, "authentication failed") || strings.Contains(text, "invalid ciphertext")):
		return &Error{State: Replaced, Err: err}
	case status == http.StatusBadRequest:
		// The key version is no longer allowed, or the key does not support encryption.
		return &Error{State: Disabled, Err: err}
	}
	return err
}
