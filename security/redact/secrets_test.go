package redact

import (
	"encoding/json"
	"strings"
	"testing"
)

// hidden runs HideSecrets and checks that RestoreSecrets reverses it.
func hidden(t *testing.T, doc string) (string, Secrets) {
	t.Helper()
	shown, secrets, err := HideSecrets([]byte(doc))
	if err != nil {
		t.Fatalf("%s: %v", doc, err)
	}
	if !json.Valid(shown) {
		t.Errorf("%s becomes %s", doc, shown)
	}
	back, err := RestoreSecrets(shown, secrets)
	if err != nil || string(back) != doc {
		t.Errorf("%s comes back as %s, %v", doc, back, err)
	}
	if again, more, err := HideSecrets(shown); err != nil || string(again) != string(shown) || len(more) != 0 {
		t.Errorf("hiding twice: %s, %v, %v", again, more, err)
	}
	return string(shown), secrets
}

func TestHideSecrets(t *testing.T) {
	hide := func(doc string) {
		t.Helper()
		if shown, secrets := hidden(t, doc); strings.Contains(shown, "s3cr3t") || len(secrets) == 0 {
			t.Errorf("%s shows %s", doc, shown)
		}
	}
	show := func(doc string) {
		t.Helper()
		if shown, secrets := hidden(t, doc); shown != doc || len(secrets) != 0 {
			t.Errorf("%s hides %v", doc, secrets)
		}
	}
	for _, key := range []string{
		"sasl.jaas.config", "SASL_JAAS_CONFIG", "stream.kafka.sasl.jaas.config", "password", "Password", "PASSWORD", "db-password",
		"ssl.key.password", "ssl.keystore.key", "secretKey", "secret_key", "accessKey", "AccessKeyId", "stream.kinesis.secretKey", "apiKey", "api-key",
		"X-API-Key", "token", "authToken", "oauth.token", "sasl.oauthbearer.client.secret", "basic.auth.user.info",
		"schema.registry.basic.auth.user.info", "fs.azure.account.key.x.blob.core.windows.net", "gcpKey", "clientSecret", "credentials", "pwd",
		"aws_session_token", "connectionString", "privateKey", "ssl.truststore.password", "Authorization", "schema.registry.basic.auth", "dbPass",
	} {
		k, _ := json.Marshal(key)
		hide(`{"streamConfigs":{"a":1, ` + string(k) + ` : "s3cr3t" ,"b":2}}`)
	}
	hide(`{"ingestionConfig":{"batchIngestionConfig":{"batchConfigMaps":[{"x":"y"},{"input.fs.prop.secretKey":"s3cr3t"}]}}}`)
	hide(`{"task":{"taskTypeConfigsMap":{"T":{"props":"{}","credentials":{"user":"s3cr3t","list":["s3cr3t",["s3cr3t"]]}}}}}`)
	hide(`{"u":"https://registry:s3cr3t@host:8081/"}`)
	hide(`{"u":"https://s3cr3t@host/"}`)
	hide(`{"x":"org.apache.kafka.common.security.plain.PlainLoginModule required username=\"u\" password=\"s3cr3t\";"}`)
	hide(`{"x":"jdbc:postgresql://h/db?user=a&password=s3cr3t"}`)
	for _, value := range []string{
		"https://host/x?client_secret=s3cr3t&a=b", "https://host/x?access_token=s3cr3t", "https://host/x?a=b&api_key=s3cr3t", "https://host/x?sig=s3cr3t",
		`{"user":"u","password":"s3cr3t"}`, `{"kafka":{"client-secret": 's3cr3t'}}`, "Endpoint=sb://h/;SharedAccessKeyName=n;SharedAccessKey=s3cr3t",
		"user: u, password: s3cr3t", "Basic czNjcjN0OnMzY3IzdA==s3cr3t", "Bearer s3cr3t.s3cr3t", "-----BEGIN RSA PRIVATE KEY-----\ns3cr3t",
		"eyJhbGciOiJIUzI1NiJ9.s3cr3t.x", "--password=s3cr3t", "sftp://u:p%40s3cr3t@h",
	} {
		v, _ := json.Marshal(value)
		hide(`{"stream.kafka.x":` + string(v) + `}`)
	}
	hide(`{"password":"s3\u0063r3t s3cr3t \"quoted\""}`)
	hide(`{"pin":5318008, "x":"", "password":"s3cr3t"}`)

	show(`{"tableName":"token","streamConfigs":{"stream.kafka.broker.list":"SASL_SSL://host:9093","sasl.mechanism":"PLAIN"}}`)
	show(`{"key.deserializer":"x","primaryKeyColumns":["a"],"password":"","secret":null,"tokens":true}`)
	show(`{"password":"${env:KAFKA_PASSWORD}","token":"${file:/run/secrets/token}"}`)
	show(`{"x":"https://host:8081/token:1/password","y":"1:MILLISECONDS:EPOCH","z":"host-1:9092,token-2:9092","w":"password=${env:KAFKA_PASSWORD}"}`)
	show(`{"ssl.truststore.location":"/etc/ts","basic.auth.credentials.source":"USER_INFO","passwordFile":"/x"}`)
	show(`{"segmentPartitionConfig":{"columnPartitionMap":{"token":{"functionName":"murmur","numPartitions":4}}}}`)
	show(`{"transformConfigs":[{"columnName":"password","transformFunction":"concat(secret = 'x', 'y')"}]}`)
	show(`{"aggregationFunction":"SUM(CASE WHEN token = 'x' THEN 1 END)","prefixesToRename":{"token.":"t_"}}`)
	show(`{"fieldToFunctionMap":{"token_count":"a + b","n":"secret = 'x'"}}`)
	show(`[]`)
}

