package archive

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"slices"
	"strings"
)

// sealedPrefix marks an encrypted secret.
const sealedPrefix = "alluvium-sealed:"

// Seal returns functions that encrypt and decrypt secrets with AES-GCM, using a key derived from
// the cluster secret. open returns its input unchanged if decryption fails.
//
// Equal secrets have equal ciphertexts, because the nonce is an HMAC of the secret, as in SIV mode (RFC 5297).
// A replay without the cluster secret depends on that: commands compare a role with its stored version.
func Seal(clusterSecret string) (seal, open func(string) string) {
	const keyBytes = 32
	keys, err := hkdf.Key(sha256.New, []byte(clusterSecret), nil, "alluvium state archive", 2*keyBytes)
	if err != nil {
		panic(err) // unreachable: the length is valid
	}
	block, err := aes.NewCipher(keys[:keyBytes])
	if err != nil {
		panic(err) // unreachable: the key size is valid
	}
	aead, err := cipher.NewGCM(block)
	if err != nil {
		panic(err)
	}
	seal = func(s string) string {
		if s == "" || Sealed(s) {
			return s
		}
		mac := hmac.New(sha256.New, keys[keyBytes:])
		mac.Write([]byte(s))
		nonce := slices.Clip(mac.Sum(nil)[:aead.NonceSize()])
		return sealedPrefix + base64.RawStdEncoding.EncodeToString(aead.Seal(nonce, nonce, []byte(s), nil))
	}
	open = func(s string) string {
		raw, err := base64.RawStdEncoding.DecodeString(strings.TrimPrefix(s, sealedPrefix))
		if !Sealed(s) || err != nil || len(raw) < aead.NonceSize() {
			return s
		}
		plain, err := aead.Open(nil, raw[:aead.NonceSize()], raw[aead.NonceSize():], nil)
		if err != nil {
			return s
		}
		return string(plain)
	}
	return seal, open
}

// Sealed reports whether a secret is still encrypted.
func Sealed(s string) bool { return strings.HasPrefix(s, sealedPrefix) }
