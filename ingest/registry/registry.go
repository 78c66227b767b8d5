// Package registry is a caching client for Confluent-compatible schema registries and the AWS Glue
// Schema Registry. It attaches to each record the writer schema named in its header;
// ingest/decode interprets the schemas.
//
// A registry outage stalls ingestion instead of rejecting records. Otherwise the outcome would
// depend on when a record was read, and replicas would diverge.
package registry

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
)

const (
	requestTimeout = 5 * time.Second
	// grace is how long a record waits for a schema that the registry reports as missing. Schemas
	// are registered before use, but a registry node may lag.
	grace = 10 * time.Second
	// A "schema not found" response is cached for negativeTTL, plus negativeTTLPerID for each
	// unresolved schema ID in the batch. Otherwise, in a batch with many IDs, the first responses
	// would expire before the last ID has been looked up.
	negativeTTL, negativeTTLPerID = time.Second, 20 * time.Millisecond
	maxConcurrentRequests         = 16
	// forgetAfter is how long an expired "schema not found" response is remembered. Until then, records with the
	// same ID get no further grace period, so that a steady flow of them does not delay ingestion.
	forgetAfter = time.Minute
	// Limits on the caches and on responses.
	maxSchemas, maxUnknown, maxImports, maxResponseBytes = 4096, 1 << 19, 256, 16 << 20
	maxCachedBytes                                       = 32 << 20
	// codeNoSchema is the registry's "schema not found" error code.
	codeNoSchema = 40403
)

// Client accesses one registry through one or more URLs. It is safe for concurrent use.
type Client struct {
	urls   []*url.URL
	header http.Header
	http   *http.Client
	now    func() time.Time
	glue   *glueAPI // nil for a Confluent-compatible registry
	// firstURL is the index of the URL that a request tries first. It moves on when that URL fails, because
	// the timeouts of a schema's requests could otherwise add up to the deadline of every attempt.
	firstURL atomic.Int32

	mu sync.Mutex
	// The negative cache is separate so that a flood of bogus IDs cannot evict real schemas.
	known, unknown map[schemaID]*cacheEntry
}

// schemaID is the ID in a record's header: a big-endian 32-bit integer, or a UUID for Glue.
type schemaID string

func (id schemaID) String() string {
	if u, err := uuid.FromBytes([]byte(id)); err == nil {
		return u.String()
	}
	return fmt.Sprint(binary.BigEndian.Uint32([]byte(id)))
}

// headerID returns the schema ID in a record's value, or nil if the value has no header.
func (c *Client) headerID(value []byte) []byte {
	switch {
	case c.glue == nil && len(value) >= ingest.FrameBytes && value[0] == 0:
		return value[1:ingest.FrameBytes]
	case c.glue != nil && len(value) >= ingest.GlueFrameBytes && value[0] == ingest.GlueMagic:
		return value[2:ingest.GlueFrameBytes]
	}
	return nil
}

// cacheEntry is a lookup result with the times of the latest and the first lookup.
type cacheEntry struct {
	id               schemaID
	schema           *ingest.WriterSchema
	fetchedAt, since time.Time
}

// propertyNames lists the properties that New reads.
var propertyNames = []string{
	schema.RegistryURL, "basic.auth.user.info", "basic.auth.credentials.source", "bearer.auth.token", "bearer.auth.credentials.source",
	"ssl.truststore.certificates", "ssl.keystore.certificate.chain", "ssl.keystore.key",
}

// KnowsProperty reports whether New reads the property with this key.
func KnowsProperty(key string) bool {
	return slices.Contains(propertyNames, key) || slices.Contains(propertyNames, strings.TrimPrefix(key, "schema.registry."))
}

// New creates a client from unprefixed decoder properties, and deletes the properties that it uses
// from the map. It makes no request.
func New(properties map[string]string) (*Client, error) {
	take := func(name string) (value string) {
		for _, key := range []string{name, "schema.registry." + name} {
			value = cmp.Or(properties[key], value)
			delete(properties, key)
		}
		return value
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxIdleConnsPerHost = maxConcurrentRequests
	c := &Client{
		header:  http.Header{"Accept": {"application/vnd.schemaregistry.v1+json, application/json"}},
		http:    &http.Client{Transport: transport, Timeout: requestTimeout},
		now:     time.Now,
		known:   map[schemaID]*cacheEntry{},
		unknown: map[schemaID]*cacheEntry{},
	}
	for _, text := range strings.Split(take(schema.RegistryURL), ",") {
		u, err := url.Parse(strings.TrimSpace(text))
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
			return nil, fmt.Errorf("%s: %q is not a URL such as https://registry:8081", schema.RegistryURL, text)
		}
		c.urls = append(c.urls, u)
	}
	err := errors.Join(c.configureAuth(take), configureTLS(transport, take))
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		if strings.HasPrefix(key, "schema.registry.ssl.") && strings.HasSuffix(key, ".location") {
			err = errors.Join(err,
				fmt.Errorf("%s is not supported: supply PEM text or a ${file:/path} reference in schema.registry.ssl.truststore.certificates, "+
					"schema.registry.ssl.keystore.certificate.chain or schema.registry.ssl.keystore.key", key))
		}
	}
	return c, err
}

