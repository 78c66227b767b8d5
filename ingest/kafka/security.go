package kafka

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// configureSecurity applies security.protocol, sasl.* and ssl.*. It rejects settings that the
// protocol would ignore, because the user expects them to protect the connection.
func (o *options) configureSecurity(ctx context.Context, p *properties, brokers []string) error {
	protocol, mechanism := strings.ToUpper(p.get("security.protocol")), strings.ToUpper(p.get("sasl.mechanism"))
	wantTLS := protocol == "SSL" || protocol == "SASL_SSL"
	wantSASL := protocol == "SASL_PLAINTEXT" || protocol == "SASL_SSL"
	if !wantTLS && !wantSASL && protocol != "" && protocol != "PLAINTEXT" {
		return fmt.Errorf("kafka: unknown security.protocol %q (supported: PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL)", protocol)
	}
	if err := cmp.Or(checkIgnoredSecuritySettings(p, wantTLS, wantSASL), checkMSKPorts(brokers, protocol, mechanism)); err != nil {
		return err
	}
	if wantTLS {
		conf, err := tlsConfig(p)
		if err != nil {
			return err
		}
		o.client = append(o.client, kgo.DialTLSConfig(conf))
	}
	if !wantSASL {
		return nil
	}
	m, err := o.login(ctx, p, mechanism, brokers)
	if err == nil {
		o.client = append(o.client, kgo.SASL(m))
	}
	return err
}

func checkIgnoredSecuritySettings(p *properties, wantTLS, wantSASL bool) error {
	for _, name := range []string{"sasl.mechanism", "sasl.jaas.config", "sasl.username", "sasl.password"} {
		if !wantSASL && p.get(name) != "" {
			return fmt.Errorf("kafka: %s needs security.protocol SASL_PLAINTEXT or SASL_SSL", name)
		}
	}
	for _, name := range []string{"ssl.truststore.location", "ssl.truststore.certificates", "ssl.keystore.location", "ssl.keystore.key"} {
		if !wantTLS && p.get(name) != "" {
			return fmt.Errorf("kafka: %s needs security.protocol SSL or SASL_SSL", name)
		}
	}
	return nil
}

func tlsConfig(p *properties) (*tls.Config, error) {
	conf := &tls.Config{MinVersion: tls.VersionTLS12}
	if a := p.get("ssl.endpoint.identification.algorithm"); a != "" && !strings.EqualFold(a, "https") {
		return nil, fmt.Errorf("kafka: ssl.endpoint.identification.algorithm %q is not supported: host names are always verified", a)
	}
	trust, err := readStore(p, "truststore", "ssl.truststore.certificates")
	if err != nil {
		return nil, err
	}
	if trust != nil {
		if conf.RootCAs, err = trust.roots(); err != nil {
			return nil, fmt.Errorf("kafka: ssl.truststore: %w", err)
		}
	}
	return conf, clientCertificate(p, conf)
}

// clientCertificate adds the mutual TLS certificate to conf, if one is configured.
func clientCertificate(p *properties, conf *tls.Config) error {
	keys, err := readStore(p, "keystore", "ssl.keystore.key")
	if err != nil || keys == nil {
		return err
	}
	cert, err := keys.certificate(p.get("ssl.keystore.certificate.chain"), p.get("ssl.key.password"))
	if err != nil {
		return fmt.Errorf("kafka: ssl.keystore: %w", err)
	}
	conf.Certificates = []tls.Certificate{cert}
	return nil
}

// loginModules maps each SASL mechanism to the login module class that sasl.jaas.config must name.
var loginModules = map[string]string{
	"PLAIN": "PlainLoginModule", "SCRAM-SHA-256": "ScramLoginModule", "SCRAM-SHA-512": "ScramLoginModule",
}

func (o *options) login(ctx context.Context, p *properties, name string, brokers []string) (_ sasl.Mechanism, err error) {
	if name == mechanismIAM {
		if o.iam, err = newIAMLogin(ctx, p, brokers); err != nil {
			return nil, err
		}
		return o.iam.mechanism(), nil
	}
	module, ok := loginModules[name]
	if !ok {
		return nil, fmt.Errorf("kafka: sasl.mechanism %q is not supported (supported: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, AWS_MSK_IAM)", name)
	}
	user, pass, err := userOf(p, module)
	if err != nil {
		return nil, err
	}
	switch name {
	case "PLAIN":
		return plain.Auth{User: user, Pass: pass}.AsMechanism(), nil
	case "SCRAM-SHA-256":
		return scram.Auth{User: user, Pass: pass}.AsSha256Mechanism(), nil
	}
	return scram.Auth{User: user, Pass: pass}.AsSha512Mechanism(), nil
}

// userOf returns the SASL credentials from sasl.jaas.config or from librdkafka's sasl.username and
// sasl.password.
func userOf(p *properties, module string) (user, pass string, err error) {
	user, pass, jaas := p.get("sasl.username"), p.get("sasl.password"), p.get("sasl.jaas.config")
	switch {
	case user == "" && pass == "":
		return credentials(jaas, module)
	case user == "":
		return "", "", fmt.Errorf("kafka: sasl.username and sasl.password must be set together")
	case jaas != "":
		return "", "", fmt.Errorf("kafka: sasl.username and sasl.password cannot be combined with sasl.jaas.config")
	}
	return user, pass, nil
}

var (
	jaasModule = regexp.MustCompile(`^\s*[\w.]*?(\w+LoginModule)\b`)
	jaasField  = regexp.MustCompile(`\b(\w+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"|'([^']*)'|([^\s;"']+))`)
	unescape   = strings.NewReplacer(`\"`, `"`, `\\`, `\`)
)

// jaasOptions returns the options in sasl.jaas.config. The login module must match the SASL
// mechanism.
func jaasOptions(jaas, module string) (map[string]string, error) {
	if m := jaasModule.FindStringSubmatch(jaas); m != nil && m[1] != module {
		return nil, fmt.Errorf("kafka: sasl.jaas.config specifies login module %s, but sasl.mechanism requires %s", m[1], module)
	}
	options := map[string]string{}
	for _, m := range jaasField.FindAllStringSubmatch(jaas, -1) {
		options[m[1]] = unescape.Replace(m[2]) + m[3] + m[4]
	}
	return options, nil
}

// credentials extracts the user name and password from sasl.jaas.config.
func credentials(jaas, module string) (user, pass string, err error) {
	options, err := jaasOptions(jaas, module)
	if err == nil && options["username"] == "" {
		err = fmt.Errorf(`kafka: sasl.jaas.config has no username="…"`)
	}
	return options["username"], options["password"], err
}
