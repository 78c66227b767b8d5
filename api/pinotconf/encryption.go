package pinotconf

import (
	"strings"
)

// EncryptionModes maps the values of schema.Encryption.SSE to the modes of encryptionConfig.
var EncryptionModes = map[string]string{"AES256": "SSE-S3", "aws:kms": "SSE-KMS"}

// readEncryption reads encryptionConfig, which Pinot does not have. kmsKeyId alone means SSE-KMS.
func (r *tableReader) readEncryption(o *object) {
	if o == nil {
		return
	}
	e := &r.cfg.Encryption
	e.KMSKey, _ = o.str("kmsKeyId")
	e.Key, _ = o.str("key")
	mode, _ := o.str("mode")
	switch upper := strings.ToUpper(mode); {
	case upper == "SSE-KMS":
		e.SSE = "aws:kms"
	case upper == "SSE-S3" && e.KMSKey != "":
		o.fail("kmsKeyId", "requires mode SSE-KMS")
	case upper == "SSE-S3":
		e.SSE = "AES256"
	case mode != "":
		o.fail("mode", "%q is not supported; the modes are SSE-S3 and SSE-KMS", mode)
	}
	for key := range o.keys {
		if !o.taken[key] {
			// Unknown keys are errors here, not warnings, because a typo would silently select the
			// wrong encryption key.
			o.fail(key, "unknown setting; the valid settings are \"key\", \"mode\" and \"kmsKeyId\"")
		}
	}
}
