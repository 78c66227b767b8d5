// Package awsconf configures AWS credentials and assumed roles, and turns SDK errors into
// actionable messages. It is shared by all AWS clients.
package awsconf

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/arn"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// Access selects an AWS region and identity. The zero value uses the environment. It is comparable.
type Access struct {
	// Region defaults to the environment's region.
	Region string
	// AccessKey and SecretKey replace the default chain of credentials.
	AccessKey, SecretKey string
	// RoleARN is an IAM role to assume with the base credentials. The session is renewed before it
	// expires. ExternalID is the value that the role's trust policy requires.
	RoleARN, ExternalID string
	// SessionName is the role session name that CloudTrail logs; "" means "alluvium".
	SessionName string
	// STSEndpoint overrides the AWS STS endpoint.
	STSEndpoint string
}

// DefaultRegion is used when any region works: for emulators and services that redirect.
const DefaultRegion = "us-east-1"

const (
	// roleLife is AWS's maximum session duration for role chaining.
	roleLife = time.Hour
	// renewAhead is how long before its expiry a role session is renewed. The margin allows for STS
	// outages and clock skew.
	renewAhead = 10 * time.Minute
)

// Set sets a field by its table config property name and reports whether the name is known.
func (a *Access) Set(name, value string) bool {
	field, ok := map[string]*string{
		"region": &a.Region, "accessKey": &a.AccessKey, "secretKey": &a.SecretKey, "roleArn": &a.RoleARN,
		"externalId": &a.ExternalID, "roleSessionName": &a.SessionName, "stsEndpoint": &a.STSEndpoint,
	}[name]
	if ok {
		*field = value
	}
	return ok
}

// Validate rejects inconsistent settings.
func (a Access) Validate() error {
	if (a.AccessKey == "") != (a.SecretKey == "") {
		return errors.New("accessKey and secretKey must be set together")
	}
	if a.RoleARN == "" {
		if a.ExternalID != "" || a.SessionName != "" || a.STSEndpoint != "" {
			return errors.New("externalId, roleSessionName and stsEndpoint need a roleArn")
		}
		return nil
	}
	if r, err := arn.Parse(a.RoleARN); err != nil || r.Service != "iam" || !strings.HasPrefix(r.Resource, "role/") {
		return fmt.Errorf("roleArn %q is not of the form arn:aws:iam::123456789012:role/name", a.RoleARN)
	}
	return nil
}

// Load returns an SDK config and its HTTP client, without making any request. The caller must close
// the client's idle connections when done. The region is "" if neither a.Region nor the environment
// sets one.
func Load(ctx context.Context, a Access) (aws.Config, *http.Client, error) {
	if err := a.Validate(); err != nil {
		return aws.Config{}, nil, err
	}
	load := []func(*config.LoadOptions) error{config.WithRegion(a.Region)}
	if a.AccessKey != "" {
		load = append(load, config.WithCredentialsProvider(credentials.NewStaticCredentialsProvider(a.AccessKey, a.SecretKey, "")))
	}
	cfg, err := config.LoadDefaultConfig(ctx, load...)
	if err != nil {
		return aws.Config{}, nil, fmt.Errorf("AWS configuration: %w", err)
	}
	client := newClosableClient(cfg.HTTPClient)
	cfg.HTTPClient = ForSDK(client)
	if a.RoleARN != "" {
		cfg.Credentials = a.assume(cfg)
	}
	if cache, ok := cfg.Credentials.(*aws.CredentialsCache); ok {
		cfg.APIOptions = append(cfg.APIOptions, renewExpired(cache))
	}
	return cfg, client, nil
}

// newClosableClient returns an HTTP client whose idle connections can be closed. It copies the settings of
// the SDK's client, including AWS_CA_BUNDLE, and likewise does not follow redirects. Its Transport
// is an *http.Transport.
func newClosableClient(loaded aws.HTTPClient) *http.Client {
	b, ok := loaded.(*awshttp.BuildableClient)
	if !ok {
		b = awshttp.NewBuildableClient()
	}
	return &http.Client{
		Transport:     b.GetTransport(),
		Timeout:       b.GetTimeout(),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// ForSDK wraps c to hide WriteTo on request bodies. The SDK closes the body when the response
// starts, possibly while the transport is still checking for trailing bytes. Read then returns EOF,
// but WriteTo fails, and the transport would drop the connection and the response.
func ForSDK(c *http.Client) aws.HTTPClient {
	return smithyhttp.ClientDoFunc(func(r *http.Request) (*http.Response, error) {
		if _, ok := r.Body.(io.WriterTo); ok && r.Body != http.NoBody {
			r.Body = struct{ io.ReadCloser }{r.Body}
		}
		return c.Do(r)
	})
}

// assume returns credentials for the role, obtained with cfg's credentials.
func (a Access) assume(cfg aws.Config) *aws.CredentialsCache {
	client := sts.NewFromConfig(cfg, func(o *sts.Options) {
		if o.Region == "" {
			o.Region = DefaultRegion
		}
		if a.STSEndpoint != "" {
			o.BaseEndpoint = &a.STSEndpoint
		}
	})
	role := stscreds.NewAssumeRoleProvider(client, a.RoleARN, func(o *stscreds.AssumeRoleOptions) {
		o.Duration, o.RoleSessionName = roleLife, a.SessionName
		if a.SessionName == "" {
			o.RoleSessionName = "alluvium"
		}
		if a.ExternalID != "" {
			o.ExternalID = &a.ExternalID
		}
	})
	explained := aws.CredentialsProviderFunc(func(ctx context.Context) (aws.Credentials, error) {
		// The credentials cache strips the caller's deadline, so set one here.
		ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
		defer cancel()
		c, err := role.Retrieve(ctx)
		return c, Explain(err, a.RoleARN)
	})
	return aws.NewCredentialsCache(explained, func(o *aws.CredentialsCacheOptions) {
		o.ExpiryWindow, o.ExpiryWindowJitterFrac = renewAhead, 0.5
	})
}

// renewExpired invalidates cached credentials that AWS reports as expired, for example after
// revocation or with clock skew.
func renewExpired(cache *aws.CredentialsCache) func(*middleware.Stack) error {
	watch := middleware.InitializeMiddlewareFunc("RenewExpired", func(ctx context.Context, in middleware.InitializeInput,
		next middleware.InitializeHandler) (middleware.InitializeOutput, middleware.Metadata, error) {
		out, meta, err := next.HandleInitialize(ctx, in)
		if err != nil && KindOf(err) == Expired {
			cache.Invalidate()
		}
		return out, meta, err
	})
	return func(s *middleware.Stack) error { return s.Initialize.Add(watch, middleware.Before) }
}
