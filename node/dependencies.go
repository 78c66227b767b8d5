package node

import (
	"context"
	"errors"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/ingest/stream"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
	"github.com/alluviumdb/alluvium/query/startree"
	"github.com/alluviumdb/alluvium/security/crypt"
	"github.com/alluviumdb/alluvium/server/transform"
)

func (n *Node) dialControllers() (*api.Client, error) {
	if len(n.cfg.Controllers) == 0 {
		return nil, errors.New("--controllers is required: specify the gRPC addresses of the controllers")
	}
	if n.cfg.Secret == "" {
		return nil, errNoSecret("this node needs it to authenticate to the controllers")
	}
	fence := &clusterFence{}
	n.clusterID = fence.clusterID
	c, err := api.Dial(n.cfg.Controllers, n.cfg.Secret, api.WithDialer(n.dialer()),
		grpc.WithChainUnaryInterceptor(fence.sendID), grpc.WithChainStreamInterceptor(fence.learnID))
	if err != nil {
		return nil, err
	}
	n.onClose(func(context.Context) { c.Close() })
	return c, nil
}

// references returns the resolver for the local secrets that stream configs may reference.
func (n *Node) references() *stream.References {
	r := &stream.References{EnvPrefixes: n.cfg.SecretEnv, Dirs: n.cfg.SecretDirs, S3Endpoint: n.cfg.S3Endpoint}
	if len(r.Dirs) == 0 {
		r.Dirs = []string{"/run/secrets"}
		if dir, err := filepath.Abs(filepath.Join(n.cfg.DataDir, "secrets")); err == nil {
			r.Dirs = append(r.Dirs, dir)
		}
	}
	return r
}

// localDeepStore is the subdirectory of a standalone process's data directory that is its default
// deep store.
const localDeepStore = "deep-store"

func (c *Config) localDeepStoreURI() (string, error) {
	dir, err := filepath.Abs(filepath.Join(c.DataDir, localDeepStore))
	return "file://" + filepath.ToSlash(dir), err
}

// deepStoreURI returns the location of the deep store. Only a standalone process has a default,
// because the processes of a cluster must share the store.
func (n *Node) deepStoreURI() (string, error) {
	switch {
	case n.cfg.DeepStore != "":
		return n.cfg.DeepStore, nil
	case !n.standalone:
		return "", errors.New("--deep-store is required: specify the same s3://bucket/prefix or file:///dir for all controllers, servers and minions")
	}
	return n.cfg.localDeepStoreURI()
}

// advertisedDeepStore returns the location of the deep store for brokers. It includes the S3
// endpoint, so that brokers need no flag of their own.
func (n *Node) advertisedDeepStore() (string, error) {
	uri, err := n.deepStoreURI()
	if err != nil || n.cfg.S3Endpoint == "" || !strings.HasPrefix(uri, "s3:") {
		return uri, err
	}
	u, err := url.Parse(uri)
	if err != nil {
		return "", err
	}
	if options := u.Query(); !options.Has("endpoint") {
		options.Set("endpoint", n.cfg.S3Endpoint)
		u.RawQuery = options.Encode()
	}
	return u.String(), nil
}

// openUploadStore opens the deep store for a broker, which only adds objects. The broker needs no
// format check, because it uploads only to a store that the leader has marked. The marker is all
// that it reads, and is unencrypted if the cluster enabled encryption later.
func (n *Node) openUploadStore(ctx context.Context, uri string) (objstore.Store, error) {
	deep, err := n.cfg.openDeepStore(ctx, uri, objstore.Options{OnRequest: n.countS3Request})
	if err != nil {
		return nil, err
	}
	return crypt.Store(n.keys, deep, true), nil
}

func (n *Node) openDeepStore(ctx context.Context) (objstore.Store, error) {
	uri, err := n.deepStoreURI()
	if err != nil {
		return nil, err
	}
	deep, err := n.cfg.openDeepStore(ctx, uri, objstore.Options{OnRequest: n.countS3Request})
	if err != nil {
		return nil, err
	}
	deep = n.requireFormat(deep)
	archives := crypt.Store(n.keys, deep, n.cfg.Encryption.AcceptClear)
	guarded := archive.NewGuard(deep, archives, func() string { return n.clusterID() }, n.log)
	return crypt.Store(n.keys, guarded, n.cfg.Encryption.AcceptClear), nil
}

func (n *Node) s3Options() objstore.Options { return objstore.Options{S3Endpoint: n.cfg.S3Endpoint} }

// newS3Counter registers the metrics of requests to the deep store, and returns the function that
// updates them.
func newS3Counter(r prometheus.Registerer) func(objstore.Request) {
	counter := func(name, help string) *prometheus.CounterVec {
		c := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{"purpose", "kind"})
		r.MustRegister(c)
		return c
	}
	requests := counter("alluvium_s3_requests_total", "Total number of requests to a deep store in S3, including retries.")
	bytes := counter("alluvium_s3_bytes_total", "Total bytes uploaded to and downloaded from a deep store in S3.")
	return func(req objstore.Request) {
		requests.WithLabelValues(req.Purpose, req.Kind).Inc()
		if req.Bytes > 0 {
			bytes.WithLabelValues(req.Purpose, req.Kind).Add(float64(req.Bytes))
		}
	}
}

// maxCheckTime bounds the binding of a table's expressions, because folding their constants can take any time.
const maxCheckTime = 5 * time.Second

var errSlowCheck = sqlerr.New(sqlerr.StatementTooComplex, "the table's expressions take more than %v to compile", maxCheckTime)

// checkTable runs the table validations that need the query engine or the decoders, which the
// controller does not import.
func (n *Node) checkTable(t *schema.Table) error {
	ctx, cancel := context.WithTimeoutCause(context.Background(), maxCheckTime, errSlowCheck)
	defer cancel()
	ctx, endScope := n.memory.WithScope(ctx, "")
	defer endScope()
	return errors.Join(startree.Check(ctx, t), transform.Check(ctx, t), storedexpr.CheckConfiguredRollups(t), n.references().CheckPrivacyKeys(t.Config))
}
