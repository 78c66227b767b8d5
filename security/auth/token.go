package auth

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"
)

// Limits on tokens.
const (
	MaxTokenTime = 24 * time.Hour
	// maxTokenBytes keeps tokens within the limits on HTTP headers and pre-login messages.
	maxTokenBytes   = 16 << 10
	maxSubjectBytes = 128
)

// tokenPrefix starts the user name of a token that has its own roles.
const tokenPrefix = "token:"

// TokenRequest describes a token to mint.
//
// Without Roles, the token acts as its creator with Filters added. With Roles it is a new identity,
// which only administrators may create: dropping roles could remove masks, and other attributes
// could expose other rows.
type TokenRequest struct {
	Life time.Duration
	// Subject names the new identity; "" means a random name.
	Subject    string
	Roles      []string
	Attributes map[string]string
	Filters    map[string]string
	// RoleIDs and FilteredTables become the fields of Principal with these names.
	RoleIDs        map[string]string
	FilteredTables map[string]uint32
	// Only restricts the token to one resource (see Linked); "" means no restriction.
	Only string
	// Endpoints restricts the token to endpoints. It excludes Only.
	Endpoints EndpointScope
}

// ErrNotAllowed is wrapped when a token would exceed its creator's privileges.
var ErrNotAllowed = errors.New("not allowed")

// Mint returns a token and its login. Dropping the creator or changing its password revokes the
// token. For an external creator, it expires no later than the creator's credentials or, if they do
// not expire, SessionTime.
func (g *Gate) Mint(by *Login, req TokenRequest) (token string, l *Login, err error) {
	if err := req.check(); err != nil {
		return "", nil, err
	}
	maker := by.Principal
	l = &Login{Method: ByToken, Until: g.now().Add(req.Life).Truncate(time.Second), creator: maker, customRoles: len(req.Roles) > 0}
	switch {
	case maker.External && by.Until.IsZero():
		// Cap the lifetime, because the creator's LDAP entry is not rechecked when the token is
		// used.
		l.Until = earlier(g.now().Add(g.providers().SessionTime).Truncate(time.Second), l.Until)
	case maker.External:
		l.Until = earlier(by.Until, l.Until)
	}
	p := *maker
	switch {
	case maker.Token || by.Method == ByEmergency:
		return "", nil, fmt.Errorf("%w: cannot create tokens while logged in with a token or an emergency password", ErrNotAllowed)
	case l.customRoles && !g.accounts.Superuser(maker):
		return "", nil, fmt.Errorf("%w: only administrators can set roles and attributes on a token; other users can only add filters", ErrNotAllowed)
	case l.customRoles:
		p = Principal{
			User:       tokenPrefix + cmp.Or(req.Subject, rand.Text()),
			Unnamed:    req.Subject == "",
			External:   true,
			Roles:      slices.Compact(slices.Sorted(slices.Values(req.Roles))),
			RoleIDs:    req.RoleIDs,
			Attributes: req.Attributes,
		}
	}
	p.Token, p.Filters, p.FilteredTables = true, req.Filters, req.FilteredTables
	l.Principal, l.Endpoints = &p, req.Endpoints
	use := useLogin
	if req.Only != "" {
		use = useOnly + req.Only
	}
	if token, err = g.issue(l, use); len(token) > maxTokenBytes {
		return "", nil, fmt.Errorf("the token would exceed %d bytes", maxTokenBytes)
	}
	return token, l, err
}

func (req *TokenRequest) check() error {
	switch {
	case req.Life < time.Second || req.Life > MaxTokenTime:
		return fmt.Errorf("token lifetime must be between 1 and %.0f seconds", MaxTokenTime.Seconds())
	case len(req.Roles) == 0 && (req.Subject != "" || len(req.Attributes) > 0):
		return errors.New("a token that specifies a subject or attributes must also specify roles")
	case req.Endpoints != nil && (len(req.Endpoints) == 0 || req.Only != ""):
		return errors.New("a token that is restricted to endpoints must name at least one, and cannot also name a dashboard")
	}
	for table, condition := range req.Filters {
		if table == "" || strings.TrimSpace(condition) == "" {
			return fmt.Errorf("invalid row filter for table %q: the table name and the predicate must not be empty", table)
		}
	}
	return checkSubject(req.Subject)
}

func checkSubject(subject string) error {
	if len(subject) > maxSubjectBytes || strings.ContainsFunc(subject, unicode.IsControl) {
		return fmt.Errorf("the token subject must be a single line of at most %d bytes", maxSubjectBytes)
	}
	return nil
}

// Linked authenticates a token from a URL and returns the one resource it allows: TokenRequest.Only, or the
// claim "dashboard" of an application token. The caller must enforce that restriction.
func (g *Gate) Linked(r *http.Request, token string) (l *Login, only string, err error) {
	var restricted bool
	if strings.HasPrefix(token, ticketPrefix) {
		l, only, err = g.redeem(token)
		only, restricted = strings.CutPrefix(only, useOnly)
	} else if l, err = g.applicationLogin(token); err == nil {
		only, restricted = l.dashboard, l.dashboard != ""
	}
	if err == nil && !restricted {
		err = ErrBadLogin
	}
	l, err = g.finishAttempt(Attempt{Client: clientOf(r), Method: ByToken}, l, err)
	return l, only, err
}

// DelegationHeader returns an Authorization header that forwards a verified login to another process. The
// header is invalid if the user was dropped.
func (g *Gate) DelegationHeader(l *Login) string {
	token, _ := g.issue(l, useForwarded)
	return bearerPrefix + token
}
