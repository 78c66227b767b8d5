package kafka

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"
)

// store is a trust store or key store. As in Java, the types JKS and PKCS12 each accept both file
// formats.
type store struct {
	content  []byte
	isPEM    bool
	password string
}

const (
	// maxStoreBytes limits the size of a key store or trust store. Java's default trust store is
	// many times smaller.
	maxStoreBytes = 4 << 20
	jksMagic      = "\xfe\xed\xfe\xed"
	// javaPassword is the password of Java's default trust store. Configs that use a copy usually
	// omit it.
	javaPassword = "changeit"
)

// readStore loads the "truststore" or "keystore" from an inline property or a file. It returns nil
// if neither is configured.
func readStore(p *properties, name, inline string) (*store, error) {
	kind := cmp.Or(strings.ToUpper(p.get("ssl."+name+".type")), "JKS")
	text, file := p.get(inline), p.get("ssl."+name+".location")
	switch {
	case text == "" && file == "":
		return nil, nil
	case !slices.Contains([]string{"PEM", "JKS", "PKCS12"}, kind):
		return nil, fmt.Errorf("kafka: ssl.%s.type %q is not supported (supported: PEM, JKS, PKCS12)", name, kind)
	case text != "" && file != "":
		return nil, fmt.Errorf("kafka: %s and ssl.%s.location are mutually exclusive", inline, name)
	case text != "" && kind != "PEM":
		return nil, fmt.Errorf("kafka: %s requires ssl.%s.type=PEM", inline, name)
	case text != "":
		return &store{content: []byte(text), isPEM: true}, nil
	}
	content, err := readStoreFile(file)
	if err != nil {
		return nil, fmt.Errorf("kafka: ssl.%s.location: %w", name, err)
	}
	if kind == "PEM" {
		return &store{content: content, isPEM: true}, nil
	}
	return &store{content: content, password: p.get("ssl." + name + ".password")}, nil
}

func readStoreFile(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, maxStoreBytes+1))
	if len(content) > maxStoreBytes {
		return nil, fmt.Errorf("file %s exceeds the size limit of %d bytes", name, maxStoreBytes)
	}
	return content, err
}

func (s *store) isJKS() bool { return bytes.HasPrefix(s.content, []byte(jksMagic)) }

func (s *store) loadJKS(password string) (keystore.KeyStore, error) {
	ks := keystore.New(keystore.WithOrderedAliases())
	if err := ks.Load(bytes.NewReader(s.content), []byte(password)); err != nil {
		return ks, fmt.Errorf("the password is wrong, or the file is damaged: %w", err)
	}
	return ks, nil
}

// roots returns the certificates of a trust store.
func (s *store) roots() (*x509.CertPool, error) {
	text := s.content
	if !s.isPEM {
		var err error
		if text, err = s.trusted(s.password); err != nil && s.password == "" {
			text, err = s.trusted(javaPassword)
		}
		if err != nil {
			return nil, err
		}
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, errors.New("no certificate found")
	}
	return pool, nil
}

// trusted returns the certificates of a JKS or PKCS12 trust store as PEM.
func (s *store) trusted(password string) (text []byte, _ error) {
	if !s.isJKS() {
		certs, err := pkcs12.DecodeTrustStore(s.content, password)
		return certificatesPEM(certs...), err
	}
	ks, err := s.loadJKS(password)
	for _, alias := range ks.Aliases() {
		if e, err := ks.GetTrustedCertificateEntry(alias); err == nil {
			text = appendPEM(text, "CERTIFICATE", e.Certificate.Content)
		}
	}
	return text, err
}

// certificate returns the client certificate. chain is an optional PEM chain that overrides the
// store's.
func (s *store) certificate(chain, keyPassword string) (tls.Certificate, error) {
	text, err := s.content, error(nil)
	switch {
	case s.isPEM && keyPassword != "":
		err = errors.New("ssl.key.password is not supported for PEM: supply the key unencrypted or as PKCS12")
	case s.isPEM:
	case s.isJKS():
		text, err = s.keyOfJKS(cmp.Or(keyPassword, s.password))
	default:
		text, err = s.keyOfPKCS12()
	}
	if err != nil {
		return tls.Certificate{}, err
	}
	if chain == "" {
		return tls.X509KeyPair(text, text)
	}
	return tls.X509KeyPair([]byte(chain), text)
}

// keyOfJKS returns the only key of the store and its chain as PEM.
func (s *store) keyOfJKS(keyPassword string) ([]byte, error) {
	ks, err := s.loadJKS(s.password)
	if err != nil {
		return nil, err
	}
	keys := slices.DeleteFunc(ks.Aliases(), func(alias string) bool { return !ks.IsPrivateKeyEntry(alias) })
	if len(keys) != 1 {
		return nil, fmt.Errorf("found %d private keys, expected exactly one", len(keys))
	}
	e, err := ks.GetPrivateKeyEntry(keys[0], []byte(keyPassword))
	if err != nil {
		return nil, fmt.Errorf("could not decrypt the key with ssl.key.password: %w", err)
	}
	text := appendPEM(nil, "PRIVATE KEY", e.PrivateKey)
	for _, c := range e.CertificateChain {
		text = appendPEM(text, "CERTIFICATE", c.Content)
	}
	return text, nil
}

// keyOfPKCS12 returns the key and its chain as PEM. The key must use the store's password.
func (s *store) keyOfPKCS12() ([]byte, error) {
	key, leaf, others, err := pkcs12.DecodeChain(s.content, s.password)
	if err != nil {
		return nil, err
	}
	raw, err := x509.MarshalPKCS8PrivateKey(key)
	// A CA may appear twice: in the chain and as a trusted entry.
	chain := []*x509.Certificate{leaf}
	for _, c := range others {
		if !slices.ContainsFunc(chain, c.Equal) {
			chain = append(chain, c)
		}
	}
	return appendPEM(certificatesPEM(chain...), "PRIVATE KEY", raw), err
}

func certificatesPEM(certs ...*x509.Certificate) (text []byte) {
	for _, c := range certs {
		text = appendPEM(text, "CERTIFICATE", c.Raw)
	}
	return text
}

func appendPEM(text []byte, kind string, der []byte) []byte {
	return append(text, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})...)
}

// Files returns the paths of the local files that a source or producer with these properties reads.
func Files(values map[string]string) (paths []string) {
	p := &properties{values: values, used: map[string]bool{}}
	for _, name := range []string{"ssl.truststore.location", "ssl.keystore.location"} {
		if path := p.get(name); path != "" {
			paths = append(paths, path)
		}
	}
	return paths
}
