package keyring

import (
	"context"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
)

// KMSSigner signs with an ECC_NIST_P256 key in AWS KMS. It is safe for concurrent use.
type KMSSigner struct {
	kms awsKMS
	id  string
	// publicKeys caches the public keys fetched from KMS. It is keyed by key ARN, because id may be
	// an alias that is later moved to another key.
	publicKeys sync.Map
}

// NewKMSSigner returns a signer for a key ID, ARN or alias. endpoint is "" for AWS.
func NewKMSSigner(id, endpoint string) (*KMSSigner, error) {
	s := &KMSSigner{kms: awsKMS{endpoint: endpoint}, id: id}
	return s, s.kms.checkID(id)
}

// Sign implements attestation.Signer.
func (s *KMSSigner) Sign(ctx context.Context, digest []byte) (signature, publicKey []byte, err error) {
	c, err := s.kms.open(ctx)
	if err != nil {
		return nil, nil, err
	}
	signed, err := c.Sign(ctx, &kms.SignInput{
		KeyId: &s.id, Message: digest, MessageType: types.MessageTypeDigest, SigningAlgorithm: types.SigningAlgorithmSpecEcdsaSha256,
	}, inRegion(s.id))
	if err != nil {
		return nil, nil, kmsError(err, s.id)
	}
	if cached, ok := s.publicKeys.Load(aws.ToString(signed.KeyId)); ok {
		return signed.Signature, cached.([]byte), nil
	}
	key, err := c.GetPublicKey(ctx, &kms.GetPublicKeyInput{KeyId: signed.KeyId}, inRegion(s.id))
	if err != nil {
		return nil, nil, kmsError(err, s.id)
	}
	s.publicKeys.Store(aws.ToString(signed.KeyId), key.PublicKey)
	return signed.Signature, key.PublicKey, nil
}

// Close releases the signer's connections.
func (s *KMSSigner) Close() { s.kms.close() }