func (c *Client) configureAuth(take func(string) string) error {
	user, token := take("basic.auth.user.info"), take("bearer.auth.token")
	if source := take("basic.auth.credentials.source"); source != "" && source != "URL" && source != "USER_INFO" {
		return fmt.Errorf("basic.auth.credentials.source %s is not supported; use USER_INFO or URL", source)
	}
	if source := take("bearer.auth.credentials.source"); source != "" && source != "STATIC_TOKEN" {
		return fmt.Errorf("bearer.auth.credentials.source %s is not supported; use STATIC_TOKEN", source)
	}
	if name, password, _ := strings.Cut(user, ":"); user != "" {
		(&http.Request{Header: c.header}).SetBasicAuth(name, password)
	}
	if token != "" {
		c.header.Set("Authorization", "Bearer "+token)
	}
	return nil
}

func configureTLS(t *http.Transport, take func(string) string) error {
	t.TLSClientConfig = &tls.Config{}
	if pem := take("ssl.truststore.certificates"); pem != "" {
		t.TLSClientConfig.RootCAs = x509.NewCertPool()
		if !t.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(pem)) {
			return errors.New("schema.registry.ssl.truststore.certificates contains no PEM certificate")
		}
	}
	if chain, key := take("ssl.keystore.certificate.chain"), take("ssl.keystore.key"); chain+key != "" {
		own, err := tls.X509KeyPair([]byte(chain), []byte(key))
		if err != nil {
			return fmt.Errorf("invalid client certificate or key in schema.registry.ssl.keystore.certificate.chain and schema.registry.ssl.keystore.key: %w", err)
		}
		t.TLSClientConfig.Certificates = []tls.Certificate{own}
	}
	return nil
}

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Resolve sets Schema on each record that has a registry header. After an error the caller must
// retry with the same records. Results are cached, so retries make progress even with many bogus
// IDs.
func (c *Client) Resolve(ctx context.Context, records []ingest.Record) error {
	now := c.now()
	wanted, pending := c.resolveCached(records, now)
	if len(wanted) == 0 {
		return pending
	}
	group, ctx := safego.NewGroup(ctx)
	group.SetLimit(maxConcurrentRequests)
	for _, id := range wanted {
		if group.Start(func() error { return c.load(ctx, id) }); ctx.Err() != nil {
			break
		}
	}
	if err := group.Wait(); err != nil {
		return err
	}
	// All wanted schemas were just loaded. If one is wanted again, its cache entry has already
	// expired or been evicted.
	switch wanted, pending = c.resolveCached(records, now); {
	case pending != nil:
		return pending
	case len(wanted) > 0:
		return fmt.Errorf("schema registry: schema %s is no longer cached and must be fetched again", wanted[0])
	}
	// Evict only now, because a batch may need more schemas than the limit, and several attempts to load them.
	c.mu.Lock()
	defer c.mu.Unlock()
	evictOldest(c.known, maxSchemas)
	for c.knownBytes() > maxCachedBytes {
		evictOldest(c.known, len(c.known)-1)
	}
	return nil
}

// knownBytes returns the size of the cached schemas. The caller holds c.mu.
func (c *Client) knownBytes() (n int) {
	for _, a := range c.known {
		n += a.schema.TextBytes()
	}
	return n
}

// resolveCached sets schemas from the caches. It returns the IDs that must be fetched, and an error
// if a record is still in the grace period for a missing schema.
func (c *Client) resolveCached(records []ingest.Record, now time.Time) (wanted []schemaID, pending error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	open := c.resolveKnown(records)
	ttl := negativeTTL + time.Duration(len(open))*negativeTTLPerID
	for id, waiting := range open {
		a := c.unknown[id]
		waits := func(r *ingest.Record) bool { return a.fetchedAt.Sub(time.UnixMicro(r.Timestamp)) < grace }
		switch {
		case a == nil || now.Sub(a.fetchedAt) >= ttl+forgetAfter:
			delete(c.unknown, id)
			wanted = append(wanted, id)
		case now.Sub(a.fetchedAt) >= ttl:
			wanted = append(wanted, id)
		case a.fetchedAt.Sub(a.since) >= grace || !slices.ContainsFunc(waiting, waits):
			for _, r := range waiting {
				r.Schema = a.schema
			}
		case now.Sub(a.fetchedAt) >= negativeTTL:
			wanted = append(wanted, id)
		case pending == nil:
			pending = fmt.Errorf("schema registry: schema %s does not exist yet", id)
		}
	}
	return wanted, pending
}

