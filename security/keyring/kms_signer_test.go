package keyring

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
)

func TestKMSSigner(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	var lookups atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var in struct {
			KeyID, MessageType, SigningAlgorithm string
			Message                              []byte
		}
		if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
			t.Error(err)
		}
		if r.Header.Get("X-Amz-Target") == "TrentService.GetPublicKey" {
			lookups.Add(1)
		} else if in.MessageType != "DIGEST" || in.SigningAlgorithm != "ECDSA_SHA_256" {
			t.Errorf("got request %+v", in)
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"KeyId": "target", "Signature": in.Message, "PublicKey": []byte(in.KeyID)})
	}))
	defer server.Close()
	s, err := NewKMSSigner("alias/audit", server.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for range 2 {
		signature, key, err := s.Sign(t.Context(), []byte("digest"))
		if err != nil || string(signature) != "digest" || string(key) != "target" || lookups.Load() != 1 {
			t.Fatalf("got %q, %q, %v after %d lookups", signature, key, err, lookups.Load())
		}
	}
}
