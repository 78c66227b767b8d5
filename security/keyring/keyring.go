// Package keyring manages data keys for envelope encryption. Master keys stay in a key provider:
// AWS KMS, Vault's transit engine or local files.
//
// A process uses one data key per master key per day. Encrypted files embed the wrapped data key,
// so one provider call serves many files, and reading them needs only the provider.
//
// Lock order: key.callSlot, then Ring.mu.
package keyring

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// SecretBytes is the length of a data key.
const SecretBytes = 32

// MaxName and MaxWrapped bound the name of a key and a wrapped data key, in bytes.
const (
	MaxName    = 320
	MaxWrapped = 640
)

// DefaultCheckEvery is the default of Config.CheckEvery.
const DefaultCheckEvery = 30 * time.Second

const (
	// dataKeyLife is the data key rotation interval.
	dataKeyLife = 24 * time.Hour
	// idleLife is how long an unused master key's data keys stay cached.
	idleLife = 10 * time.Minute
	// callTimeout bounds a provider call. errorTTL is how long a failure is cached.
	callTimeout = 10 * time.Second
	errorTTL    = time.Second
)

// Config configures a Ring.
type Config struct {
	// ClusterKey is the default master key.
	ClusterKey string
	// Dir holds the file:<name> keys; "" disables them.
	Dir   string
	Vault Vault
	// KMSEndpoint overrides the endpoint URL of AWS KMS.
	KMSEndpoint string
	// CheckEvery is Watch's poll interval; zero means DefaultCheckEvery.
	CheckEvery time.Duration
	Logger     *slog.Logger     // nil logs nothing
	Now        func() time.Time // nil means time.Now
}

// provider holds master keys. id is the part of a key name after the colon. Returned *Error values
// have no Key.
type provider interface {
	// checkID validates the syntax of id locally.
	checkID(id string) error
	newKey(ctx context.Context, id string) (secret, wrapped []byte, err error)
	unwrap(ctx context.Context, id string, wrapped []byte) (secret []byte, err error)
	close()
}

// DataKey is an immutable data key in plaintext and wrapped form.
type DataKey struct {
	// Key names the master key that unwraps Wrapped.
	Key     string
	Wrapped []byte
	Secret  []byte
}

// Ring caches a process's data keys. It is safe for concurrent use. A nil Ring means no encryption,
// and supports ClusterKey, Statuses, Health and Close.
//
// Cached keys remain usable while a provider is unreachable. If the provider rejects a master key,
// its data keys are evicted until it is accepted again.
type Ring struct {
	cfg       Config
	providers map[string]provider

	mu   sync.Mutex // guards keys and their mutable fields
	keys map[string]*key
}

// key is the cached state of a master key.
type key struct {
	name, id string
	provider provider
	callSlot chan struct{} // serializes provider calls

	// Guarded by Ring.mu.
	status  Status
	used    time.Time
	current []byte // wrapped data key for new files
	created time.Time
	secrets map[string][]byte // plaintext data keys, by wrapped key
	// rejected caches recent unwrap failures by wrapped key.
	rejected map[string]Status
}

