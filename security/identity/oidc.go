package identity

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"golang.org/x/oauth2"

	"github.com/alluviumdb/alluvium/security/auth"
)

// OIDCConfig configures an OpenID Connect provider.
type OIDCConfig struct {
	Issuer   string `yaml:"issuer"`
	ClientID string `yaml:"clientId"`
	// ClientSecretFile is "" for a public client.
	ClientSecretFile string `yaml:"clientSecretFile"`
	// CA is the path of a CA bundle; "" means system roots.
	CA string `yaml:"ca"`
	// Audiences are accepted in bearer tokens in addition to ClientID.
	Audiences []string `yaml:"audiences"`
	// Scopes are requested in addition to openid. The default is profile and email.
	Scopes []string `yaml:"scopes"`
	// RedirectURL is the callback URL; "" derives it from the request.
	RedirectURL string `yaml:"redirectUrl"`
	// UserClaim defaults to preferred_username and GroupsClaim to groups.
	UserClaim   string `yaml:"userClaim"`
	GroupsClaim string `yaml:"groupsClaim"`
	Mapping     `yaml:",inline"`
}

const (
	// oidcPrefix is prepended to the names of OIDC users.
	oidcPrefix = "oidc:"
	// keyRefreshInterval is the JWKS refresh interval. staleTime bounds the use of cached keys during an
	// outage, so that revoked keys eventually stop working.
	keyRefreshInterval = 5 * time.Minute
	staleTime          = 24 * time.Hour
	// minFetchInterval rate-limits fetches, which any client can trigger with an unknown key ID.
	minFetchInterval = 5 * time.Second
	// clockSkew is how far ahead the provider's clock may be. Expiry has no leeway.
	clockSkew = time.Minute
)

// algorithms are all asymmetric, because a symmetric verification key could also sign.
var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// OIDC implements auth.Issuer.
type OIDC struct {
	cfg    OIDCConfig
	secret string
	client *http.Client
	log    *slog.Logger
	now    func() time.Time
	cached atomic.Pointer[providerMetadata] // the provider's endpoints and signing keys; nil until fetched

	mu        sync.Mutex // held during fetches; guards the fields below
	lastFetch time.Time
	lastErr   error // result of the last fetch
}

// providerMetadata is a fetched discovery document and key set.
type providerMetadata struct {
	endpoint oauth2.Endpoint
	keys     []jose.JSONWebKey
	at       time.Time
}

// NewOIDC returns an OIDC client without contacting the provider.
func NewOIDC(cfg OIDCConfig, log *slog.Logger) (o *OIDC, err error) {
	if err := checkSecure(cfg.Issuer); err != nil {
		return nil, fmt.Errorf("issuer: %w", err)
	}
	if cfg.ClientID == "" {
		return nil, errors.New("clientId is missing")
	}
	if cfg.RedirectURL != "" && !strings.HasSuffix(cfg.RedirectURL, auth.CallbackPath) {
		return nil, fmt.Errorf("redirectUrl must end in %s", auth.CallbackPath)
	}
	cfg.UserClaim, cfg.GroupsClaim = cmp.Or(cfg.UserClaim, "preferred_username"), cmp.Or(cfg.GroupsClaim, "groups")
	o = &OIDC{cfg: cfg, log: log, now: time.Now}
	if o.secret, err = readSecret(cfg.ClientSecretFile); err != nil {
		return nil, fmt.Errorf("clientSecretFile: %w", err)
	}
	if o.client, err = newClient(cfg.CA); err != nil {
		return nil, err
	}
	return o, cfg.check()
}

// current returns the provider's metadata. It refreshes the cached copy if that is old or if the
// callback lacks reports that something is missing from it. During a routine refresh, other logins
// use the cached copy.
func (o *OIDC) current(ctx context.Context, lacks func(*providerMetadata) bool) (*providerMetadata, error) {
	p := o.cached.Load()
	switch usable := p != nil && o.now().Sub(p.at) < staleTime && !lacks(p); {
	case !usable:
		o.mu.Lock()
		defer o.mu.Unlock()
		err := o.refresh(ctx)
		return o.cached.Load(), err
	case o.now().Sub(p.at) >= keyRefreshInterval && o.mu.TryLock():
		defer o.mu.Unlock()
		o.refresh(ctx) // errors are logged; the cache stays valid
	}
	return o.cached.Load(), nil
}

