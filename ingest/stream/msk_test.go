package stream

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"math/big"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/kinesis/kinesisfake"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// msk fakes an Amazon MSK cluster with one record: TLS brokers, and IAM authentication verified
// with the AWS SDK's signer.
type msk struct {
	*kfake.Cluster
	t    *testing.T
	dir  string // directory of the secret files
	cert tls.Certificate
	sts  *kinesisfake.Server

	mu      sync.Mutex
	key     string // the access key that may connect
	refusal string // error message for logins with other keys
	denied  kmsg.Key
	fault   error // last error reported by the source
}

const (
	mskRole     = "arn:aws:iam::123456789012:role/orders-reader"
	mskPassword = `s3"cret`
	nothing     = kmsg.Key(-1)
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newMSK(t *testing.T, login string) *msk {
	m := &msk{t: t, dir: t.TempDir(), sts: must(kinesisfake.Start()), key: "MACHINE", refusal: "Access denied", denied: nothing}
	t.Cleanup(func() { m.sts.Close() })
	m.sts.AddRole(mskRole, "agreed")
	for name, value := range map[string]string{"AWS_ACCESS_KEY_ID": "MACHINE", "AWS_SECRET_ACCESS_KEY": "s", "AWS_SESSION_TOKEN": "",
		"AWS_REGION": "eu-west-1", "AWS_ENDPOINT_URL_STS": m.sts.URL(), "KAFKA_PASSWORD": mskPassword} {
		t.Setenv(name, value)
	}
	m.makeStores()
	pool := x509.NewCertPool()
	pool.AddCert(m.cert.Leaf)
	conf := &tls.Config{Certificates: []tls.Certificate{m.cert}, RootCAs: pool, ClientCAs: pool}
	opts := []kfake.Opt{kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"), kfake.TLS(conf)}
	producer := []kgo.Opt{kgo.DialTLSConfig(conf)}
	switch login {
	case "SCRAM":
		opts = append(opts, kfake.EnableSASL(), kfake.Superuser("SCRAM-SHA-512", "alluvium", mskPassword))
		producer = append(producer, kgo.SASL(scram.Auth{User: "alluvium", Pass: mskPassword}.AsSha512Mechanism()))
	case "TLS":
		conf.ClientAuth = tls.RequireAndVerifyClientCert
	}
	m.Cluster = must(kfake.NewCluster(opts...))
	t.Cleanup(m.Close)
	cl := must(kgo.NewClient(append(producer, kgo.SeedBrokers(m.ListenAddrs()...))...))
	defer cl.Close()
	must(cl.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("first")}).First())
	if login == "IAM" {
		m.Control(m.iam)
	}
	return m
}

// makeStores writes one self-signed certificate in every key store and trust store format.
func (m *msk) makeStores() {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	tmpl := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		IsCA: true, BasicConstraintsValid: true}
	leaf := must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, tmpl, tmpl, &key.PublicKey, key))))
	m.cert = tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: key, Leaf: leaf}
	entry := keystore.Certificate{Type: "X509", Content: leaf.Raw}
	keys, trust := keystore.New(), keystore.New()
	var keysFile, trustFile bytes.Buffer
	must(0, keys.SetPrivateKeyEntry("client", keystore.PrivateKeyEntry{PrivateKey: must(x509.MarshalPKCS8PrivateKey(key)),
		CertificateChain: []keystore.Certificate{entry}}, []byte(mskPassword)))
	must(0, keys.Store(&keysFile, []byte(mskPassword)))
	must(0, trust.SetTrustedCertificateEntry("ca", keystore.TrustedCertificateEntry{Certificate: entry}))
	must(0, trust.Store(&trustFile, []byte("changeit")))
	for name, content := range map[string][]byte{
		"ca.pem": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: leaf.Raw}), "client.jks": keysFile.Bytes(), "ca.jks": trustFile.Bytes(),
		"client.p12": must(pkcs12.Modern2023.Encode(key, leaf, nil, mskPassword)),
		"ca.p12":     must(pkcs12.Modern2023.EncodeTrustStore([]*x509.Certificate{leaf}, mskPassword)),
	} {
		must(0, os.WriteFile(filepath.Join(m.dir, name), content, 0o600))
	}
}

