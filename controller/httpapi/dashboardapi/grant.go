package dashboardapi

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/security/auth"
)

// grant is the capability encoded in a share link. It permits one action on behalf of a user until
// it expires.
type grant struct {
	user, what string
	until      time.Time
	// login is the identity of the API token that the link contains. It is nil for an ordinary
	// share link, which uses the full privileges of user.
	login *auth.Login
}

// grantSigner signs and verifies stateless link tokens with the cluster secret. Changing the user's
// password or dropping the user revokes them.
type grantSigner struct {
	accounts auth.Accounts
	secret   string
	// open reports whether authentication is off.
	open func() bool
}

const grantPrefix = "grant"

func (g *grantSigner) token(x grant) string {
	b64 := base64.RawURLEncoding.EncodeToString
	claim := strings.Join([]string{grantPrefix, b64([]byte(x.user)), b64([]byte(x.what)), strconv.FormatInt(x.until.Unix(), 36)}, ".")
	account, _ := g.accounts.Account(x.user)
	return claim + "." + b64(g.sign(account, claim))
}

// sign returns the HMAC of claim. It derives a key that is used only for share links, so that
// session tokens and link tokens are not interchangeable.
func (g *grantSigner) sign(account auth.Account, claim string) []byte {
	sum := func(key []byte, text string) []byte {
		h := hmac.New(sha256.New, key)
		h.Write([]byte(text)) // never fails
		return h.Sum(nil)
	}
	// The key depends on the password verifier, so a password change revokes the user's links. An
	// account without a password uses its ID instead, so that its links are not valid for a later
	// account with the same name.
	return sum(sum([]byte(g.secret), "grant key of "+cmp.Or(account.Verifier, account.ID)), claim)
}

// verify checks a token and returns its grant. The token of an unknown user is valid only while
// authentication is off.
func (g *grantSigner) verify(token string) (x grant, err error) {
	bad := api.Errorf(http.StatusForbidden, "the link is invalid or has been revoked: request a new link")
	parts := strings.Split(token, ".")
	if len(parts) != 5 || parts[0] != grantPrefix {
		return x, bad
	}
	user, err1 := base64.RawURLEncoding.DecodeString(parts[1])
	what, err2 := base64.RawURLEncoding.DecodeString(parts[2])
	until, err3 := strconv.ParseInt(parts[3], 36, 64)
	proof, err4 := base64.RawURLEncoding.DecodeString(parts[4])
	if err1 != nil || err2 != nil || err3 != nil || err4 != nil {
		return x, bad
	}
	account, known := g.accounts.Account(string(user))
	switch {
	case !known && !g.open(), !hmac.Equal(proof, g.sign(account, strings.Join(parts[:4], "."))):
		return x, bad
	case time.Now().Unix() >= until:
		return x, api.Errorf(http.StatusForbidden, "the link has expired: request a new link")
	}
	return grant{user: string(user), what: string(what), until: time.Unix(until, 0)}, nil
}
