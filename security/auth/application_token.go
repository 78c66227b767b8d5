package auth

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/alluviumdb/alluvium/internal/resource"
)

const (
	// audience identifies the cluster in the optional claim "aud".
	audience = "alluvium"
	// clockSkew is how far an application's clock may be ahead.
	clockSkew = time.Minute
)

// errBadSignature does not reveal which roles and keys exist.
const errBadSignature = loginError(`the token's signature is wrong, or its header "kid" does not name a signing key`)

// SigningKey lets an application sign tokens for one role. It contains no secret; see Gate.SigningSecret.
type SigningKey struct {
	Role, Name string
	// Salt is random, so a key that reuses the name of a revoked key has another secret.
	Salt string
	// Reserved lists the attributes that the role defines. A token cannot override them.
	Reserved []string
	// Suspended is why the role cannot have application tokens at present, or nil.
	Suspended error
	// Until is the VALID UNTIL of the role; zero means never.
	Until time.Time
}

// ID returns the value of the header "kid" in the key's tokens.
func (k *SigningKey) ID() string { return k.Role + ":" + k.Name }

// EnableApplicationTokens makes g accept tokens that applications sign. find returns a key of a role, or
// nil, and must be safe for concurrent use. Call it before g authenticates any client.
func (g *Gate) EnableApplicationTokens(find func(role, name string) *SigningKey) { g.findKey = find }

// SigningSecret returns the HS256 secret of k as a string. It is derived from the cluster secret, so
// that the cluster state and its backups do not contain it.
func (g *Gate) SigningSecret(k *SigningKey) string {
	return hex.EncodeToString(mac(mac([]byte(g.secret), "signing key "+k.ID()), k.Salt))
}

// signingKey returns the key with the given ID, or nil.
func (g *Gate) signingKey(id string) *SigningKey {
	if g.findKey == nil || g.secret == "" {
		return nil
	}
	role, name, _ := strings.Cut(id, ":")
	return g.findKey(role, name)
}

// currentSalt returns the salt of the key that l depends on, or an error if the key does not allow l.
func (g *Gate) currentSalt(l *Login) (string, error) {
	key := g.signingKey(l.keyID)
	switch {
	case key == nil, !key.Until.IsZero() && !g.now().Before(key.Until):
		return "", ErrExpired
	case key.Suspended != nil:
		return "", Rejectf("the token's signing key is suspended: %v", key.Suspended)
	}
	for name := range l.Principal.Attributes {
		if slices.Contains(key.Reserved, name) {
			return "", Rejectf("the token cannot set attribute %q, because its role defines it", name)
		}
	}
	return key.Salt, nil
}

// These limits bound the memory of verifiedTokens.
const (
	maxVerifiedTokens     = 4096
	maxVerifiedTokenBytes = 1024
)

// verifiedTokens caches the logins of application tokens, because a page sends the same token with every
// request. It is keyed by hash, so that it holds no credentials.
type verifiedTokens struct {
	mu     sync.Mutex
	logins map[[sha256.Size]byte]Login
}

func (v *verifiedTokens) get(hash [sha256.Size]byte) (Login, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	l, ok := v.logins[hash]
	return l, ok
}

func (v *verifiedTokens) put(hash [sha256.Size]byte, l *Login) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.logins == nil || len(v.logins) >= maxVerifiedTokens {
		v.logins = map[[sha256.Size]byte]Login{}
	}
	v.logins[hash] = *l
}

// applicationLogin is verifyApplicationToken with a cache. The caller must still call validate.
func (g *Gate) applicationLogin(token string) (*Login, error) {
	hash := sha256.Sum256([]byte(token))
	// A token that is no longer valid is verified again, so that its error does not depend on the cache.
	if l, ok := g.verified.get(hash); ok && g.validate(&l) == nil {
		return &l, nil
	}
	l, err := g.verifyApplicationToken(token)
	if err == nil && len(token) <= maxVerifiedTokenBytes {
		g.verified.put(hash, l)
	}
	return l, err
}

