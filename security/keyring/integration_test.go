//go:build integration

package keyring

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
)

func endpoint(t *testing.T, name string) string {
	if os.Getenv(name) == "" {
		t.Skip(name + " names no endpoint: scripts/ci/encryption.sh does")
	}
	return os.Getenv(name)
}

func send(t *testing.T, method, url string, header http.Header, body string, out any) {
	t.Helper()
	req, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header = header
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	raw, err := io.ReadAll(res.Body)
	if err == nil && out != nil {
		err = json.Unmarshal(raw, out)
	}
	if err != nil || res.StatusCode >= 300 {
		t.Fatalf("%s %s: %d %s %v", method, url, res.StatusCode, raw, err)
	}
}

func TestMotoKMS(t *testing.T) {
	url := endpoint(t, "ALLUVIUM_TEST_MOTO")
	t.Setenv("AWS_ACCESS_KEY_ID", "k")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "s")
	t.Setenv("AWS_REGION", "us-east-1")
	kms := func(region, call, body string) string {
		var out struct{ KeyMetadata struct{ Arn string } }
		var into any
		if call == "CreateKey" {
			into = &out
		}
		send(t, "POST", url, http.Header{"X-Amz-Target": {"TrentService." + call}, "Content-Type": {"application/x-amz-json-1.1"},
			"Authorization": {"AWS4-HMAC-SHA256 Credential=k/20240101/" + region + "/kms/aws4_request, SignedHeaders=host, Signature=0"}}, body, into)
		return out.KeyMetadata.Arn
	}
	// The key's ARN names a region other than the default one.
	roundTrip(t, Config{ClusterKey: "aws-kms:" + kms("eu-west-1", "CreateKey", "{}"), KMSEndpoint: url})

	kms("us-east-1", "CreateAlias", `{"AliasName":"alias/ring","TargetKeyId":"`+kms("us-east-1", "CreateKey", "{}")+`"}`)
	cfg := Config{ClusterKey: "aws-kms:alias/ring", KMSEndpoint: url}
	d := roundTrip(t, cfg)
	kms("us-east-1", "UpdateAlias", `{"AliasName":"alias/ring","TargetKeyId":"`+kms("us-east-1", "CreateKey", "{}")+`"}`)
	r, _ := ringOf(t, cfg)
	if secret, err := r.Open(t.Context(), d.Key, d.Wrapped); !bytes.Equal(secret, d.Secret) {
		t.Errorf("after the alias has moved: %v", err)
	}
	if s := r.Check(t.Context(), "aws-kms:alias/none"); s.State != Deleted {
		t.Errorf("a key that is not there: %+v", s)
	}
}

func TestRealVault(t *testing.T) {
	url := endpoint(t, "ALLUVIUM_TEST_VAULT")
	root := func(method, path, body string, out any) {
		t.Helper()
		send(t, method, url+"/v1/"+path, http.Header{"X-Vault-Token": {"root"}}, body, out)
	}
	root("POST", "sys/mounts/team/transit", `{"type":"transit"}`, nil)
	defer root("DELETE", "sys/mounts/team/transit", "", nil)
	root("POST", "team/transit/keys/k", `{}`, nil)
	const policy = `{"policy":"path \"team/transit/datakey/plaintext/*\" { capabilities = [\"update\"] }\npath \"team/transit/decrypt/*\" { capabilities = [\"update\"] }"}`
	root("PUT", "sys/policies/acl/alluvium", policy, nil)
	var made struct {
		Auth struct {
			Token string `json:"client_token"`
		}
	}
	root("POST", "auth/token/create", `{"policies":["alluvium"]}`, &made)
	cfg := Config{ClusterKey: "vault:team/transit/k", Vault: Vault{Addr: url, Token: made.Auth.Token}}
	roundTrip(t, cfg)
	r, _ := ringOf(t, cfg)
	f := func(method, path, body string, want State) {
		t.Helper()
		root(method, path, body, nil)
		if s := r.Check(t.Context(), cfg.ClusterKey); s.State != want {
			t.Errorf("after %s %s %s: %+v, want %s", method, path, body, s, want)
		}
	}
	f("GET", "team/transit/keys/k", "", Usable)
	f("POST", "team/transit/keys/k/rotate", `{}`, Usable)
	f("POST", "team/transit/keys/k/config", `{"min_decryption_version":2}`, Disabled)
	f("POST", "team/transit/keys/k/config", `{"min_decryption_version":1,"deletion_allowed":true}`, Usable)
	f("DELETE", "sys/policies/acl/alluvium", "", Denied)
	f("PUT", "sys/policies/acl/alluvium", policy, Usable)
	f("DELETE", "team/transit/keys/k", "", Deleted)
	fresh, _ := ringOf(t, cfg)
	if s := fresh.Check(t.Context(), cfg.ClusterKey); s.State != Deleted {
		t.Errorf("a new data key of a key that is gone: %+v", s)
	}
	f("POST", "team/transit/keys/k", `{}`, Replaced)
}
