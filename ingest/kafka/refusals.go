package kafka

import (
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// request is a request of Kafka's protocol with what it needs on a topic: the
// operation of an ACL, and the action of IAM at MSK.
type request struct{ name, operation, action string }

var (
	askMetadata = request{"Metadata", "Describe", "kafka-cluster:DescribeTopic"}
	askOffsets  = request{"ListOffsets", "Describe", "kafka-cluster:DescribeTopic"}
	askRecords  = request{"Fetch", "Read", "kafka-cluster:ReadData"}
)

// explain says what a request that was refused lacks. Other errors stay as they are.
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
	s.iam.refused()
	return fmt.Errorf("could not authenticate to %s: missing permission kafka-cluster:Connect, or the credentials have expired (%w)", s.broker, err)
}
