// Package attestation defines the signed documents about the commit log of temporal tables: checkpoints
// and query receipts. Signatures are ECDSA with P-256 and SHA-256. docs/security/hash-format.md
// specifies the formats, which third parties implement and which therefore must not change.
package attestation

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
)

// Errors of Envelope.Open.
var (
	ErrWrongKey     = errors.New("wrong public key")
	ErrBadSignature = errors.New("the signature is invalid")
)

// Signer holds a private key. It is safe for concurrent use.
type Signer interface {
	// Sign returns the ASN.1 signature of a SHA-256 digest, and the public key in PKIX DER form.
	Sign(ctx context.Context, digest []byte) (signature, publicKey []byte, err error)
}

// LocalSigner is a Signer whose key is in memory.
type LocalSigner struct{ Key *ecdsa.PrivateKey }

// Sign implements Signer.
func (s LocalSigner) Sign(_ context.Context, digest []byte) (signature, publicKey []byte, err error) {
	if publicKey, err = x509.MarshalPKIXPublicKey(&s.Key.PublicKey); err != nil {
		return nil, nil, err
	}
	signature, err = ecdsa.SignASN1(rand.Reader, s.Key, digest)
	return signature, publicKey, err
}

// ParsePrivateKey reads a P-256 key from PEM in PKCS #8 or SEC 1 form.
func ParsePrivateKey(data []byte) (LocalSigner, error) {
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
		if err != nil {
			parsed, err = x509.ParseECPrivateKey(block.Bytes)
		}
		if key, ok := parsed.(*ecdsa.PrivateKey); err == nil && ok && key.Curve == elliptic.P256() {
			return LocalSigner{key}, nil
		}
	}
	return LocalSigner{}, errors.New("invalid signing key: expected an unencrypted ECDSA P-256 private key in PEM format")
}

// PublicKeys holds the trusted keys by fingerprint.
type PublicKeys map[string]*ecdsa.PublicKey

// Add reads a public key in PKIX form, encoded as PEM or DER.
func (k PublicKeys) Add(data []byte) error {
	if block, _ := pem.Decode(data); block != nil {
		data = block.Bytes
	}
	parsed, err := x509.ParsePKIXPublicKey(data)
	key, ok := parsed.(*ecdsa.PublicKey)
	if err != nil || !ok || key.Curve != elliptic.P256() {
		return errors.New("invalid public key: expected an ECDSA P-256 public key in PEM or DER format")
	}
	k[fingerprint(data)] = key
	return nil
}

func fingerprint(publicKey []byte) string {
	sum := sha256.Sum256(publicKey)
	return hex.EncodeToString(sum[:])
}

// Document is a *Checkpoint or a *Receipt.
type Document interface{ documentType() string }

// Envelope is a signed document. The payload is JSON inside a string, so that reformatting the
// envelope does not change the signed bytes.
type Envelope struct {
	Type      string `json:"type"`
	Payload   string `json:"payload"`
	Key       string `json:"key"` // fingerprint of the public key
	Signature []byte `json:"signature"`
}

func (e *Envelope) digest() []byte {
	sum := sha256.Sum256([]byte(e.Type + "\n" + e.Payload))
	return sum[:]
}

// Sign signs a document.
func Sign(ctx context.Context, s Signer, doc Document) (Envelope, error) {
	payload, err := json.Marshal(doc)
	if err != nil {
		return Envelope{}, err
	}
	e := Envelope{Type: doc.documentType(), Payload: string(payload)}
	signature, publicKey, err := s.Sign(ctx, e.digest())
	e.Signature, e.Key = signature, fingerprint(publicKey)
	return e, err
}

// Open checks the signature and decodes the payload into doc.
func (e *Envelope) Open(keys PublicKeys, doc Document) error {
	switch key := keys[e.Key]; {
	case e.Type != doc.documentType():
		return fmt.Errorf("the document has type %q instead of %q", e.Type, doc.documentType())
	case key == nil:
		return fmt.Errorf("%w: the document was signed by the key with fingerprint %q", ErrWrongKey, e.Key)
	case !ecdsa.VerifyASN1(key, e.digest(), e.Signature):
		return ErrBadSignature
	}
	return json.Unmarshal([]byte(e.Payload), doc)
}
