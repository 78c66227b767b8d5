package keyring

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"regexp"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/arn"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"github.com/alluviumdb/alluvium/internal/awsconf"
)

// awsKMS is the AWS KMS provider. It takes credentials from the environment.
type awsKMS struct {
	endpoint string

	mu        sync.Mutex // guards the fields below, which are set at the first call
	client    *kms.Client
	transport *http.Client
}

// kmsContext is the encryption context of all data keys. Key policies can require it, and
// CloudTrail logs it.
var kmsContext = map[string]string{"purpose": purpose}

var kmsID = regexp.MustCompile(`^[A-Za-z0-9:/_-]+$`)

func (*awsKMS) checkID(id string) error {
	if !kmsID.MatchString(id) {
		return errors.New("a KMS key must be an id, an ARN or alias/<name>")
	}
	return nil
}

func (a *awsKMS) open(ctx context.Context) (*kms.Client, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.client != nil {
		return a.client, nil
	}
	cfg, transport, err := awsconf.Load(ctx, awsconf.Access{})
	if err != nil {
		return nil, err
	}
	// Allow the SDK only two attempts, because callers retry on their own.
	cfg.Region, cfg.RetryMaxAttempts = cmp.Or(cfg.Region, awsconf.DefaultRegion), 2
	a.transport, a.client = transport, kms.NewFromConfig(cfg, func(o *kms.Options) {
		if a.endpoint != "" {
			o.BaseEndpoint = &a.endpoint
		}
	})
	return a.client, nil
}

func (a *awsKMS) close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.transport != nil {
		a.transport.CloseIdleConnections()
	}
}

// inRegion routes a call to the region in the key's ARN, if any.
func inRegion(id string) func(*kms.Options) {
	return func(o *kms.Options) {
		if name, err := arn.Parse(id); err == nil && name.Region != "" {
			o.Region = name.Region
		}
	}
}

func (a *awsKMS) newKey(ctx context.Context, id string) (secret, wrapped []byte, err error) {
	c, err := a.open(ctx)
	if err != nil {
		return nil, nil, err
	}
	out, err := c.GenerateDataKey(ctx, &kms.GenerateDataKeyInput{KeyId: &id, KeySpec: types.DataKeySpecAes256, EncryptionContext: kmsContext}, inRegion(id))
	if err != nil {
		return nil, nil, kmsError(err, id)
	}
	return out.Plaintext, out.CiphertextBlob, nil
}

func (a *awsKMS) unwrap(ctx context.Context, id string, wrapped []byte) ([]byte, error) {
	c, err := a.open(ctx)
	if err != nil {
		return nil, err
	}
	in := &kms.DecryptInput{CiphertextBlob: wrapped, EncryptionContext: kmsContext}
	if !strings.Contains(id, "alias/") {
		// Omit the key ID for an alias, which may point to a different key by now. KMS finds the
		// right key from the ciphertext.
		in.KeyId = aws.String(id)
	}
	out, err := c.Decrypt(ctx, in, inRegion(id))
	if err != nil {
		return nil, kmsError(err, id)
	}
	return out.Plaintext, nil
}

// kmsStates maps permanent KMS errors to states. Credential errors are transient and excluded.
var kmsStates = map[string]State{
	"DisabledException": Disabled, "InvalidKeyUsageException": Disabled,
	"KMSInvalidStateException": Deleted, "NotFoundException": Deleted,
	"AccessDeniedException":      Denied,
	"InvalidCiphertextException": Replaced, "IncorrectKeyException": Replaced,
}

func kmsError(err error, id string) error {
	err = awsconf.Explain(err, id)
	if e := new(awsconf.Error); errors.As(err, &e) && strings.HasPrefix(e.Call, "kms:") && kmsStates[e.Code] != "" {
		return &Error{State: kmsStates[e.Code], Err: err}
	}
	return err
}