// iam intercepts logins and the denied request type.
func (m *msk) iam(req kmsg.Request) (kmsg.Response, error, bool) {
	m.KeepControl()
	m.mu.Lock()
	defer m.mu.Unlock()
	switch r := req.(type) {
	case *kmsg.SASLHandshakeRequest:
		res := r.ResponseKind().(*kmsg.SASLHandshakeResponse)
		if res.SupportedMechanisms = []string{"AWS_MSK_IAM"}; r.Mechanism != "AWS_MSK_IAM" {
			res.ErrorCode = kerr.UnsupportedSaslMechanism.Code
		}
		return res, nil, true
	case *kmsg.SASLAuthenticateRequest:
		res := r.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		if res.SASLAuthBytes = []byte(`{"version":"2020_10_22"}`); signer(r.SASLAuthBytes) != m.key {
			res.ErrorCode, res.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new(m.refusal)
		}
		return res, nil, true
	}
	if kmsg.Key(req.Key()) != m.denied {
		return nil, nil, false
	}
	code := kerr.TopicAuthorizationFailed.Code
	switch res := req.ResponseKind().(type) {
	case *kmsg.MetadataResponse:
		res.Topics = []kmsg.MetadataResponseTopic{{Topic: new("orders"), ErrorCode: code}}
		return res, nil, true
	case *kmsg.FetchResponse:
		for _, t := range req.(*kmsg.FetchRequest).Topics {
			res.Topics = append(res.Topics, kmsg.FetchResponseTopic{
				Topic:      t.Topic,
				TopicID:    t.TopicID,
				Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: code, PreferredReadReplica: -1}},
			})
		}
		return res, nil, true
	}
	return nil, nil, false
}

// signer returns the access key that signed a login, or "" if the signature is invalid.
func signer(login []byte) string {
	var v map[string]string
	must(0, json.Unmarshal(login, &v))
	key, _, _ := strings.Cut(v["x-amz-credential"], "/")
	query := url.Values{"Action": {"kafka-cluster:Connect"}, "X-Amz-Expires": {v["x-amz-expires"]}}
	req := must(http.NewRequest(http.MethodGet, "https://"+v["host"]+"/?"+query.Encode(), nil))
	empty := sha256.Sum256(nil)
	signed, _, err := v4.NewSigner().PresignHTTP(context.Background(), aws.Credentials{
		AccessKeyID:     key,
		SecretAccessKey: "s",
		SessionToken:    v["x-amz-security-token"],
	},
		req, hex.EncodeToString(empty[:]), "kafka-cluster", "eu-west-1", must(time.Parse("20060102T150405Z", v["x-amz-date"])))
	if err != nil || must(url.Parse(signed)).Query().Get("X-Amz-Signature") != v["x-amz-signature"] {
		return ""
	}
	return key
}

func (m *msk) set(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
}

func (m *msk) FetchRetry(_ uint32, _ int, err error) { m.set(func() { m.fault = err }) }

// open opens the first streamConfigs example under a heading of the MSK documentation, substituting
// the fake's brokers and CA.
func (m *msk) open(heading string, more ...string) (ingest.Source, error) {
	m.t.Helper()
	page := string(must(os.ReadFile("../../docs/ingestion/kinesis-msk.md")))
	block := regexp.MustCompile("(?s)\n### " + heading + "\n.*?```json\n(.*?)```").FindStringSubmatch(page)[1]
	cfg, _, _, _, err := pinotconf.ParsePinotTable([]byte(`{"tableName": "t", "tableType": "REALTIME", "segmentsConfig": {"timeColumnName": "at"},
		"tableIndexConfig": {` + strings.ReplaceAll(block, "/run/secrets", m.dir) + `}}`))
	if err != nil {
		m.t.Fatal(err)
	}
	refs := &References{EnvPrefixes: []string{"KAFKA_"}, Dirs: []string{m.dir}}
	src, warnings, err := refs.Open(m.t.Context(), cfg.Stream, nil) // check that the unmodified example opens; this makes no request
	if err != nil || len(warnings) > 0 {
		m.t.Fatal(err, warnings)
	}
	src.Close()
	maps.Copy(cfg.Stream.Properties, map[string]string{"stream.kafka.broker.list": m.ListenAddrs()[0],
		"ssl.truststore.type": "PEM", "ssl.truststore.location": filepath.Join(m.dir, "ca.pem")})
	for i := 0; i < len(more); i += 2 {
		cfg.Stream.Properties[more[i]] = strings.ReplaceAll(more[i+1], "DIR", m.dir)
	}
	if src, _, err = refs.Open(m.t.Context(), cfg.Stream, m.FetchRetry); err == nil {
		m.t.Cleanup(func() { src.Close() })
	}
	return src, err
}

