package auth

import (
	"crypto/hmac"
	"encoding/base64"
	"encoding/json"
	"strings"
	"time"
)

// ticket is a signed, unencrypted, stateless login. Any process with the cluster secret and the
// accounts can verify it. Changing the owner's password revokes it.
type ticket struct {
	Use       string     `json:"use"`
	Method    Method     `json:"method"`
	Principal *Principal `json:"principal"`
	Creator   *Principal `json:"creator,omitempty"`
	Chosen    bool       `json:"chosen,omitempty"`
	// KeyID and Endpoints are those of the Login.
	KeyID     string        `json:"key,omitempty"`
	Endpoints EndpointScope `json:"endpoints,omitempty"`
	// AccountID binds the ticket to the account of its owner, so that a later account of the same
	// name does not inherit it. The signature cannot ensure that for an account without a password.
	AccountID string `json:"account,omitempty"`
	// Until is the login's expiry and Before the deadline for redeeming the ticket, in Unix
	// seconds. Zero means no limit.
	Until  int64 `json:"until,omitempty"`
	Before int64 `json:"before,omitempty"`
}

// The purposes for which a ticket is issued.
const (
	useLogin     = "login"  // a login by a user or an external service
	useForwarded = "passed" // a login forwarded from one cluster process to another
	useOnly      = "only "  // access to a single resource, whose name is appended to this string
)

const ticketPrefix = "alluvium1."

// forwardedTTL is the lifetime of a ticket between processes. It allows for clock skew.
const forwardedTTL = 2 * time.Minute

// errForeignToken is returned for a token that this cluster did not issue.
const errForeignToken = loginError("the token was not issued by this cluster")

var b64 = base64.RawURLEncoding

// issue encodes a login as a signed ticket for the given use.
func (g *Gate) issue(l *Login, use string) (string, error) {
	t := ticket{Use: use, Method: l.Method, Principal: l.Principal, Creator: l.creator, Chosen: l.customRoles, AccountID: l.owner().AccountID}
	t.KeyID, t.Endpoints = l.keyID, l.Endpoints
	if !l.Until.IsZero() {
		t.Until = l.Until.Unix()
	}
	if use == useForwarded {
		t.Before = g.now().Add(forwardedTTL).Unix()
	}
	verifier, err := g.currentVerifier(t.login())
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
	l := &Login{Principal: t.Principal, Method: t.Method, creator: t.Creator, customRoles: t.Chosen, forwarded: t.Use == useForwarded}
	l.keyID, l.Endpoints = t.KeyID, t.Endpoints
	if t.Until != 0 {
		l.Until = time.Unix(t.Until, 0)
	}
	return l
}

func (g *Gate) seal(verifier, claim string) []byte {
	return mac(mac([]byte(g.secret), "ticket key of "+verifier), claim)
}

// redeem verifies a ticket's signature and returns its login and use. The caller must still call
// validate.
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
	// Return the same error for an unknown user and a bad signature, so that forged tickets cannot
	// be used to enumerate users.
	if l.verifier, err = g.currentVerifier(l); err != nil || !hmac.Equal(proof, g.seal(l.verifier, ticketPrefix+body)) {
		return nil, "", ErrExpired
	}
	if t.Before != 0 && g.now().Unix() >= t.Before {
		return nil, "", ErrExpired
	}
	return l, t.Use, nil
}