// resolveKnown sets Schema on each record whose schema is cached. It returns the unresolved
// records, grouped by schema ID. The caller holds c.mu.
func (c *Client) resolveKnown(records []ingest.Record) (open map[schemaID][]*ingest.Record) {
	var a *cacheEntry
	for i := range records {
		r := &records[i]
		id := c.headerID(r.Value)
		if id == nil {
			continue
		}
		if a == nil || a.id != schemaID(id) {
			a = c.known[schemaID(id)]
		}
		if a != nil {
			r.Schema = a.schema
			continue
		}
		if open == nil {
			open = map[schemaID][]*ingest.Record{}
		}
		open[schemaID(id)] = append(open[schemaID(id)], r)
	}
	return open
}

// load fetches a schema and caches the result.
func (c *Client) load(ctx context.Context, id schemaID) error {
	now := c.now()
	s, err := c.fetch(ctx, id)
	if err != nil {
		return fmt.Errorf("schema registry: schema %s: %w", id, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	a := &cacheEntry{id: id, schema: s, fetchedAt: now, since: now}
	if old := c.unknown[id]; old != nil {
		a.since = old.since
		delete(c.unknown, id)
	}
	if s.Format == "" {
		c.unknown[id] = a
		evictOldest(c.unknown, maxUnknown)
	} else {
		c.known[id] = a
	}
	return nil
}

// evictOldest shrinks a cache that exceeds its limit to half of the limit.
func evictOldest(cache map[schemaID]*cacheEntry, limit int) {
	if len(cache) > limit {
		byAge := slices.SortedFunc(maps.Values(cache), func(x, y *cacheEntry) int { return x.fetchedAt.Compare(y.fetchedAt) })
		for _, old := range byAge[:len(byAge)-limit/2] {
			delete(cache, old.id)
		}
	}
}

// document is the JSON body of a registry response.
type document struct {
	Schema, SchemaType string
	References         []struct {
		Name, Subject string
		Version       int
	}
	Code    int `json:"error_code"`
	Message string
}

func (c *Client) fetch(ctx context.Context, key schemaID) (*ingest.WriterSchema, error) {
	if c.glue != nil {
		return c.glue.getSchemaVersion(ctx, key.String())
	}
	id := binary.BigEndian.Uint32([]byte(key))
	s := &ingest.WriterSchema{ID: id}
	if int32(id) < 0 { // IDs are Java ints; the registry would reject the URL as invalid
		return s, nil
	}
	doc, err := c.get(ctx, fmt.Sprintf("schemas/ids/%d", id))
	if doc.Code == codeNoSchema {
		return s, nil
	}
	if err != nil {
		return nil, err
	}
	s.Format, s.Text = cmp.Or(doc.SchemaType, "AVRO"), doc.Schema
	return s, c.imports(ctx, s, doc, map[string]bool{})
}

// imports adds doc's transitive references to s, dependencies first.
func (c *Client) imports(ctx context.Context, s *ingest.WriterSchema, doc document, seen map[string]bool) error {
	for _, ref := range doc.References {
		if seen[ref.Name] || s.TextBytes() > ingest.MaxSchemaBytes {
			continue
		}
		if seen[ref.Name] = true; len(seen) > maxImports {
			return fmt.Errorf("the schema has more than %d references", maxImports)
		}
		other, err := c.get(ctx, fmt.Sprintf("subjects/%s/versions/%d?deleted=true", url.PathEscape(ref.Subject), ref.Version))
		if err == nil {
			err = c.imports(ctx, s, other, seen)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", ref.Name, err)
		}
		s.Imports = append(s.Imports, ingest.SchemaImport{Name: ref.Name, Text: other.Schema})
	}
	return nil
}

// get tries each URL until one returns a schema. It reports "not found" only if all URLs do.
func (c *Client) get(ctx context.Context, path string) (doc document, err error) {
	var outage error
	first := int(c.firstURL.Load())
	for i := range c.urls {
		at := (first + i) % len(c.urls)
		base := c.urls[at]
		if doc, err = c.request(ctx, base, path); err == nil {
			return doc, nil
		}
		if err = fmt.Errorf("%s: %w", base.Host, err); doc.Code != codeNoSchema {
			if outage = err; ctx.Err() == nil {
				c.firstURL.CompareAndSwap(int32(at), int32((at+1)%len(c.urls)))
			}
		}
	}
	if outage != nil {
		return document{}, outage
	}
	return doc, err
}

func (c *Client) request(ctx context.Context, base *url.URL, path string) (doc document, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(base.String(), "/")+"/"+path, nil)
	if err != nil {
		return doc, errors.New("invalid request URL")
	}
	req.Header = c.header.Clone()
	res, err := c.http.Do(req)
	if err != nil {
		// Do not wrap the error: callers treat a context error as an empty fetch. Also drop the
		// URL, which may contain a password.
		return doc, errors.New(errors.Unwrap(err).Error())
	}
	defer res.Body.Close()
	err = json.NewDecoder(io.LimitReader(res.Body, maxResponseBytes)).Decode(&doc)
	switch {
	case res.StatusCode != http.StatusOK:
		return doc, errors.New(strings.TrimSpace(res.Status + " " + doc.Message))
	case err != nil || doc.Schema == "":
		return document{}, errors.New("the registry's response is not a schema")
	}
	return doc, nil
}
