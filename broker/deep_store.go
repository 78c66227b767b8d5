package broker

import (
	"context"
	"errors"
	"sync"

	"github.com/alluviumdb/alluvium/internal/objstore"
)

// deepStore is the broker's connection to the deep store, to which it uploads large writes. Every
// heartbeat tells the broker the location, and the first upload opens the store. A broker that only
// answers queries therefore needs no access. It is safe for concurrent use.
type deepStore struct {
	open func(ctx context.Context, uri string) (objstore.Store, error)

	mu     sync.Mutex // guards the fields below
	uri    string
	opened map[string]objstore.Store // by URI; several only if the store has moved
}

func (d *deepStore) setLocation(uri string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.uri = uri
}

// location returns the URI of the store, or "" before the first heartbeat.
func (d *deepStore) location() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.uri
}

// get returns the store at the latest location.
func (d *deepStore) get(ctx context.Context) (objstore.Store, error) {
	d.mu.Lock()
	uri, store := d.uri, d.opened[d.uri]
	d.mu.Unlock()
	switch {
	case store != nil:
		return store, nil
	case uri == "":
		return nil, errors.New("no controller has told this broker the location of the deep store yet")
	}
	store, err := d.open(ctx, uri)
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if first := d.opened[uri]; first != nil { // a concurrent upload was faster
		store.Close()
		return first, nil
	}
	if d.opened == nil {
		d.opened = map[string]objstore.Store{}
	}
	d.opened[uri] = store
	return store, nil
}

func (d *deepStore) close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, store := range d.opened {
		store.Close()
	}
}