// refresh fetches the metadata, at most once per minFetchInterval. The caller holds mu.
func (o *OIDC) refresh(ctx context.Context) error {
	if o.now().Sub(o.lastFetch) < minFetchInterval {
		return o.lastErr
	}
	// Other waiters share the result, so ignore this caller's cancellation.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
	defer cancel()
	p, err := o.fetch(ctx)
	if o.lastFetch, o.lastErr = o.now(), nil; err != nil {
		o.lastErr = unavailable(o.log, "OpenID Connect", err)
		return o.lastErr
	}
	o.cached.Store(p)
	return nil
}

// fetch downloads the metadata and the signing keys. It does not use oidc.RemoteKeySet, which never
// expires a cached key and refetches for every forged token.
func (o *OIDC) fetch(ctx context.Context) (*providerMetadata, error) {
	d, err := discover(ctx, o.client, o.cfg.Issuer)
	if err != nil {
		return nil, err
	}
	var doc struct {
		KeysURL string `json:"jwks_uri"`
	}
	if err := d.Claims(&doc); err != nil {
		return nil, err
	}
	var set struct{ Keys []json.RawMessage }
	if err := getJSON(ctx, o.client, doc.KeysURL, &set); err != nil {
		return nil, err
	}
	p := &providerMetadata{endpoint: d.Endpoint(), at: o.now()}
	for _, raw := range set.Keys {
		var k jose.JSONWebKey
		if k.UnmarshalJSON(raw) == nil && k.IsPublic() && k.Use != "enc" { // skip unsupported keys
			p.keys = append(p.keys, k)
		}
	}
	return p, nil
}

// Verify implements auth.Issuer.
func (o *OIDC) Verify(ctx context.Context, token string) (*auth.Principal, time.Time, error) {
	all, until, err := o.check(ctx, token, append(jwt.Audience{o.cfg.ClientID}, o.cfg.Audiences...))
	if err != nil {
		return nil, until, err
	}
	p, err := o.principal(all)
	return p, until, err
}

// check verifies a token's signature, audience and validity period, and returns its claims.
func (o *OIDC) check(ctx context.Context, token string, audiences jwt.Audience) (all claims, until time.Time, err error) {
	t, err := jwt.ParseSigned(token, algorithms)
	if err != nil {
		return nil, until, auth.ErrBadLogin
	}
	id := t.Headers[0].KeyID
	named := func(k jose.JSONWebKey) bool { return id == "" || k.KeyID == id }
	p, err := o.current(ctx, func(p *providerMetadata) bool { return !slices.ContainsFunc(p.keys, named) })
	if err != nil {
		return nil, until, err
	}
	var c jwt.Claims
	switch now := o.now(); {
	case !slices.ContainsFunc(p.keys, func(k jose.JSONWebKey) bool { return named(k) && t.Claims(k.Key, &c, &all) == nil }):
		err = auth.Rejectf("the token is not signed by the identity provider")
	case c.Issuer != o.cfg.Issuer:
		err = auth.Rejectf("the token is from a different issuer")
	case !slices.ContainsFunc(audiences, c.Audience.Contains):
		err = auth.Rejectf("the token is not meant for this cluster: its audience (aud) must be %q", o.cfg.ClientID)
	case c.Expiry == nil || !now.Before(c.Expiry.Time()):
		err = auth.Rejectf("the token has expired: get a new one")
	case c.NotBefore != nil && now.Add(clockSkew).Before(c.NotBefore.Time()):
		err = auth.Rejectf("the token is not valid yet: check for clock skew")
	}
	return all, c.Expiry.Time(), err
}

func (o *OIDC) principal(c claims) (*auth.Principal, error) {
	name, _ := c.find(o.cfg.UserClaim).(string)
	switch {
	case name == "":
		return nil, auth.Rejectf("the token is missing the claim %s", o.cfg.UserClaim)
	case o.cfg.UserClaim == "email" && slices.Contains(c.values("email_verified"), "false"):
		return nil, auth.Rejectf("the identity provider has not verified the email address %q", name)
	}
	groups := c.values(o.cfg.GroupsClaim)
	return o.cfg.principal(oidcPrefix, name, func(g string) bool { return slices.Contains(groups, g) }, c.values)
}

