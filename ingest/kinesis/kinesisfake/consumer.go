package kinesisfake

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// maxConsumers is how many consumers a stream may have.
const maxConsumers = 20

// consumer is a registered consumer of a stream.
type consumer struct {
	name, arn string
	active    time.Time                // when the status changes from CREATING to ACTIVE
	latest    map[string]*subscription // most recent subscription, by shard ID
}

// SetConsumerDelay sets how long new consumers stay in the CREATING state.
func (s *Server) SetConsumerDelay(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.consumerDelay = d
}

// Consumers returns the names of the consumers of a stream.
func (s *Server) Consumers(stream string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.streams[stream].consumers))
}

func (c *consumer) isActive() bool { return !time.Now().Before(c.active) }

func (c *consumer) describe() map[string]any {
	status := "CREATING"
	if c.isActive() {
		status = "ACTIVE"
	}
	return map[string]any{"ConsumerName": c.name, "ConsumerARN": c.arn, "ConsumerStatus": status, "ConsumerCreationTimestamp": c.active.Unix()}
}

// consumerName names a consumer: by its ARN, or by its stream and name.
type consumerName struct{ StreamName, ConsumerName, ConsumerARN string }

func (s *Server) findConsumer(in consumerName) (*stream, *consumer, error) {
	for _, st := range s.streams {
		for _, c := range st.consumers {
			if c.arn == in.ConsumerARN || st.name == in.StreamName && c.name == in.ConsumerName {
				return st, c, nil
			}
		}
	}
	return nil, nil, apiErrorf("ResourceNotFoundException", "Consumer %s%s not found.", in.ConsumerName, in.ConsumerARN)
}

func (s *Server) registerStreamConsumer(in consumerName) (any, error) {
	st, err := s.find(in.StreamName)
	switch {
	case err != nil:
		return nil, err
	case st.consumers[in.ConsumerName] != nil:
		return nil, apiErrorf("ResourceInUseException", "Consumer %s already exists.", in.ConsumerName)
	case len(st.consumers) == maxConsumers:
		return nil, apiErrorf("LimitExceededException", "Stream %s has %d consumers.", st.name, maxConsumers)
	}
	s.registered++ // keeps ARNs unique under a frozen clock
	c := &consumer{name: in.ConsumerName, arn: fmt.Sprintf("%s/consumer/%s:%d", st.arn(), in.ConsumerName, s.now().Unix()+s.registered),
		active: time.Now().Add(s.consumerDelay), latest: map[string]*subscription{}}
	st.consumers[c.name] = c
	return map[string]any{"Consumer": c.describe()}, nil
}

func (s *Server) describeStreamConsumer(in consumerName) (any, error) {
	_, c, err := s.findConsumer(in)
	if err != nil {
		return nil, err
	}
	return map[string]any{"ConsumerDescription": c.describe()}, nil
}

func (s *Server) deregisterStreamConsumer(in consumerName) (any, error) {
	st, c, err := s.findConsumer(in)
	if err == nil {
		delete(st.consumers, c.name)
		s.signal()
	}
	return nil, err
}
