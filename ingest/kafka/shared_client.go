package kafka

import (
	"crypto/sha256"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// sharedClient serves the metadata requests and the idle partitions of all sources that have the
// same brokers, credentials and isolation level.
type sharedClient struct {
	key     clientKey
	sources int // number of Sources that use the client; guarded by sharedClients.mu
	opts    []kgo.Opt
	client  *kgo.Client
	dials   *dialTracker // connection errors of client
	iam     *iamLogin    // nil unless MSK IAM authentication is used
	idle    *idleWatcher
}

// clientKey is a digest of the settings that determine a client's behavior and identity.
type clientKey [sha256.Size]byte

var sharedClients = struct {
	mu    sync.Mutex
	byKey map[clientKey]*sharedClient
}{byKey: map[clientKey]*sharedClient{}}

// clientKeyOf returns the key under which a client is shared. The key covers the contents of key
// stores, so that a rotated file yields a new client.
func clientKeyOf(values map[string]string) (clientKey, error) {
	p, h := &properties{values: values, used: map[string]bool{}}, sha256.New()
	for _, name := range propertyNames {
		if name != "partition.ids" && name != "max.partition.fetch.bytes" {
			fmt.Fprintf(h, "%q", p.get(name))
		}
	}
	for _, path := range Files(values) {
		content, err := readStoreFile(path)
		if err != nil {
			return clientKey{}, err
		}
		fmt.Fprintf(h, "%q", content)
	}
	return clientKey(h.Sum(nil)), nil
}

// acquireClient returns the client for the stream properties from which o was parsed. The caller
// must release it.
func acquireClient(values map[string]string, o options) (*sharedClient, error) {
	key, err := clientKeyOf(values)
	if err != nil {
		return nil, err
	}
	sharedClients.mu.Lock()
	defer sharedClients.mu.Unlock()
	c := sharedClients.byKey[key]
	if c == nil {
		c = &sharedClient{key: key, opts: o.client, dials: &dialTracker{}, iam: o.iam}
		if c.client, err = kgo.NewClient(append([]kgo.Opt{kgo.WithHooks(c.dials)}, o.client...)...); err != nil {
			return nil, err
		}
		c.idle = newIdleWatcher(c.client, o.committed)
		sharedClients.byKey[key] = c
	} else if o.iam != nil {
		o.iam.close()
	}
	c.sources++
	return c, nil
}

// release closes the client if no other source uses it.
func (c *sharedClient) release() {
	sharedClients.mu.Lock()
	c.sources--
	unused := c.sources == 0
	if unused {
		delete(sharedClients.byKey, c.key)
	}
	sharedClients.mu.Unlock()
	if !unused {
		return
	}
	c.client.Close()
	if c.iam != nil {
		c.iam.close()
	}
}
