package kafka

import (
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// request describes a Kafka request type and the permission that it needs, as an ACL operation and
// as an MSK IAM action.
type request struct{ name, operation, action string }

var (
	metadataRequest = request{"Metadata", "Describe", "kafka-cluster:DescribeTopic"}
	offsetsRequest  = request{"ListOffsets", "Describe", "kafka-cluster:DescribeTopic"}
	fetchRequest    = request{"Fetch", "Read", "kafka-cluster:ReadData"}
)

// explain adds the likely cause to authentication and authorization errors, and returns other
// errors unchanged. A failed IAM login also invalidates the credentials.
func (s *Source) explain(r request, err error) error {
	switch {
	case errors.Is(err, kerr.TopicAuthorizationFailed) && s.iam != nil:
		return fmt.Errorf("%s on topic %s: missing permission %s (%w)", r.name, s.topic, r.action, err)
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return fmt.Errorf("%s on topic %s: no ACL allows the operation %s (%w)", r.name, s.topic, r.operation, err)
	case !errors.Is(err, kerr.SaslAuthenticationFailed):
		return err
	case s.iam == nil:
		return fmt.Errorf("could not authenticate to %s: wrong user name or password (%w)", s.broker, err)
	case strings.Contains(err.Error(), "Signature expired"), strings.Contains(err.Error(), "Signature not yet current"):
		return fmt.Errorf("could not authenticate to %s: the system clock is out of sync with AWS (%w)", s.broker, err)
	}
	s.iam.invalidate()
	return fmt.Errorf("could not authenticate to %s: missing permission kafka-cluster:Connect, or the credentials have expired (%w)", s.broker, err)
}