func (o *OIDC) oauth(ctx context.Context, f auth.Flow) (*oauth2.Config, error) {
	p, err := o.current(ctx, func(*providerMetadata) bool { return false })
	if err != nil {
		return nil, err
	}
	return &oauth2.Config{ClientID: o.cfg.ClientID, ClientSecret: o.secret, Endpoint: p.endpoint,
		RedirectURL: cmp.Or(o.cfg.RedirectURL, f.Callback), Scopes: scopes(o.cfg.Scopes)}, nil
}

func scopes(given []string) []string {
	if len(given) == 0 {
		given = []string{"profile", "email"}
	}
	return append([]string{"openid"}, slices.DeleteFunc(slices.Clone(given), func(s string) bool { return s == "openid" })...)
}

// withAuthStyle sets how the client credentials are sent to the token endpoint. Otherwise the oauth2
// package would try both styles and could send a single-use authorization code twice.
func withAuthStyle(c *oauth2.Config) *oauth2.Config {
	if c.Endpoint.AuthStyle = oauth2.AuthStyleInParams; c.ClientSecret != "" {
		c.Endpoint.AuthStyle = oauth2.AuthStyleInHeader
	}
	return c
}

// Begin implements auth.Issuer.
func (o *OIDC) Begin(ctx context.Context, f auth.Flow) (string, error) {
	c, err := o.oauth(ctx, f)
	if err != nil {
		return "", err
	}
	return c.AuthCodeURL(f.State, oauth2.S256ChallengeOption(f.Verifier), oauth2.SetAuthURLParam("nonce", f.Nonce)), nil
}

// Finish implements auth.Issuer.
func (o *OIDC) Finish(ctx context.Context, f auth.Flow, code string) (*auth.Principal, error) {
	c, err := o.oauth(ctx, f)
	if err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeout(context.WithValue(ctx, oauth2.HTTPClient, o.client), requestTimeout)
	defer cancel()
	t, err := withAuthStyle(c).Exchange(limited, code, oauth2.VerifierOption(f.Verifier))
	if refused, ok := errors.AsType[*oauth2.RetrieveError](err); ok && refused.ErrorCode != "" {
		return nil, auth.Rejectf("the identity provider denied the login: %.80q", refused.ErrorCode)
	} else if err != nil {
		return nil, unavailable(o.log, "OpenID Connect", err)
	}
	token, _ := t.Extra("id_token").(string)
	all, _, err := o.check(ctx, token, jwt.Audience{o.cfg.ClientID})
	if err != nil {
		return nil, err
	}
	if nonce, _ := all["nonce"].(string); !auth.SecretEqual(nonce, f.Nonce) {
		return nil, auth.Rejectf("the token was issued for a different login attempt (nonce mismatch)")
	}
	return o.principal(all)
}

// claims holds the decoded payload of a JWT.
type claims map[string]any

// find looks up a claim by exact name, then as a dotted path.
func (c claims) find(name string) any {
	if v, ok := c[name]; ok {
		return v
	}
	first, rest, _ := strings.Cut(name, ".")
	if inner, ok := c[first].(map[string]any); ok {
		return claims(inner).find(rest)
	}
	return nil
}

// maxExact is the magnitude from which float64 rounds integers. A rounded numeric claim could equal
// another user's ID.
const maxExact = 1 << 53

// values returns a claim, or its elements, as strings.
func (c claims) values(name string) (out []string) {
	v := c.find(name)
	list, ok := v.([]any)
	if !ok {
		list = []any{v}
	}
	for _, v := range list {
		switch v := v.(type) {
		case string:
			out = append(out, v)
		case bool:
			out = append(out, strconv.FormatBool(v))
		case float64:
			if -maxExact < v && v < maxExact {
				out = append(out, strconv.FormatFloat(v, 'f', -1, 64))
			}
		}
	}
	return out
}
