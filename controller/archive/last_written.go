package archive

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/internal/objstore"
)

// LastWritten returns when the newest snapshot or journal of a cluster was written.
func LastWritten(ctx context.Context, store objstore.Store, cluster string) (last time.Time, err error) {
	err = store.List(ctx, prefix+cluster+"/", func(info objstore.Info) error {
		if _, ok := parseKey(info); ok && info.Modified.After(last) {
			last = info.Modified
		}
		return nil
	})
	return last, err
}
