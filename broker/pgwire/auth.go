package pgwire

import (
	"errors"
	"net"
	"time"

	"github.com/jackc/pgproto3/v2"
	"github.com/xdg-go/scram"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/security/auth"
)

const mechanism = "SCRAM-SHA-256"

// authenticate runs the login exchange: SCRAM-SHA-256 (RFC 5802, RFC 7677), or a token or cleartext
// password over TLS.
func (c *conn) authenticate(user string) error {
	if !c.started() {
		return sqlerr.New(sqlerr.CannotConnectNow, "the database system is starting up")
	}
	if err := c.srv.cfg.Engine.CheckLease(); err != nil {
		return err
	}
	client := auth.Client{Protocol: "postgres", Addr: c.raw.RemoteAddr().String()}
	if c.tls != nil {
		state := c.tls.ConnectionState()
		client.TLS = &state
	}
	d := &dialogue{c: c}
	login, err := c.srv.cfg.Gate.Handshake(c.ctx, client, isLoopback(c.raw.RemoteAddr()), user, d)
	if err != nil {
		return c.loginError(user, err)
	}
	if d.proof != "" {
		c.out.send(&pgproto3.AuthenticationSASLFinal{Data: []byte(d.proof)})
	}
	c.out.send(&pgproto3.AuthenticationOk{})
	c.principal, c.reader = login.Principal, !login.Admin
	c.srv.cfg.Gate.Watch(c.ctx, client, login, func(why error) {
		c.end(sqlerr.New(sqlerr.InvalidAuthorization, "terminating connection: %v", why))
	})
	return nil
}

// loginError maps an authentication failure to its SQLSTATE.
func (c *conn) loginError(user string, err error) error {
	if !auth.IsRejection(err) {
		return err
	}
	c.srv.metrics.authFailures.Inc()
	switch {
	case errors.Is(err, auth.ErrTooManyFailures):
		return sqlerr.New(sqlerr.TooManyConnections, "%v", err)
	case errors.Is(err, auth.ErrProviderUnavailable):
		return sqlerr.New(sqlerr.ConnectionFailure, "%v", err)
	case errors.Is(err, auth.ErrUnobserved):
		return sqlerr.New(sqlerr.CannotConnectNow, "%v", err)
	case errors.Is(err, auth.ErrBadLogin):
		return sqlerr.New(sqlerr.InvalidPassword, "password authentication failed for user %q", user)
	}
	return sqlerr.New(sqlerr.InvalidAuthorization, "%v", err)
}

// startupWait is how long a login waits for a starting broker.
const startupWait = auth.PreAuthTimeout / 2

// started waits up to startupWait for a starting broker to load the user accounts, and reports
// whether it has.
func (c *conn) started() bool {
	starting := c.srv.cfg.Starting
	if starting == nil {
		return true
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(startupWait); starting(); {
		select {
		case now := <-tick.C:
			if now.After(end) {
				return false
			}
		case <-c.ctx.Done():
			return false
		}
	}
	return true
}

// dialogue implements auth.Dialogue.
type dialogue struct {
	c *conn
	// proof is the SCRAM server-final message.
	proof string
}

// Prove implements auth.Dialogue.
func (d *dialogue) Prove(verifier string) (bool, error) {
	conv, err := newConversation(verifier)
	if err != nil {
		return false, err
	}
	d.c.out.send(&pgproto3.AuthenticationSASL{AuthMechanisms: []string{mechanism}})
	first, err := d.c.saslInitial()
	if err != nil {
		return false, err
	}
	challenge, err := conv.Step(first)
	if err != nil {
		return false, nil
	}
	d.c.out.send(&pgproto3.AuthenticationSASLContinue{Data: []byte(challenge)})
	final, err := d.c.saslResponse()
	if err != nil {
		return false, err
	}
	d.proof, err = conv.Step(final)
	return err == nil && conv.Valid(), nil
}

// Password implements auth.Dialogue.
func (d *dialogue) Password() (string, error) {
	d.c.out.send(&pgproto3.AuthenticationCleartextPassword{})
	msg, err := d.c.authMessage(pgproto3.AuthTypeCleartextPassword)
	if err != nil {
		return "", err
	}
	m, ok := msg.(*pgproto3.PasswordMessage)
	if !ok {
		return "", protocolError("expected password response")
	}
	return m.Password, nil
}

func newConversation(verifier string) (*scram.ServerConversation, error) {
	stored, err := auth.ParseVerifier(verifier)
	if err != nil {
		return nil, err
	}
	srv, err := scram.SHA256.NewServer(func(string) (scram.StoredCredentials, error) {
		return stored, nil
	})
	if err != nil {
		return nil, err
	}
	return srv.NewConversation(), nil
}

func (c *conn) saslInitial() (string, error) {
	msg, err := c.authMessage(pgproto3.AuthTypeSASL)
	if err != nil {
		return "", err
	}
	m, ok := msg.(*pgproto3.SASLInitialResponse)
	if !ok {
		return "", protocolError("expected SASL response")
	}
	if m.AuthMechanism != mechanism {
		return "", protocolError("client selected an invalid SASL authentication mechanism")
	}
	return string(m.Data), nil
}

func (c *conn) saslResponse() (string, error) {
	msg, err := c.authMessage(pgproto3.AuthTypeSASLContinue)
	if err != nil {
		return "", err
	}
	m, ok := msg.(*pgproto3.SASLResponse)
	if !ok {
		return "", protocolError("expected SASL response")
	}
	return string(m.Data), nil
}

// authMessage flushes the output and reads the client's response. step determines how the response
// is decoded.
func (c *conn) authMessage(step uint32) (pgproto3.FrontendMessage, error) {
	if err := c.out.flush(); err != nil {
		return nil, err
	}
	if err := c.backend.SetAuthType(step); err != nil {
		return nil, err
	}
	return c.receive()
}

func isLoopback(a net.Addr) bool {
	t, ok := a.(*net.TCPAddr)
	return ok && t.IP.IsLoopback()
}
