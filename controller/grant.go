package controller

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
	"github.com/alluviumdb/alluvium/internal/auth"
)

// grant lets whoever has its token do one thing until a time, on behalf of a user.
type grant struct {
	user, what string
	until      time.Time
	// login is that of a token of the gate; nil means the user with all its rights.
	login *auth.Login
}

// grants makes and reads the tokens of grants. Nothing is stored: a token is a claim with a
// proof by the cluster secret, and ends early with the password or account of its user.
type grants struct {
	accounts auth.Accounts
	secret   string
	// open tells that nobody needs an account.
	open func() bool
}

const grantPrefix = "grant"

func (g *grants) token(x grant) string {
	b64 := base64.RawURLEncoding.EncodeToString
	claim := strings.Join([]string{grantPrefix, b64([]byte(x.user)), b64([]byte(x.what)), strconv.FormatInt(x.until.Unix(), 36)}, ".")
	account, _ := g.accounts.Account(x.user)
	return claim + "." + b64(g.prove(account, claim))
}

// prove has a key of its own: the token of a session is no grant, and the other way round.
func (g *grants) prove(account auth.Account, claim string) []byte {
	sum := func(key []byte, text string) []byte {
		h := hmac.New(sha256.New, key)
		h.Write([]byte(text)) // never fails
		return h.Sum(nil)
	}
	// Without a password, only the ID distinguishes the account from a later one of the same name.
	return sum(sum([]byte(g.secret), "grant key of "+cmp.Or(account.Verifier, account.ID)), claim)
}

// read returns what a token grants. One of somebody without an account is good for as long as
// nobody needs one.
func (g *grants) read(token string) (x grant, err error) {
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
	case !known && !g.open(), !hmac.Equal(proof, g.prove(account, strings.Join(parts[:4], "."))):
		return x, bad
	case time.Now().Unix() >= until:
		return x, api.Errorf(http.StatusForbidden, "the link has expired: request a new link")
	}
	return grant{user: string(user), what: string(what), until: time.Unix(until, 0)}, nil
}