// verifyApplicationToken verifies a JWT (RFC 7519) that an application signed with a SigningKey. It
// returns errForeignToken unless the algorithm is HS256, which identity providers may not use.
func (g *Gate) verifyApplicationToken(token string) (*Login, error) {
	signed, err := jose.ParseSignedCompact(token, []jose.SignatureAlgorithm{jose.HS256})
	if err != nil {
		return nil, errForeignToken
	}
	if len(token) > maxTokenBytes {
		return nil, Rejectf("the token exceeds %d bytes", maxTokenBytes)
	}
	key := g.signingKey(signed.Signatures[0].Protected.KeyID)
	if key == nil {
		return nil, errBadSignature
	}
	payload, err := signed.Verify([]byte(g.SigningSecret(key)))
	if err != nil {
		return nil, errBadSignature
	}
	claims, err := readClaims(payload, g.now())
	if err != nil {
		return nil, Rejectf("the token's claims are invalid: %v", err)
	}
	p := &Principal{
		User:       resource.ApplicationPrefix + key.Role + ":" + claims.Subject,
		External:   true,
		Token:      true,
		Roles:      []string{key.Role},
		Attributes: claims.Attributes,
	}
	return &Login{
		Principal: p, Method: ByToken, Until: claims.Expiry.Time(), Endpoints: claims.Endpoints,
		dashboard: string(claims.Dashboard), keyID: key.ID(), verifier: key.Salt,
	}, nil
}

// applicationClaims is the payload of an application token.
type applicationClaims struct {
	jwt.Claims
	Attributes attributeClaim `json:"attributes"`
	Endpoints  EndpointScope  `json:"endpoints"`
	Dashboard  dashboardClaim `json:"dashboard"`
}

func readClaims(payload []byte, now time.Time) (*applicationClaims, error) {
	c, decoder := &applicationClaims{}, json.NewDecoder(bytes.NewReader(payload))
	decoder.DisallowUnknownFields() // otherwise a typo in "endpoints" would yield an unrestricted token
	switch err := decoder.Decode(c); {
	case err != nil:
		return nil, err
	// The lower bound excludes the zero time.Time, with which a Login never expires.
	case c.Expiry == nil || *c.Expiry <= 0 || int64(*c.Expiry) > now.Add(MaxTokenTime+clockSkew).Unix():
		return nil, fmt.Errorf(`"exp" is required, in seconds since 1970, and can be at most %.0f hours ahead`, MaxTokenTime.Hours())
	case c.NotBefore != nil && int64(*c.NotBefore) > now.Add(clockSkew).Unix():
		return nil, errors.New(`"nbf" is in the future`)
	case len(c.Audience) > 0 && !c.Audience.Contains(audience):
		return nil, fmt.Errorf(`"aud" must be absent or include %q`, audience)
	case c.Dashboard != "" && c.Endpoints != nil:
		return nil, errors.New(`"dashboard" and "endpoints" cannot be combined`)
	case c.Subject == "":
		return nil, errors.New(`"sub" is required`)
	}
	return c, checkSubject(c.Subject)
}

// errOnlyDashboard rejects a valid token for anything but its dashboard.
const errOnlyDashboard = loginError("the token is valid only in the URL of the dashboard that it names")

// dashboardClaim is the name of the only dashboard that a token can open.
type dashboardClaim string

// UnmarshalJSON implements json.Unmarshaler. It rejects null and "", which would lift the restriction.
func (d *dashboardClaim) UnmarshalJSON(text []byte) error {
	if json.Unmarshal(text, (*string)(d)) != nil || *d == "" {
		return errors.New(`"dashboard" must be the name of a dashboard`)
	}
	return nil
}

// attributeClaim holds attributes by their lower-case names, as policies look them up.
type attributeClaim map[string]string

// UnmarshalJSON implements json.Unmarshaler.
func (a *attributeClaim) UnmarshalJSON(text []byte) error {
	var given map[string]json.RawMessage
	if json.Unmarshal(text, &given) != nil {
		return errors.New(`"attributes" must be an object`)
	}
	*a = attributeClaim{}
	for name, value := range given {
		name = strings.ToLower(name)
		text, ok := scalarText(value)
		if _, twice := (*a)[name]; twice || !ok {
			return fmt.Errorf("attribute %q must be one string, number or boolean", name)
		}
		(*a)[name] = text
	}
	return nil
}
