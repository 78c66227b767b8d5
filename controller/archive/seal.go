package archive

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"strings"
)

// sealedPrefix marks an encrypted secret.
const sealedPrefix = "alluvium-sealed:"

// Seal returns functions that encrypt and decrypt secrets with AES-GCM, using a key derived from
// the cluster secret. open returns its input unchanged if decryption fails.
func Seal(clusterSecret string) (seal, open func(string) string) {
	key, err := hkdf.Key(sha256.New, []byte(clusterSecret), nil, "alluvium state archive", 32)
	if err != nil {
		panic(err) // unreachable: the length is valid
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		panic(err) // unreachable: the key size is valid
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		panic(err)
	}
	return func(s string) string {
			if s == "" || Sealed(s) {
				return s
			}
			return sealedPrefix + base64.RawStdEncoding.EncodeToString(aead.Seal(nil, nil, []byte(s), nil))
		}, func(s string) string {
			raw, err := base64.RawStdEncoding.DecodeString(strings.TrimPrefix(s, sealedPrefix))
			if !Sealed(s) || err != nil {
				return s
			}
			plain, err := aead.Open(nil, nil, raw, nil)
			if err != nil {
				return s
			}
			return string(plain)
		}
}

// Sealed reports whether a secret is still encrypted.
func Sealed(s string) bool { return strings.HasPrefix(s, sealedPrefix) }
