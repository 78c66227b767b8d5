package auth

import (
	"crypto/hmac"
	"encoding/base64"
	"encoding/json"
	"strings"
	"time"
)

// ticket is a login as text that the cluster has signed. Nothing is stored: whoever has the cluster
// secret and the accounts can check it, and it ends early with the password that it rests on.
// Its holder can read it.
type ticket struct {
	Use       string     `json:"use"`
	Method    Method     `json:"method"`
	Principal *Principal `json:"principal"`
	Maker     *Principal `json:"maker,omitempty"`
	Chosen    bool       `json:"chosen,omitempty"`
	// AccountID binds the ticket to the account of its owner, so that a later account of the same
	// name does not inherit it. The signature cannot ensure that for an account without a password.
	AccountID string `json:"account,omitempty"`
	// Until is when the login ends, Before until when the ticket is taken, in seconds since
	// 1970; zero is no bound.
	Until  int64 `json:"until,omitempty"`
	Before int64 `json:"before,omitempty"`
}

// Uses of tickets.
const (
	useLogin  = "login"  // by people and services
	usePassed = "passed" // from one process of the cluster to another
	useOnly   = "only "  // for the one thing that is named behind this
)

const ticketPrefix = "alluvium1."

// passedTime is how long a ticket is taken that goes from one process to another: clocks differ.
const passedTime = 2 * time.Minute

// errForeignToken is a token that this cluster has not made.
const errForeignToken = loginError("the token was not issued by this cluster")

var b64 = base64.RawURLEncoding

// issue returns the ticket of a login.
func (g *Gate) issue(l *Login, use string) (string, error) {
	t := ticket{Use: use, Method: l.Method, Principal: l.Principal, Maker: l.maker, Chosen: l.chosen, AccountID: l.owner().AccountID}
	if !l.Until.IsZero() {
		t.Until = l.Until.Unix()
	}
	if use == usePassed {
		t.Before = g.now().Add(passedTime).Unix()
	}
	verifier, err := g.basis(t.login())
	if err != nil {
		return "", err
	}
	text, err := json.Marshal(t)
	if err != nil {
		return "", err
	}
	claim := ticketPrefix + b64.EncodeToString(text)
	return claim + "." + b64.EncodeToString(g.seal(verifier, claim)), nil
}

func (t *ticket) login() *Login {
	l := &Login{Principal: t.Principal, Method: t.Method, maker: t.Maker, chosen: t.Chosen, passed: t.Use == usePassed}
	if t.Until != 0 {
		l.Until = time.Unix(t.Until, 0)
	}
	return l
}

func (g *Gate) seal(verifier, claim string) []byte {
	return mac(mac([]byte(g.secret), "ticket key of "+verifier), claim)
}

// redeem returns the login of a ticket and what it is for. Whether the login stands is not
// looked at.
func (g *Gate) redeem(token string) (l *Login, use string, err error) {
	body, proof64, _ := strings.Cut(strings.TrimPrefix(token, ticketPrefix), ".")
	text, err1 := b64.DecodeString(body)
	proof, err2 := b64.DecodeString(proof64)
	var t ticket
	if err1 != nil || err2 != nil || json.Unmarshal(text, &t) != nil || t.Principal == nil || g.secret == "" {
		return nil, "", ErrBadLogin
	}
	l = t.login()
	l.owner().AccountID = t.AccountID
	// One error for both: a forged ticket must not tell which users there are.
	if l.verifier, err = g.basis(l); err != nil || !hmac.Equal(proof, g.seal(l.verifier, ticketPrefix+body)) {
		return nil, "", ErrExpired
	}
	if t.Before != 0 && g.now().Unix() >= t.Before {
		return nil, "", ErrExpired
	}
	return l, t.Use, nil
}
