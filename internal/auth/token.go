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

// Bounds of tokens.
const (
	MaxTokenTime = 24 * time.Hour
	// maxTokenBytes leaves room in the header of a request, and in a message before a login.
	maxTokenBytes   = 16 << 10
	maxSubjectBytes = 128
)

// tokenPrefix begins the names of those whom a token gives roles of their own.
const tokenPrefix = "token:"

// TokenRequest asks for a token.
//
// Without Roles the token is its maker, with Filters added. With Roles it is somebody else, whom
// only an administrator may make up: fewer roles than one's own could mean fewer masks, and
// other attributes other rows.
type TokenRequest struct {
	Life time.Duration
	// Subject names who gets the Roles; "" means a random name.
	Subject    string
	Roles      []string
	Attributes map[string]string
	Filters    map[string]string
	// Only is the one thing that the token is good for, see Linked; "" means all but to make tokens.
	Only string
}

// ErrNotAllowed is wrapped by the refusal of a token that would give more than its maker has.
var ErrNotAllowed = errors.New("not allowed")

// Mint returns a token, and the login that it gives. It ends with its maker's account and
// password, and for a maker without an account no later than the maker's own credentials, or
// than a browser's session where these have no end.
func (g *Gate) Mint(by *Login, req TokenRequest) (token string, l *Login, err error) {
	if err := req.check(); err != nil {
		return "", nil, err
	}
	maker := by.Principal
	l = &Login{Method: ByToken, Until: g.now().Add(req.Life).Truncate(time.Second), maker: maker, chosen: len(req.Roles) > 0}
	switch {
	case maker.External && by.Until.IsZero(): // a password of the directory, which nobody asks again about the token
		l.Until = earlier(g.now().Add(g.providers().SessionTime).Truncate(time.Second), l.Until)
	case maker.External:
		l.Until = earlier(by.Until, l.Until)
	}
	p := *maker
	switch {
	case maker.Token || by.Method == ByEmergency:
		return "", nil, fmt.Errorf("%w: a user who logged in with a token or an emergency password cannot create tokens, because they could outlive that login", ErrNotAllowed)
	case l.chosen && !g.accounts.Superuser(maker):
		return "", nil, fmt.Errorf("%w: only administrators can set roles and attributes on a token; other users can only add filters", ErrNotAllowed)
	case l.chosen:
		p = Principal{User: tokenPrefix + cmp.Or(req.Subject, rand.Text()), External: true, Roles: slices.Compact(slices.Sorted(slices.Values(req.Roles))), Attributes: req.Attributes}
	}
	p.Token, p.Filters = true, req.Filters
	l.Principal = &p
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
		return errors.New("a token with a subject or attributes must also specify roles; otherwise it would have its creator's identity")
	case len(req.Subject) > maxSubjectBytes || strings.ContainsFunc(req.Subject, unicode.IsControl):
		return fmt.Errorf("a subject must be a single line of at most %d bytes", maxSubjectBytes)
	}
	for table, condition := range req.Filters {
		if table == "" || strings.TrimSpace(condition) == "" {
			return fmt.Errorf("invalid row filter for table %q: the table name and the predicate must not be empty", table)
		}
	}
	return nil
}

// IsToken tells whether a text has the form of what Mint returns.
func IsToken(text string) bool { return strings.HasPrefix(text, ticketPrefix) }

// Linked lets in a request that has a token in its address, and returns the one thing that the
// token is good for. The caller sees to it that nothing else is done with the login.
func (g *Gate) Linked(r *http.Request, token string) (l *Login, only string, err error) {
	l, use, err := g.redeem(token)
	only, ok := strings.CutPrefix(use, useOnly)
	if err == nil && !ok {
		err = ErrBadLogin
	}
	l, err = g.conclude(Attempt{Client: clientOf(r), Method: ByToken}, l, err)
	return l, only, err
}

// Vouch returns the Authorization header by which another process takes a login that this one has
// checked. For a user who was dropped meanwhile it is one that is refused.
func (g *Gate) Vouch(l *Login) string {
	token, _ := g.issue(l, usePassed)
	return bearerPrefix + token
}
