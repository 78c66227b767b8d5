package redact

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// A key is secret if it contains one of secretWords as a word, or one of secretParts once
// separators are removed.
var (
	secretWords = setOf("pass", "pwd", "pw", "passwd", "passcode", "pin", "secret", "secrets", "token", "tokens", "jwt", "jaas",
		"credential", "credentials", "creds", "authorization", "cookie", "bearer")
	secretParts = []string{"password", "passwd", "passphrase", "secret", "credential", "jaas", "accesskey", "privatekey", "apikey",
		"accountkey", "sharedkey", "sharedaccess", "signingkey", "encryptionkey", "authkey", "masterkey", "clientkey", "servicekey",
		"gcpkey", "sslkey", "storekey", "hmackey", "authtoken", "accesstoken", "sessiontoken", "sastoken", "securitytoken",
		"userinfo", "connectionstring"}
	// publicWords are key suffixes that denote a secret's location or type rather than its value.
	publicWords = setOf("location", "type", "class", "mechanism", "path", "url", "uri", "file", "source", "provider", "enabled")
)

// isSecretKey reports whether a config key names a secret. It accepts any naming style, such as
// sasl.jaas.config, SASL_JAAS_CONFIG, secretKey and secret-key.
func isSecretKey(key string) bool {
	words := keyWords(key)
	joined := strings.Join(words, "")
	if len(words) > 1 && publicWords[words[len(words)-1]] {
		return false
	}
	if slices.ContainsFunc(secretParts, func(p string) bool { return strings.Contains(joined, p) }) {
		return true
	}
	if len(words) > 0 && words[len(words)-1] == "auth" {
		// A key that ends in "auth" holds user:password or an authorization header.
		return true
	}
	return slices.ContainsFunc(words, func(w string) bool { return secretWords[w] })
}

// keyWords splits a key at punctuation and camelCase boundaries.
func keyWords(key string) []string {
	var b strings.Builder
	small := false
	for _, r := range key {
		if unicode.IsUpper(r) && small {
			b.WriteByte(' ')
		}
		small = unicode.IsLower(r) || unicode.IsDigit(r)
		if !unicode.IsLetter(r) && !unicode.IsDigit(r) {
			r = ' '
		}
		b.WriteRune(unicode.ToLower(r))
	}
	return strings.Fields(b.String())
}

// holdsSecret reports whether v looks like a secret regardless of its key, such as a URL with a
// password, a JAAS config, a private key or a token.
func holdsSecret(v string) bool {
	return userInfo.MatchString(v) || secretForm.MatchString(v) || len(secretPairs(v)) > 0
}

var (
	// userInfo captures a URL's user and password.
	userInfo   = regexp.MustCompile(`://([^/\s?#:@]*)(?::([^/\s?#]*))?@`)
	secretForm = regexp.MustCompile(`(?i)LoginModule\s|PRIVATE KEY-----|^(basic|bearer)\s+[\w+/=.~-]{8,}$|\beyJ[\w-]{8,}\.[\w-]+\.`)
	// pair matches a name/value pair such as a=b, a: b, "a": "b" or \"a\": \"b\". A quoted value ends where the
	// next one of its kind could begin, because otherwise each unclosed quote would scan the rest of the text.
	pair = regexp.MustCompile(`([A-Za-z][\w.-]*)\\?["']?\s*[=:]\s*(?:"((?:[^"\\]|\\.)*)"|\\"([^"]*?)\\?"|'([^']*)'|([^\s"'&;,]+))`)
	port = regexp.MustCompile(`^\d{1,5}$`)
)

// secretPairs returns the values of name/value pairs with secret names.
func secretPairs(text string) []string {
	var out []string
	text = strings.ReplaceAll(text, "://", " ") // do not mistake "scheme:" for the name of a pair
	for _, m := range pair.FindAllStringSubmatch(text, -1) {
		v := cmp.Or(m[2:]...)
		if v != "" && !isReference(v) && !port.MatchString(v) && (isSecretKey(m[1]) || strings.EqualFold(m[1], "sig")) {
			out = append(out, v)
		}
	}
	return out
}

var reference = regexp.MustCompile(`^\$\{(env|file):([^{}]+)\}$`)

// isReference reports whether the whole value is a reference to a secret, such as ${env:NAME}.
func isReference(v string) bool { return reference.MatchString(v) }
