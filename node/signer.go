package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/alluviumdb/alluvium/security/attestation"
	"github.com/alluviumdb/alluvium/security/keyring"
)

// openSigner returns the signer for checkpoints of the commit log and for query receipts, or
// nil if no key is configured.
func (n *Node) openSigner() (attestation.Signer, error) {
	switch provider, id, _ := strings.Cut(n.cfg.SigningKey, ":"); {
	case n.cfg.SigningKey == "":
		return nil, nil
	case provider == "aws-kms":
		s, err := keyring.NewKMSSigner(id, n.cfg.Encryption.KMSEndpoint)
		if err != nil {
			return nil, fmt.Errorf("--signing-key: %w", err)
		}
		n.onClose(func(context.Context) { s.Close() })
		return s, nil
	case provider == "file":
		data, err := os.ReadFile(id)
		if err != nil {
			return nil, fmt.Errorf("--signing-key: %w", err)
		}
		s, err := attestation.ParsePrivateKey(data)
		if err != nil {
			return nil, fmt.Errorf("--signing-key: %s: %w", id, err)
		}
		return s, nil
	}
	return nil, errors.New("--signing-key must be file:<path> or aws-kms:<ID, ARN or alias/name>")
}
