package kafka

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/twmb/franz-go/pkg/sasl"
	msk "github.com/twmb/franz-go/pkg/sasl/aws"

	"github.com/alluviumdb/alluvium/internal/awsconf"
)

const mechanismIAM = "AWS_MSK_IAM"

// mskBroker extracts the region and port from an Amazon MSK broker address.
var mskBroker = regexp.MustCompile(`\.kafka(?:-serverless)?\.([a-z0-9-]+)\.amazonaws\.com(?:\.cn)?:(\d+)$`)

// mskPorts maps MSK's private and public ports to their required security.protocol and
// sasl.mechanism.
var mskPorts = map[string][2]string{
	"9094": {"SSL"}, "9194": {"SSL"},
	"9096": {"SASL_SSL", "SCRAM-SHA-512"}, "9196": {"SASL_SSL", "SCRAM-SHA-512"},
	"9098": {"SASL_SSL", mechanismIAM}, "9198": {"SASL_SSL", mechanismIAM},
}

// checkMSKPorts rejects security settings that do not match the port, because MSK would just close
// the connection.
func checkMSKPorts(brokers []string, protocol, mechanism string) error {
	for _, b := range brokers {
		m := mskBroker.FindStringSubmatch(b)
		if m == nil {
			continue
		}
		if want, known := mskPorts[m[2]]; known && want != [2]string{protocol, mechanism} {
			return fmt.Errorf("kafka: MSK port %s requires security.protocol %s and sasl.mechanism %s", m[2], want[0], cmp.Or(want[1], "unset"))
		}
	}
	return nil
}

// iamLogin authenticates to MSK with AWS IAM. It calls the credentials provider for each login to
// pick up rotated credentials.
type iamLogin struct {
	credentials aws.CredentialsProvider
	close       func()

	mu      sync.Mutex
	renewed time.Time
}

// jaasAccess maps options of AWS's JAAS login module to awsconf names.
var jaasAccess = map[string]string{
	"awsRoleArn": "roleArn", "awsRoleExternalId": "externalId", "awsRoleSessionName": "roleSessionName",
	"awsStsRegion": "region", "awsRoleAccessKeyId": "accessKey", "awsRoleSecretAccessKey": "secretKey",
}

// jaasTuning lists the JAAS options that can be ignored because they do not affect the identity.
var jaasTuning = []string{"awsDebugCreds", "awsMaxRetries", "awsMaxBackOffTimeMs"}

// newIAMLogin reads the AWS identity from sasl.jaas.config or from Kinesis-style properties such as
// roleArn.
func newIAMLogin(ctx context.Context, p *properties, brokers []string) (*iamLogin, error) {
	options, err := jaasOptions(p.get("sasl.jaas.config"), "IAMLoginModule")
	if err != nil {
		return nil, err
	}
	p.get("sasl.client.callback.handler.class")
	var a awsconf.Access
	if m := mskBroker.FindStringSubmatch(brokers[0]); m != nil {
		a.Region = m[1]
	}
	for _, name := range []string{"roleArn", "externalId", "roleSessionName", "stsEndpoint", "accessKey", "secretKey"} {
		a.Set(name, p.get(name))
	}
	for _, name := range slices.Sorted(maps.Keys(options)) {
		switch {
		case slices.Contains(jaasTuning, name):
			p.warnings = append(p.warnings, fmt.Sprintf("%s in sasl.jaas.config has no effect", name))
		case !a.Set(jaasAccess[name], options[name]):
			return nil, fmt.Errorf("kafka: %s in sasl.jaas.config is not supported; set the profile or session in the server's environment", name)
		}
	}
	cfg, connections, err := awsconf.Load(ctx, a)
	if err != nil {
		return nil, fmt.Errorf("kafka: %w", err)
	}
	return &iamLogin{credentials: cfg.Credentials, close: connections.CloseIdleConnections}, nil
}

func (l *iamLogin) mechanism() sasl.Mechanism {
	return msk.ManagedStreamingIAM(func(ctx context.Context) (msk.Auth, error) {
		c, err := l.credentials.Retrieve(ctx)
		if err != nil {
			return msk.Auth{}, fmt.Errorf("could not get AWS credentials for kafka-cluster:Connect: %w", err)
		}
		return msk.Auth{AccessKey: c.AccessKeyID, SecretKey: c.SecretAccessKey, SessionToken: c.SessionToken, UserAgent: "alluvium"}, nil
	})
}

// renewEvery is the minimum interval between credential invalidations.
const renewEvery = 30 * time.Second

// invalidate drops the cached credentials after a failed login, because MSK reports revoked
// credentials and missing permissions identically.
func (l *iamLogin) invalidate() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if cache, ok := l.credentials.(*aws.CredentialsCache); ok && time.Since(l.renewed) > renewEvery {
		l.renewed = time.Now()
		cache.Invalidate()
	}
}