// New returns a Ring without contacting any provider.
func New(cfg Config) (*Ring, error) {
	cfg.CheckEvery = cmp.Or(cfg.CheckEvery, DefaultCheckEvery)
	if cfg.CheckEvery < 0 {
		return nil, fmt.Errorf("invalid key check interval %v", cfg.CheckEvery)
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	vault, err := newVault(cfg.Vault)
	if err != nil {
		return nil, err
	}
	r := &Ring{cfg: cfg, keys: map[string]*key{},
		providers: map[string]provider{"aws-kms": &awsKMS{endpoint: cfg.KMSEndpoint}, "vault": vault, "file": fileProvider(cfg.Dir)}}
	if err := r.CheckName(cfg.ClusterKey); err != nil {
		return nil, err
	}
	return r, nil
}

// Close closes idle connections to the key providers.
func (r *Ring) Close() {
	if r == nil {
		return
	}
	for _, k := range r.providers {
		k.close()
	}
}

// ClusterKey returns the name of the default master key.
func (r *Ring) ClusterKey() string {
	if r == nil {
		return ""
	}
	return r.cfg.ClusterKey
}

// CheckName validates the syntax of a key name.
func (r *Ring) CheckName(name string) error {
	kind, id, _ := strings.Cut(name, ":")
	k := r.providers[kind]
	switch {
	case k == nil || id == "":
		return fmt.Errorf("invalid key %q: use aws-kms:<id, ARN or alias/name>, vault:<mount>/<name> or file:<name>", name)
	case len(name) > MaxName:
		return fmt.Errorf("an encryption key name must be at most %d bytes long", MaxName)
	}
	if err := k.checkID(id); err != nil {
		return fmt.Errorf("invalid key %q: %w", name, err)
	}
	return nil
}

// use returns a key's state and updates its last-use time.
func (r *Ring) use(name string) (*key, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	k := r.keys[name]
	if k == nil {
		if err := r.CheckName(name); err != nil {
			return nil, &Error{Key: name, State: Deleted, Err: err}
		}
		kind, id, _ := strings.Cut(name, ":")
		k = &key{name: name, id: id, provider: r.providers[kind], callSlot: make(chan struct{}, 1), status: Status{Key: name},
			secrets: map[string][]byte{}, rejected: map[string]Status{}}
		r.keys[name] = k
	}
	k.used = r.cfg.Now()
	return k, nil
}

// Current returns the data key for a new file. An empty name means the cluster key. Errors are
// *Error or context errors.
func (r *Ring) Current(ctx context.Context, name string) (*DataKey, error) {
	k, err := r.use(cmp.Or(name, r.cfg.ClusterKey))
	if err != nil {
		return nil, err
	}
	var d *DataKey
	err = r.obtain(ctx, k, func() (bool, error) {
		if secret := k.secrets[string(k.current)]; secret != nil {
			d = &DataKey{Key: k.name, Wrapped: k.current, Secret: secret}
			return true, nil
		}
		return false, r.cachedError(k.status)
	}, func(ctx context.Context) { r.check(ctx, k) })
	return d, err
}

// Open unwraps a data key. Errors are *Error or context errors.
func (r *Ring) Open(ctx context.Context, name string, wrapped []byte) (secret []byte, err error) {
	k, err := r.use(name)
	if err != nil {
		return nil, err
	}
	err = r.obtain(ctx, k, func() (bool, error) {
		if secret = k.secrets[string(wrapped)]; secret != nil {
			return true, nil
		}
		return false, cmp.Or(r.cachedError(k.rejected[string(wrapped)]), r.cachedError(k.status))
	}, func(ctx context.Context) { r.unwrap(ctx, k, wrapped) })
	return secret, err
}

// cachedError returns s.Err if it is newer than errorTTL.
func (r *Ring) cachedError(s Status) error {
	if s.Err != nil && r.cfg.Now().Sub(s.Checked) < errorTTL {
		return s.Err
	}
	return nil
}

// obtain fills the cache on a miss. known looks in the cache while r.mu is held, and ask calls the
// key provider. obtain repeats both until known reports a hit or an error. Concurrent callers share
// one provider call.
func (r *Ring) obtain(ctx context.Context, k *key, known func() (bool, error), ask func(context.Context)) error {
	look := func() (bool, error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		return known()
	}
	for {
		if ok, err := look(); ok || err != nil {
			return err
		}
		err := k.serialized(ctx, func(ctx context.Context) {
			if ok, err := look(); !ok && err == nil {
				ask(ctx)
			}
		})
		if err != nil {
			return err
		}
	}
}

// serialized runs call while holding callSlot, and fails if ctx ends first.
func (k *key) serialized(ctx context.Context, call func(context.Context)) error {
	select {
	case k.callSlot <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-k.callSlot }()
	limited, cancel := context.WithTimeoutCause(ctx, callTimeout, errProviderTimeout)
	defer cancel()
	call(limited)
	return ctx.Err()
}

var errProviderTimeout = errors.New("timed out waiting for the key provider")

// abandoned reports whether the caller canceled ctx, as opposed to the provider timing out. Such a
// failure must not change the key's status.
func abandoned(ctx context.Context) bool {
	return ctx.Err() != nil && !errors.Is(context.Cause(ctx), errProviderTimeout)
}

// unwrap decrypts one data key and caches the outcome. If the provider rejects it, the other data
// keys of k stay usable: k may be an alias that now points to a different master key.
func (r *Ring) unwrap(ctx context.Context, k *key, wrapped []byte) {
	secret, err := checkKeyLength(k.provider.unwrap(ctx, k.id, wrapped))
	r.mu.Lock()
	defer r.mu.Unlock()
	switch e := k.wrapError(err); {
	case e == nil:
		k.secrets[string(wrapped)] = secret
		delete(k.rejected, string(wrapped))
	case abandoned(ctx):
	case e.State == Unreachable:
		r.updateStatus(k, e)
	default:
		k.rejected[string(wrapped)] = Status{Err: e, Checked: r.cfg.Now()}
	}
}

// check tests whether a master key is usable by having the provider unwrap the current data key,
// and records the status. It first generates a new data key if there is none or it has reached
// dataKeyLife.
func (r *Ring) check(ctx context.Context, k *key) {
	r.mu.Lock()
	wrapped, made := k.current, k.created
	r.mu.Unlock()
	var secret []byte
	var err error
	if now := r.cfg.Now(); wrapped == nil || now.Sub(made) >= dataKeyLife {
		made = now
		if _, wrapped, err = k.provider.newKey(ctx, k.id); err == nil && (len(wrapped) == 0 || len(wrapped) > MaxWrapped) {
			err = fmt.Errorf("the wrapped data key has %d bytes, but only 1 to %d are supported", len(wrapped), MaxWrapped)
		}
	}
	// Unwrap even a newly generated key, to avoid writing data that this process cannot decrypt.
	if err == nil {
		secret, err = checkKeyLength(k.provider.unwrap(ctx, k.id, wrapped))
	}
	if err != nil && abandoned(ctx) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		k.current, k.created, k.secrets[string(wrapped)] = wrapped, made, secret
	}
	r.updateStatus(k, k.wrapError(err))
}

