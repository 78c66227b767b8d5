package identitytest

import (
	"crypto/tls"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	ber "github.com/go-asn1-ber/asn1-ber"
	"github.com/go-ldap/ldap/v3"

	"github.com/alluviumdb/alluvium/security/certs"
)

// Entry holds the attributes of an LDAP entry. The attribute userPassword is its password.
type Entry map[string][]string

// Directory is a fake LDAPS server with AND, equality and presence filters. Like real servers, it
// ignores case and treats an empty password as an anonymous bind.
type Directory struct {
	// URL is the server's address, and CA is the path of the CA certificate that verifies the
	// server.
	URL, CA string
	// Unavailable simulates an outage by closing connections.
	Unavailable atomic.Bool

	mu      sync.Mutex
	entries map[string]Entry // LDAP entries by distinguished name
}

// NewDirectory starts a fake LDAP server that stops when the test ends.
func NewDirectory(t testing.TB, entries map[string]Entry) *Directory {
	dir := t.TempDir()
	a, _, err := certs.CreateAuthority(dir, time.Now())
	if err == nil {
		_, err = a.IssueRole(dir, []string{"127.0.0.1"}, time.Hour)
	}
	if err != nil {
		t.Fatal(err)
	}
	cert, err := tls.LoadX509KeyPair(filepath.Join(dir, certs.CertFile), filepath.Join(dir, certs.KeyFile))
	if err != nil {
		t.Fatal(err)
	}
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{cert}})
	if err != nil {
		t.Fatal(err)
	}
	d := &Directory{URL: "ldaps://" + l.Addr().String(), CA: filepath.Join(dir, certs.CAFile), entries: entries}
	var wg sync.WaitGroup
	wg.Go(func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			wg.Go(func() { d.serve(c) })
		}
	})
	t.Cleanup(func() {
		l.Close()
		wg.Wait()
	})
	return d
}

// Set replaces an entry.
func (d *Directory) Set(dn string, e Entry) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.entries[dn] = e
}

func (d *Directory) serve(c net.Conn) {
	defer c.Close()
	for !d.Unavailable.Load() {
		request, err := ber.ReadPacket(c)
		if err != nil {
			return
		}
		for _, op := range d.answer(request.Children[1]) {
			c.Write(sequence(request.Children[0], op).Bytes()) // a write error makes the next read fail
		}
	}
}

func (d *Directory) answer(op *ber.Packet) (out []*ber.Packet) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch op.Tag {
	case ldap.ApplicationBindRequest:
		code := ldap.LDAPResultInvalidCredentials
		if password, _, _ := strings.Cut(op.Children[2].Data.String(), "\x00"); password == "" ||
			slices.Contains(d.entries[op.Children[1].Data.String()]["userPassword"], password) {
			code = ldap.LDAPResultSuccess
		}
		return append(out, result(ldap.ApplicationBindResponse, code))
	case ldap.ApplicationSearchRequest:
		for dn, e := range d.entries {
			if strings.HasSuffix(dn, op.Children[0].Data.String()) && e.matches(op.Children[6]) {
				out = append(out, application(ldap.ApplicationSearchResultEntry, text(dn), e.encode()))
			}
		}
		return append(out, result(ldap.ApplicationSearchResultDone, ldap.LDAPResultSuccess))
	}
	return nil
}

func (e Entry) matches(filter *ber.Packet) bool {
	switch filter.Tag {
	case ldap.FilterAnd:
		return !slices.ContainsFunc(filter.Children, func(f *ber.Packet) bool { return !e.matches(f) })
	case ldap.FilterEqualityMatch:
		return slices.ContainsFunc(e[filter.Children[0].Data.String()], func(v string) bool { return strings.EqualFold(v, filter.Children[1].Data.String()) })
	case ldap.FilterPresent:
		return len(e[filter.Data.String()]) > 0
	}
	return false
}

func (e Entry) encode() *ber.Packet {
	all := sequence()
	for name, values := range e {
		set := ber.Encode(ber.ClassUniversal, ber.TypeConstructed, ber.TagSet, nil, "")
		for _, v := range values {
			set.AppendChild(text(v))
		}
		all.AppendChild(sequence(text(name), set))
	}
	return all
}

func text(s string) *ber.Packet {
	return ber.NewString(ber.ClassUniversal, ber.TypePrimitive, ber.TagOctetString, s, "")
}

func result(tag ber.Tag, code int) *ber.Packet {
	return application(tag, ber.NewInteger(ber.ClassUniversal, ber.TypePrimitive, ber.TagEnumerated, code, ""), text(""), text(""))
}

func application(tag ber.Tag, parts ...*ber.Packet) *ber.Packet {
	return with(ber.Encode(ber.ClassApplication, ber.TypeConstructed, tag, nil, ""), parts)
}

func sequence(parts ...*ber.Packet) *ber.Packet { return with(ber.NewSequence(""), parts) }

func with(p *ber.Packet, parts []*ber.Packet) *ber.Packet {
	for _, part := range parts {
		p.AppendChild(part)
	}
	return p
}
