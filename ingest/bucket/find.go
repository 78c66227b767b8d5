package bucket

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/safego"
)

// isNew tells whether a key is that of a finished file which the ledger is not known to have.
func (s *Source) isNew(key string) bool { return s.wants(key) && !s.ledger.has(key) }

// enter appends files to the ledger, the oldest first. An empty one waits until it has rows.
func (s *Source) enter(ctx context.Context, objects []objstore.Info) error {
	var files []found
	for _, o := range objects {
		if o.Bytes > 0 {
			files = append(files, found{Key: o.Key, Version: versionOf(o), Bytes: o.Bytes, Modified: o.Modified.UnixMicro()})
		}
	}
	slices.SortFunc(files, func(a, b found) int { return cmp.Or(cmp.Compare(a.Modified, b.Modified), cmp.Compare(a.Key, b.Key)) })
	return s.ledger.add(ctx, files)
}

// versionOf leaves out the quotes, which some stores have in one answer and not in the other.
func versionOf(o objstore.Info) string { return strings.Trim(o.Version, `"`) }

// list enters all new files below the prefix; a mere look takes the first of them.
func (s *Source) list(ctx context.Context) error {
	if err := s.ledger.catchUp(ctx); err != nil {
		return err
	}
	var fresh []objstore.Info
	err := s.store.List(ctx, s.prefix, func(o objstore.Info) error {
		if s.isNew(o.Key) {
			fresh = append(fresh, o)
		}
		if !s.ledger.kept() && len(fresh) == maxEntryFiles {
			return errEnough
		}
		return nil
	})
	if err != nil && !errors.Is(err, errEnough) {
		return err
	}
	return s.enter(ctx, fresh)
}

// listIfDue lists when the time for it has come, and returns how long it is until the next one.
func (s *Source) listIfDue(ctx context.Context) (time.Duration, error) {
	s.mu.Lock()
	left := time.Until(s.nextList)
	s.mu.Unlock()
	if left > 0 {
		return left, nil
	}
	if err := s.list(ctx); err != nil {
		return 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nextList = time.Now().Add(s.poll)
	return s.poll, nil
}

// listen enters the files of some notifications, or waits a moment for them. A message is
// deleted when its files are in the ledger; one that comes again finds them there.
func (s *Source) listen(ctx context.Context) error {
	messages, err := s.queue.receive(ctx)
	if err != nil || len(messages) == 0 {
		return err
	}
	var keys []string
	for _, m := range messages {
		keys = append(keys, createdKeys(m.body, s.bucket)...)
	}
	slices.Sort(keys)
	objects, err := s.describe(ctx, slices.DeleteFunc(slices.Compact(keys), func(key string) bool { return !s.isNew(key) }))
	if entered := s.enter(ctx, objects); err != nil || entered != nil {
		return cmp.Or(err, entered)
	}
	return s.queue.delete(ctx, messages)
}

// describe asks what files are like now, which a notification may no longer tell. One that is
// gone or cannot be asked for has no bytes.
func (s *Source) describe(ctx context.Context, keys []string) ([]objstore.Info, error) {
	objects := make([]objstore.Info, len(keys))
	var g safego.Group
	g.SetLimit(aheadFiles)
	for i, key := range keys {
		g.Start(func() (err error) {
			if objects[i], err = s.store.Head(ctx, key); errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrKey) {
				return nil
			}
			return err
		})
	}
	return objects, g.Wait()
}
