// Package auth authenticates users and cluster processes with SCRAM-SHA-256, tokens and the cluster
// secret. The caller stores accounts, and package access handles authorization.
//
// All user logins go through a Gate, the authenticator of a process. It returns a Login, which
// holds the Principal (the authenticated identity) and the expiry of the credentials. A ticket is a
// Login that is serialized and signed with a key derived from the cluster secret, so that any
// process can verify it. A verifier is a stored SCRAM password hash.
//
// Lock order: the mutexes of this package are never nested. None is held while a password is hashed
// or an observer is called.
package auth

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/xdg-go/scram"
	"github.com/xdg-go/stringprep"
)

// Iterations is the PBKDF2 iteration count of new verifiers, as PostgreSQL's.
const Iterations = 4096

// maxIterations limits the iteration count of a parsed verifier, so that a malicious verifier
// cannot make a login take minutes.
const maxIterations = 1 << 22

const (
	verifierScheme = "SCRAM-SHA-256"
	// maxPasswordBytes limits the length of a password, and thus the cost of normalizing and
	// hashing it.
	maxPasswordBytes = 4096
	saltBytes        = 16
)

// ErrBadVerifier is returned for a malformed SCRAM-SHA-256 verifier.
var ErrBadVerifier = errors.New("malformed SCRAM-SHA-256 verifier")

// ErrEmptyPassword is returned by NewVerifier for an empty password.
var ErrEmptyPassword = errors.New("the password is empty")

// ErrLongPassword is returned by NewVerifier for an oversized password.
var ErrLongPassword = fmt.Errorf("the password is longer than %d bytes", maxPasswordBytes)

// NewVerifier returns the verifier of a password in PostgreSQL's form:
// SCRAM-SHA-256$iterations:salt$storedKey:serverKey, parts in base64.
func NewVerifier(password string) (string, error) {
	switch {
	case password == "":
		return "", ErrEmptyPassword
	case len(password) > maxPasswordBytes:
		return "", ErrLongPassword
	}
	salt := make([]byte, saltBytes)
	if _, err := rand.Read(salt); err != nil {
		return "", fmt.Errorf("could not generate salt: %w", err)
	}
	return verifierOf(password, salt, Iterations)
}

func verifierOf(password string, salt []byte, iterations int) (string, error) {
	stored, server, err := deriveKeys(password, salt, iterations)
	if err != nil {
		return "", err
	}
	std := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("%s$%d:%s$%s:%s", verifierScheme, iterations, std(salt), std(stored), std(server)), nil
}

// deriveKeys computes the stored and the server key of RFC 5802.
func deriveKeys(password string, salt []byte, iterations int) (stored, server []byte, err error) {
	salted, err := pbkdf2.Key(sha256.New, prepare(password), salt, iterations, sha256.Size)
	if err != nil {
		return nil, nil, fmt.Errorf("could not derive SCRAM keys from the password: %w", err)
	}
	client := mac(salted, "Client Key")
	sum := sha256.Sum256(client)
	return sum[:], mac(salted, "Server Key"), nil
}

func mac(key []byte, text string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

// prepare normalises a password by SASLprep; text that SASLprep rejects is used as it is, as
// PostgreSQL does.
func prepare(password string) string {
	if p, err := stringprep.SASLprep.Prepare(password); err == nil {
		return p
	}
	return password
}

// ParseVerifier reads a verifier into the form that SCRAM conversations use.
func ParseVerifier(verifier string) (scram.StoredCredentials, error) {
	var none scram.StoredCredentials
	parts := strings.Split(verifier, "$")
	if len(parts) != 3 || parts[0] != verifierScheme {
		return none, ErrBadVerifier
	}
	count, salt64, ok1 := strings.Cut(parts[1], ":")
	stored64, server64, ok2 := strings.Cut(parts[2], ":")
	n, err := strconv.Atoi(count)
	if !ok1 || !ok2 || err != nil || n < 1 || n > maxIterations {
		return none, ErrBadVerifier
	}
	salt, err1 := base64.StdEncoding.DecodeString(salt64)
	stored, err2 := base64.StdEncoding.DecodeString(stored64)
	server, err3 := base64.StdEncoding.DecodeString(server64)
	if err := errors.Join(err1, err2, err3); err != nil {
		return none, fmt.Errorf("%w: %w", ErrBadVerifier, err)
	}
	if len(salt) == 0 || len(stored) != sha256.Size || len(server) != sha256.Size {
		return none, ErrBadVerifier
	}
	return scram.StoredCredentials{
		KeyFactors: scram.KeyFactors{Salt: string(salt), Iters: n},
		StoredKey:  stored,
		ServerKey:  server,
	}, nil
}

// CheckPassword reports whether password matches verifier. It runs a full key derivation; Checker
// adds a cache.
func CheckPassword(verifier, password string) bool {
	c, err := ParseVerifier(verifier)
	if err != nil || len(password) > maxPasswordBytes {
		return false
	}
	stored, _, err := deriveKeys(password, []byte(c.Salt), c.Iters)
	return err == nil && subtle.ConstantTimeCompare(stored, c.StoredKey) == 1
}

// MockVerifier returns a verifier for a nonexistent user, to prevent user enumeration. No password
// matches it, and its SCRAM exchange looks like a real one. It depends only on the cluster secret
// and the name, so every instance reports the same salt, as for a real user.
func MockVerifier(secret, user string) string {
	part := func(what string) []byte { return mac([]byte(secret), "no such user: "+what+" of "+user) }
	std := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("%s$%d:%s$%s:%s", verifierScheme, Iterations,
		std(part("salt")[:saltBytes]), std(part("stored key")), std(part("server key")))
}
