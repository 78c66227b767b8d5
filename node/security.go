package node

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/metering"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/security/auth"
	"github.com/alluviumdb/alluvium/security/certs"
	"github.com/alluviumdb/alluvium/security/identity"
)

// EmergencyFile is the name of the break-glass credentials file in a data directory.
const EmergencyFile = "emergency-access"

// initSecurity loads the certificates and identity providers of the process.
func (n *Node) initSecurity() (err error) {
	if n.cfg.IdentityFile != "" {
		if n.providers, err = identity.Load(n.cfg.IdentityFile, n.log); err != nil {
			return fmt.Errorf("--identity-file: %w", err)
		}
	}
	if n.providers.EmergencyFile = n.cfg.EmergencyFile; n.cfg.EmergencyFile == "" && n.cfg.DataDir != "" {
		n.providers.EmergencyFile = filepath.Join(n.cfg.DataDir, EmergencyFile)
	}
	n.tls, err = certs.Open(certs.Config{Dir: n.cfg.ClusterCerts, Mode: certs.Mode(n.cfg.ClusterTLS), Cert: n.cfg.TLSCert, Key: n.cfg.TLSKey,
		ClientCAs: n.providers.ClientCAs, Logger: n.log})
	if err != nil {
		return err
	}
	n.logins = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "alluvium_logins_total",
		Help: "Total number of credential checks, by method and result. The result label is 'accepted', 'rejected' or 'ended'. " +
			"The value 'ended' counts open sessions that were terminated because their credentials were no longer valid.",
	}, []string{"method", "result"})
	n.registry.MustRegister(n.logins)
	n.watchExpiries()
	return nil
}

// configureAuth adds identity providers, login metrics and account lockout to an authenticator.
// Call it before serving requests. find looks up a database role, and returns nil if it does not
// exist.
func (n *Node) configureAuth(g *auth.Gate, find func(name string) *pb.User, propose metering.Propose) {
	g.Trust(n.providers)
	g.Observe(func(a auth.Attempt) error {
		n.noteLogin(a)
		return nil
	})
	g.EnableLockout(auth.Lockout{
		Limit:   func(user string) int { return access.FailureLimit(find, user) },
		Disable: func(ctx context.Context, user string) error { return n.lockOut(ctx, find(user), propose) },
	})
}

// lockOut sets NOLOGIN on a user. The controllers reject this for the last administrator.
func (n *Node) lockOut(ctx context.Context, u *pb.User, propose metering.Propose) error {
	if u == nil {
		return nil // the user was dropped in the meantime
	}
	locked := proto.CloneOf(u)
	locked.NoLogin = true
	_, err := propose(ctx, &pb.Command{Body: &pb.Command_PutUser{PutUser: &pb.PutUser{User: locked, Checked: true, Before: u}}})
	if err != nil {
		n.log.Warn("could not lock out user after too many failed logins", "user", u.Name, "err", err)
		return err
	}
	n.log.Warn("user locked out after too many failed logins; unlock with ALTER ROLE … LOGIN", "user", u.Name)
	return nil
}

func (n *Node) noteLogin(a auth.Attempt) {
	result := "accepted"
	switch {
	case a.Ended:
		result = "ended"
	case a.Err != nil:
		result = "rejected"
	case a.Repeated:
		return
	}
	n.logins.WithLabelValues(string(a.Method), result).Inc()
	if a.Method == auth.ByEmergency && a.Err == nil {
		n.log.Warn("break-glass access was used", "remote", a.Addr, "protocol", a.Protocol)
	}
}

// Warnings start expiryNotice before a certificate expires, and repeat every expiryCheckInterval.
const (
	expiryNotice        = 14 * 24 * time.Hour
	expiryCheckInterval = 6 * time.Hour
)

// watchExpiries exports certificate expiry times as metrics, and logs warnings as they approach.
func (n *Node) watchExpiries() {
	if !n.tls.Offered() {
		return
	}
	for i, e := range n.tls.Expiries() {
		n.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "alluvium_certificate_expiry_timestamp_seconds",
			Help: "Expiry time of a certificate in use, in seconds since the Unix epoch.", ConstLabels: prometheus.Labels{"of": e.Of}},
			func() float64 { return float64(n.tls.Expiries()[i].At.Unix()) }))
	}
	stop := make(chan struct{})
	n.onClose(func(context.Context) { close(stop) })
	go func() {
		for {
			for _, e := range n.tls.Expiries() {
				if time.Until(e.At) < expiryNotice {
					n.log.Warn("certificate has expired or expires soon; replace it (no restart is needed)", "file", e.File, "end", e.At)
				}
			}
			select {
			case <-time.After(expiryCheckInterval):
			case <-stop:
				return
			}
		}
	}()
}

// URL returns the address of an HTTP listener, named by its flag, with the scheme that it needs.
func (n *Node) URL(flag string) string {
	if n.tls.Required() {
		return "https://" + n.Addr(flag)
	}
	return "http://" + n.Addr(flag)
}
