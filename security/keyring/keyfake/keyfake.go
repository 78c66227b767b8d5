// Package keyfake fakes AWS KMS and Vault's transit engine at one address. Unlike public KMS
// emulators, it enforces disabled, deleted and denied keys.
package keyfake

import (
	"crypto/rand"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"strings"
	"sync"
	"testing"
)

// State is a fake key's state.
type State int

// The states of a key. A key that was never passed to Set is Deleted.
const (
	Deleted State = iota
	Enabled
	Disabled
	PendingDeletion
	Denied
	Away // provider outage
)

// Token is the Vault token that the fake accepts.
const Token = "keyfake-token"

// Server is the fake. KMS keys may have any ID; Vault keys are in the "transit" mount.
type Server struct {
	URL string

	mu      sync.Mutex
	states  map[string]State
	wrapped map[string]dataKey
	calls   int
}

type dataKey struct {
	key, context string
	secret       []byte
}

// Start runs a server with the given keys enabled until the test ends, and sets AWS credentials.
func Start(t testing.TB, keys ...string) *Server {
	s := &Server{states: map[string]State{}, wrapped: map[string]dataKey{}}
	for _, key := range keys {
		s.Set(key, Enabled)
	}
	srv := httptest.NewServer(s)
	t.Cleanup(srv.Close)
	s.URL = srv.URL
	// Parallel tests cannot call t.Setenv, so they set the credentials in TestMain.
	if os.Getenv("AWS_ACCESS_KEY_ID") == "" {
		t.Setenv("AWS_ACCESS_KEY_ID", "test")
		t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	}
	return s
}

// Set changes the state of a key.
func (s *Server) Set(key string, state State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.states[key] = state
}

// Calls returns the number of requests so far.
func (s *Server) Calls() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.calls
}

// errorResponse is an HTTP status with a KMS code or Vault message.
type errorResponse struct {
	status int
	text   string
}

var (
	kmsErrors = map[State]errorResponse{
		Deleted: {400, "NotFoundException"}, Disabled: {400, "DisabledException"}, PendingDeletion: {400, "KMSInvalidStateException"},
		Denied: {400, "AccessDeniedException"}, Away: {400, "KeyUnavailableException"},
	}
	vaultErrors = map[State]errorResponse{
		Deleted: {400, "encryption key not found"}, PendingDeletion: {400, "encryption key not found"},
		Disabled: {400, "ciphertext or signature version is disallowed by policy (too old)"},
		Denied:   {403, "1 error occurred:\n\t* permission denied\n\n"}, Away: {503, "Vault is sealed"},
	}
)

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls++
	serve := s.vault
	if r.Header.Get("X-Amz-Target") != "" {
		serve = s.kms
	}
	answer, no := serve(r)
	if no.status != 0 {
		w.WriteHeader(no.status)
		answer = map[string]any{"__type": no.text, "errors": []string{no.text}}
	}
	json.NewEncoder(w).Encode(answer)
}

func (s *Server) newKey(key, context string) (wrapped string, secret []byte) {
	wrapped, secret = "vault:v1:"+rand.Text(), make([]byte, 32)
	rand.Read(secret)
	s.wrapped[wrapped] = dataKey{key, context, secret}
	return wrapped, secret
}

func (s *Server) kms(r *http.Request) (any, errorResponse) {
	var in struct {
		KeyID             string
		CiphertextBlob    []byte
		EncryptionContext json.RawMessage
	}
	if json.NewDecoder(r.Body).Decode(&in) != nil {
		return nil, errorResponse{400, "SerializationException"}
	}
	if strings.HasSuffix(r.Header.Get("X-Amz-Target"), ".GenerateDataKey") {
		if no, refused := kmsErrors[s.states[in.KeyID]]; refused {
			return nil, no
		}
		wrapped, secret := s.newKey(in.KeyID, string(in.EncryptionContext))
		return map[string]any{"CiphertextBlob": []byte(wrapped), "Plaintext": secret}, errorResponse{}
	}
	d, known := s.wrapped[string(in.CiphertextBlob)]
	if !known || d.context != string(in.EncryptionContext) {
		return nil, errorResponse{400, "InvalidCiphertextException"}
	}
	return map[string]any{"Plaintext": d.secret}, kmsErrors[s.states[d.key]]
}

func (s *Server) vault(r *http.Request) (any, errorResponse) {
	route, key := path.Split(r.URL.Path)
	var in struct{ Ciphertext string }
	switch no, refused := vaultErrors[s.states[key]]; {
	case r.Header.Get("X-Vault-Token") != Token:
		return nil, vaultErrors[Denied]
	case route != "/v1/transit/datakey/plaintext/" && route != "/v1/transit/decrypt/":
		return nil, errorResponse{404, "no handler for route"}
	case refused:
		return nil, no
	case json.NewDecoder(r.Body).Decode(&in) != nil:
		return nil, errorResponse{400, "failed to parse JSON input"}
	case route != "/v1/transit/decrypt/":
		in.Ciphertext, _ = s.newKey(key, "")
	}
	if d := s.wrapped[in.Ciphertext]; d.key == key {
		return map[string]any{"data": map[string]any{"plaintext": d.secret, "ciphertext": in.Ciphertext}}, errorResponse{}
	}
	return nil, errorResponse{400, "cipher: message authentication failed"}
}
