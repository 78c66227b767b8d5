package controller

import (
	"net/http"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/auth"
	"github.com/alluviumdb/alluvium/internal/certs"
)

// proxyServiceConfig holds the dependencies of Client. Options are documented in controller.Config.
type proxyServiceConfig struct {
	Cluster  *clusterService
	Liveness *livenessService

	Gate       *auth.Gate
	Secret     string
	Dial       certs.Dialer
	TableNames func(sql string) ([]string, error)
}

// proxyService sends HTTP requests to other instances.
// It is safe for concurrent use.
type proxyService struct {
	proxyServiceConfig
	// brokers is the underlying client. It adds no credentials.
	brokers    *http.Client
	nextBroker atomic.Uint32
}

// newproxyService returns a Client for cfg. It starts no goroutines.
func newproxyService(cfg proxyServiceConfig) *proxyService {
	return &proxyService{proxyServiceConfig: cfg, brokers: newBrokerClient(cfg.Dial)}
}