// reads samples the stream with the example config under a documentation heading, and checks that
// the sampled record or the error contains want.
func (m *msk) reads(want, heading string, more ...string) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), time.Minute)
	defer cancel()
	src, err := m.open(heading, more...)
	var sample [][]byte
	for err == nil && len(sample) == 0 {
		sample, err = ingest.Sample(ctx, src, 1, 100)
	}
	if got := fmt.Sprintf("%s %v", sample, err); !strings.Contains(got, want) {
		m.t.Errorf("%s %v: got %s, want %s", heading, more, got, want)
	}
}

func TestMSKWithIAM(t *testing.T) {
	m := newMSK(t, "IAM")
	m.reads("[first]", "Serverless")
	m.reads("missing permission kafka-cluster:Connect", "Serverless", "stream.access_key", "MACHINE", "stream.secret_key", "wrong")
	m.reads("missing permission kafka-cluster:Connect", "IAM")
	m.set(func() { m.key = fmt.Sprint("SESSION", m.sts.Calls("AssumeRole")) })
	m.reads("[first]", "IAM")
	m.reads("sts:AssumeRole on "+mskRole+": missing permission sts:AssumeRole", "Serverless", "stream.role_arn", mskRole, "stream.external_id", "guessed")
}

func TestMSKWithSCRAM(t *testing.T) {
	m := newMSK(t, "SCRAM")
	m.reads("[first]", "SCRAM")
}

func TestMSKWithMutualTLS(t *testing.T) {
	m := newMSK(t, "TLS")
	m.reads("[first]", "Mutual TLS")
	m.reads("[first]", "Mutual TLS", "ssl.keystore.location", "DIR/client.jks", "ssl.truststore.type", "JKS", "ssl.truststore.location", "DIR/ca.jks")
	m.reads("[first]", "Mutual TLS", "ssl.truststore.type", "", "ssl.truststore.location", "DIR/ca.p12", "ssl.truststore.password", mskPassword)
	m.reads("password incorrect", "Mutual TLS", "ssl.keystore.password", "wrong")
	m.reads("password is wrong", "Mutual TLS", "ssl.keystore.location", "DIR/client.jks", "ssl.keystore.password", "wrong-one")
	m.reads("could not decrypt the key", "Mutual TLS", "ssl.keystore.location", "DIR/client.jks", "ssl.key.password", "wrong-one")
	m.reads("found 0 private keys", "Mutual TLS", "ssl.keystore.location", "DIR/ca.jks", "ssl.keystore.password", "changeit")
}

// A reader reports the missing permission and recovers once it is granted.
func TestMSKPermissionErrors(t *testing.T) {
	testutil.Slow(t)
	m := newMSK(t, "IAM")
	f := func(heading string, harm, mend func(), want string) {
		t.Helper()
		m.set(func() { m.fault = nil; harm() })
		src := must(m.open(heading))
		r := must(src.Open(t.Context(), 0, ingest.Position{Offset: must(src.ParseOffset("0"))}))
		defer r.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		fetched := make(chan error, 1)
		go func() {
			_, err := r.Fetch(ctx)
			fetched <- err
		}()
		testutil.Eventually(t, func() error {
			var got string
			m.set(func() { got = fmt.Sprint(m.fault) })
			if !strings.Contains(got, want) {
				return fmt.Errorf("the source reported %q, want %q", got, want)
			}
			return nil
		})
		m.set(mend)
		if err := <-fetched; err != nil {
			t.Fatalf("the reader did not recover from %q: %v", want, err)
		}
	}
	allow := func() { m.key, m.denied = "MACHINE", nothing }
	f("Serverless", func() { m.denied = kmsg.Fetch }, allow, "Fetch on topic orders: missing permission kafka-cluster:ReadData")
	f("Serverless", func() { m.denied = kmsg.Metadata }, allow, "Metadata on topic orders: missing permission kafka-cluster:DescribeTopic")
	// Simulate a revoked role session: only the role's second session may connect.
	f("IAM", func() { m.key = "SESSION1" }, func() {}, "missing permission kafka-cluster:Connect, or the credentials have expired")
	f("Serverless", func() { m.refusal = "Signature expired: 1 is now earlier than 2" }, allow, "the system clock is out of sync")
}