func TestRestoreSecrets(t *testing.T) {
	_, kept := hidden(t, `{"streamConfigs":{"password":"s3cr3t","other":{"token":"t0k3n"}}}`)
	f := func(doc, want string) {
		t.Helper()
		got, err := RestoreSecrets([]byte(doc), kept)
		if want == "" {
			if err == nil || !strings.Contains(err.Error(), "replace the placeholder") {
				t.Errorf("%s: %s, %v", doc, got, err)
			}
			return
		}
		if err != nil || string(got) != want {
			t.Errorf("%s: %s, %v, want %s", doc, got, err, want)
		}
	}
	f(`{"streamConfigs":{"password":"********"}}`, `{"streamConfigs":{"password":"s3cr3t"}}`)
	f(`{"streamConfigs":{"password":"new"}}`, `{"streamConfigs":{"password":"new"}}`)
	f(`{"moved":[{"password":"********"}]}`, `{"moved":[{"password":"s3cr3t"}]}`)
	f(`{"streamConfigs":{"secret":"********"}}`, "")
	f(`{"comment":"********"}`, "")
	// At these places, the restored value would not be hidden again.
	f(`{"noDictionaryConfig":{"password":"********"}}`, "")
	f(`{"noDictionaryConfig":{"x/password":"********"}}`, "")
}

func TestRedact(t *testing.T) {
	_, kept := hidden(t, `{"a":{"sasl.jaas.config":"x.PlainLoginModule required username=\"u\" password=\"s3cr3t\";","pin":5318008}}`)
	got := kept.Redact(`login with s3cr3t and 5318008 failed: "x.PlainLoginModule required username=\"u\" password=\"s3cr3t\";"`)
	if strings.Contains(got, "s3cr3t") || strings.Contains(got, "5318008") || !strings.HasPrefix(got, "login with ") {
		t.Error(got)
	}
}

// Error messages may quote only part of a secret, such as the password of a URL, with or without
// percent-encoding.
func TestRedactParts(t *testing.T) {
	_, kept := hidden(t, `{"u":"https://reg:p%40ss-w0rd@host/","v":"https://h/?client_secret=0ther"}`)
	got := kept.Redact("login as reg with p@ss-w0rd (p%40ss-w0rd) and 0ther refused")
	if want := "login as reg with ******** (********) and ******** refused"; got != want {
		t.Error(got)
	}
}

func TestSecretPairs(t *testing.T) {
	for _, text := range []string{
		`user=u password=s3cr3t`, `user="u\"" password="s3cr3t"`, `user='u' password='s3cr3t'`, `{\"user\": \"u\", \"password\": \"s3cr3t\"}`,
	} {
		if got := secretPairs(text); len(got) != 1 || got[0] != "s3cr3t" {
			t.Errorf("%s: found %q", text, got)
		}
	}
}

func FuzzHideSecrets(f *testing.F) {
	f.Add(`{"a":{"password":"x", "b":[1,{"token":2}]}}`)
	f.Add(`{"password":"********"}`)
	f.Add(`{"a":`)
	f.Fuzz(func(t *testing.T, doc string) {
		shown, secrets, err := HideSecrets([]byte(doc))
		if err != nil || !json.Valid([]byte(doc)) {
			return
		}
		if !json.Valid(shown) {
			t.Fatalf("%q becomes %q", doc, shown)
		}
		again, more, err := HideSecrets(shown)
		if err != nil || len(more) != 0 || string(again) != string(shown) {
			t.Fatalf("%q: hiding twice gives %q, %v, %v", doc, again, more, err)
		}
		RestoreSecrets(shown, secrets)
	})
}

func TestWorkIsBounded(t *testing.T) {
	long := strings.Repeat("a", 10_000)
	for _, doc := range []string{`{"` + long + `": {"password": "x"}}`, `{"password": [` + strings.Repeat("1, ", maxSecrets) + `1]}`} {
		if _, _, err := HideSecrets([]byte(doc)); err == nil {
			t.Errorf("%.30s: no error", doc)
		}
	}
	placeholders := "[" + strings.Repeat(`{"password": "********"}, `, 200) + "0]"
	if out, err := RestoreSecrets([]byte(placeholders), Secrets{"/password": `"` + long + `"`}); err == nil {
		t.Errorf("placeholders expanded to %d bytes", len(out))
	}
	// In quadratic time, each of these takes minutes.
	for _, unclosed := range []string{`a=\"`, `a="\`, `a='`, `a=\`} {
		if got := secretPairs(strings.Repeat(unclosed, 20_000) + ` " ' password=\"s3cr3t\"`); len(got) > 1 {
			t.Errorf("%s: found %q", unclosed, got)
		}
	}
	if got := Values("error: "+long, []string{long}); got != HiddenSecret {
		t.Errorf("a long secret in a long text: got %.30s", got)
	}
	if got := Values(long, []string{long + "b"}); got != long {
		t.Errorf("a long secret that does not occur: got %.30s", got)
	}
}
