package attestation

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"strings"
	"testing"
)

func TestEnvelope(t *testing.T) {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	private, _ := x509.MarshalECPrivateKey(key)
	public, _ := x509.MarshalPKIXPublicKey(&key.PublicKey)
	signer, err := ParsePrivateKey(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: private}))
	keys := PublicKeys{}
	if err := errors.Join(err, keys.Add(public)); err != nil {
		t.Fatal(err)
	}
	if _, err := ParsePrivateKey(public); err == nil || keys.Add(private) == nil {
		t.Error("accepted the wrong kind of key")
	}
	e, err := Sign(t.Context(), signer, &Checkpoint{Commit: 7})
	var checkpoint Checkpoint
	if err := errors.Join(err, e.Open(keys, &checkpoint)); err != nil || checkpoint.Commit != 7 {
		t.Fatal(checkpoint, err)
	}
	if e.Open(keys, &Receipt{}) == nil {
		t.Error("opened a checkpoint as a receipt")
	}
	if e.Type = (&Receipt{}).documentType(); !errors.Is(e.Open(keys, &Receipt{}), ErrBadSignature) {
		t.Error("the signature does not cover the type")
	}
}

func TestResultComparison(t *testing.T) {
	parse := func(text string) *Result {
		r := &Result{Columns: []Column{{"f", "double precision"}, {"n", "numeric"}}}
		for line := range strings.SplitSeq(text, ";") {
			f, n, _ := strings.Cut(line, ",")
			r.Rows = append(r.Rows, []*string{&f, &n})
			if f == "" {
				r.Rows[len(r.Rows)-1][0] = nil
			}
		}
		return r
	}
	for _, c := range []struct {
		a, b  string
		equal bool
	}{
		{"1,2;NaN,4", "NaN,4;1,2", true},
		{"0.3,1", "0.30000000000000004,1", false},
		{"1,0.3", "1,0.30000000000000004", false},
		{"0.3,1", "0.3000001,1", false},
		{"0,1", ",1", false},
		{"Infinity,1", "1,1", false},
		{"1,1;1,1;2,2", "1,1;2,2;2,2", false},
	} {
		if a, b := parse(c.a), parse(c.b); (a.Hash() == b.Hash()) != c.equal {
			t.Errorf("%+v", c)
		}
	}
}