func checkKeyLength(secret []byte, err error) ([]byte, error) {
	if err == nil && len(secret) != SecretBytes {
		return nil, fmt.Errorf("the provider returned a data key with an invalid length of %d bytes", len(secret))
	}
	return secret, err
}

// updateStatus records a provider's response. Only a success clears a rejection; an outage does
// not.
func (r *Ring) updateStatus(k *key, e *Error) {
	now, was := r.cfg.Now(), k.status
	k.status.Checked = now
	switch {
	case e == nil:
		k.status.State, k.status.Err = Usable, nil
	case e.State.Locks():
		clear(k.secrets)
		fallthrough
	case !was.State.Locks():
		k.status.State, k.status.Err = e.State, e
	}
	if k.status.State == was.State {
		return
	}
	k.status.Since = now
	if e != nil {
		r.cfg.Logger.Warn("encryption key is unavailable", "key", k.name, "state", e.State, "err", e.Err)
	} else if was.State != "" {
		r.cfg.Logger.Info("encryption key is available again", "key", k.name)
	}
}

// Check queries the provider for whether a key is usable now.
func (r *Ring) Check(ctx context.Context, name string) Status {
	k, err := r.use(name)
	if err != nil {
		return Status{Key: name, State: Deleted, Err: err, Checked: r.cfg.Now()}
	}
	return r.checkNow(ctx, k)
}

func (r *Ring) checkNow(ctx context.Context, k *key) Status {
	if err := k.serialized(ctx, func(ctx context.Context) { r.check(ctx, k) }); err != nil {
		return Status{Key: k.name, State: Unreachable, Err: k.wrapError(err), Checked: r.cfg.Now()}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return k.status
}

// Watch checks the keys that are in use until ctx ends.
func (r *Ring) Watch(ctx context.Context) {
	tick := time.NewTicker(r.cfg.CheckEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			r.checkAll(ctx)
		}
	}
}

func (r *Ring) checkAll(ctx context.Context) {
	var wg sync.WaitGroup
	for _, k := range r.inUse() {
		r.mu.Lock()
		fresh := r.cfg.Now().Sub(k.status.Checked) < r.cfg.CheckEvery/2
		r.mu.Unlock()
		if !fresh {
			wg.Go(func() { r.checkNow(ctx, k) })
		}
	}
	wg.Wait()
}

// inUse returns the master keys that Watch must check: the cluster key and recently used keys. It
// evicts the cached data keys of all other master keys, because their revocation would go
// unnoticed.
func (r *Ring) inUse() (out []*key) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(r.keys)) {
		if k := r.keys[name]; name == r.cfg.ClusterKey || r.cfg.Now().Sub(k.used) < idleLife {
			out = append(out, k)
		} else {
			clear(k.secrets)
			clear(k.rejected)
		}
	}
	return out
}

// Statuses returns the last known status of each key in use.
func (r *Ring) Statuses() (out []Status) {
	if r == nil {
		return nil
	}
	keys := r.inUse()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, k := range keys {
		if k.status.State != "" {
			out = append(out, k.status)
		}
	}
	return out
}
