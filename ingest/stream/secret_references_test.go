package stream

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/redact"
)

func TestReferences(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	good, below := write("good", "from file\n"), write("sub/below", "x")
	t.Setenv("KAFKA_PASSWORD", "from env")
	t.Setenv("ALLUVIUM_ADMIN_PASSWORD", "not for streams")
	r := &References{EnvPrefixes: []string{"KAFKA_"}, Dirs: []string{dir}}
	f := func(value, want, wantErr string) {
		t.Helper()
		got, _, err := r.expand(value)
		switch {
		case wantErr == "" && (err != nil || got != want):
			t.Errorf("%s: %q, %v, want %q", value, got, err, want)
		case wantErr != "" && (err == nil || !strings.Contains(err.Error(), wantErr)):
			t.Errorf("%s: %v, want an error with %q", value, err, wantErr)
		}
	}
	f("plain $x {y}", "plain $x {y}", "")
	f("${env:KAFKA_PASSWORD}", "from env", "")
	f(`password="${env:KAFKA_PASSWORD}" token="${file:`+good+`}"`, `password="from env" token="from file"`, "")
	f("${env:KAFKA_NONE}", "", "the environment variable is not set on the server")
	f("${env:ALLUVIUM_ADMIN_PASSWORD}", "", "--secret-env")
	f("${env:}", "", "--secret-env")
	f("${file:"+dir+"/none}", "", "the secret file does not exist on the server")
	f("${file:"+dir+"}", "", "--secret-dirs")
	f("${file:"+below+"}", "", "--secret-dirs")
	f("${file:"+dir+"/sub/../good}", "", "--secret-dirs")
	f("${file:good}", "", "--secret-dirs")
	f("${file:/etc/passwd}", "", "--secret-dirs")
	f("${file:"+dir+"/sub}", "", "must be a regular file")
}

// Open passes expanded secrets to the source without leaking them.
func TestReferencesStaySecret(t *testing.T) {
	t.Setenv("KAFKA_PASSWORD", "s3cr3t")
	r := &References{EnvPrefixes: []string{"KAFKA_"}}
	cfg := &schema.StreamConfig{Kind: "kafka", Topic: "t", Properties: map[string]string{
		"stream.kafka.broker.list": "localhost:1", "security.protocol": "${env:KAFKA_PASSWORD}"}}
	src, _, err := r.Open(t.Context(), cfg, nil)
	if err == nil {
		src.Close()
	}
	if err == nil || strings.Contains(err.Error(), "s3cr3t") || !strings.Contains(err.Error(), redact.HiddenSecret) {
		t.Errorf("the source's error about the value: %v", err)
	}
	if cfg.Properties["security.protocol"] != "${env:KAFKA_PASSWORD}" {
		t.Error("the config was changed")
	}
	inner := errors.New("login with s3cr3t refused")
	if err := redactError(inner, []string{"s3cr3t"}); !errors.Is(err, inner) || strings.Contains(err.Error(), "s3cr3t") {
		t.Errorf("redacted: %v", err)
	}
}

func TestFilesAreConfined(t *testing.T) {
	r := &References{Dirs: []string{"/run/secrets"}}
	for key, value := range map[string]string{
		"ssl.truststore.location":                          "/etc/passwd",
		"stream.kafka.consumer.prop.ssl.keystore.location": "/run/secrets/../../etc/passwd",
		"stream.ssl_keystore_location":                     "relative.p12",
		"sasl.password":                                    "${file:/run/secrets/a.privacy-key}",
	} {
		properties := map[string]string{"stream.kafka.broker.list": "localhost:1", "security.protocol": "SSL", key: value}
		_, _, openErr := r.Open(t.Context(), &schema.StreamConfig{Kind: "kafka", Topic: "t", Properties: properties}, nil)
		_, produceErr := r.Producer(t.Context(), "t", properties)
		for _, err := range []error{openErr, produceErr} {
			if err == nil || !strings.Contains(err.Error(), "stream properties can") {
				t.Errorf("%s: %v", key, err)
			}
		}
	}
	for key, allowed := range map[string]bool{"${file:/run/secrets/a.privacy-key}": true, "${env:PRIVACY_KEY}": true, "${file:/etc/a.privacy-key}": false} {
		cfg := &schema.TableConfig{Ingestion: schema.Ingestion{Privacy: []schema.Protection{{Column: "c", Key: key}}}}
		if err := r.CheckPrivacyKeys(cfg); (err == nil) != allowed {
			t.Errorf("%s: %v", key, err)
		}
	}
}
