package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"sync"
	"time"
)

// CacheTime is how long a verified password is cached.
const CacheTime = 60 * time.Second

// maxCached bounds the password cache, which is cleared when full.
const maxCached = 10_000

// Checker verifies passwords and caches successes for CacheTime, because HTTP Basic sends the
// password with every request and key derivation takes almost a millisecond. The cache key is a
// keyed hash of verifier and password, so password changes take effect immediately. It is safe for
// concurrent use.
type Checker struct {
	key [sha256.Size]byte
	now func() time.Time

	mu    sync.Mutex
	known map[[sha256.Size]byte]time.Time // expiry time of each verified password, keyed by Checker.hash
}

// NewChecker returns a Checker; a nil clock means time.Now.
func NewChecker(now func() time.Time) *Checker {
	if now == nil {
		now = time.Now
	}
	c := &Checker{now: now, known: map[[sha256.Size]byte]time.Time{}}
	rand.Read(c.key[:]) // crypto/rand.Read never fails
	return c
}

// Cached reports whether password matched verifier within the last CacheTime.
func (c *Checker) Cached(verifier, password string) bool {
	return c.remembered(c.hash(verifier, password))
}

// Check reports whether password matches verifier, and caches a match.
func (c *Checker) Check(verifier, password string) bool {
	if !CheckPassword(verifier, password) {
		return false
	}
	c.remember(c.hash(verifier, password))
	return true
}

// hash returns the cache key for a verifier and password. It runs on every HTTP request and the
// result never leaves the process, so it prefixes the input with a secret instead of computing an
// HMAC.
func (c *Checker) hash(verifier, password string) [sha256.Size]byte {
	b := append(make([]byte, 0, 256), c.key[:]...)
	b = append(append(b, verifier...), 0) // NUL is an unambiguous separator, because a verifier never contains one
	return sha256.Sum256(append(b, password...))
}

func (c *Checker) remembered(k [sha256.Size]byte) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	until, ok := c.known[k]
	return ok && c.now().Before(until)
}

func (c *Checker) remember(k [sha256.Size]byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.known) >= maxCached {
		clear(c.known)
	}
	c.known[k] = c.now().Add(CacheTime)
}

// Clear empties the cache.
func (c *Checker) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.known)
}
