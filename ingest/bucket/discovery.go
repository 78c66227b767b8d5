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

// isNew reports whether o is a complete file of the stream whose version is not yet in this server's
// copy of the ledger, the log of discovered files.
func (s *Source) isNew(o objstore.Info) bool {
	return s.matches(o.Key) && !s.ledger.has(versionName(o.Key, versionOf(o)))
}

// addToLedger appends files, oldest first. Empty files are skipped so that they can be added once
// they have content.
func (s *Source) addToLedger(ctx context.Context, objects []objstore.Info) error {
	var files []ledgerFile
	for _, o := range objects {
		if o.Bytes > 0 {
			files = append(files, ledgerFile{Key: o.Key, Version: versionOf(o), Bytes: o.Bytes, Modified: o.Modified.UnixMicro(), Overwrites: s.ledger.has(o.Key)})
		}
	}
	slices.SortFunc(files, func(a, b ledgerFile) int {
		return cmp.Or(cmp.Compare(a.Modified, b.Modified), cmp.Compare(a.Key, b.Key))
	})
	return s.ledger.add(ctx, files)
}

// versionOf returns the ETag without quotes, which some stores include inconsistently.
func versionOf(o objstore.Info) string { return strings.Trim(o.Version, `"`) }

// list lists the S3 prefix and appends all new files to the ledger. A source that was opened only
// for a preview has no persistent ledger, and stops after maxEntryFiles files.
func (s *Source) list(ctx context.Context) error {
	if err := s.ledger.catchUp(ctx); err != nil {
		return err
	}
	var fresh []objstore.Info
	err := s.store.List(ctx, s.prefix, func(o objstore.Info) error {
		if s.isNew(o) {
			fresh = append(fresh, o)
		}
		if !s.ledger.persistent() && len(fresh) == maxEntryFiles {
			return errStopListing
		}
		return nil
	})
	if err != nil && !errors.Is(err, errStopListing) {
		return err
	}
	return s.addToLedger(ctx, fresh)
}

// listIfDue lists the bucket if the poll interval has elapsed, and returns the time until the next
// listing.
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

// pollQueue waits briefly for notifications and adds their files to the ledger. Messages are
// deleted only afterwards; the ledger deduplicates redeliveries.
func (s *Source) pollQueue(ctx context.Context) error {
	messages, err := s.queue.receive(ctx)
	if err != nil || len(messages) == 0 {
		return err
	}
	var keys []string
	for _, m := range messages {
		keys = append(keys, createdKeys(m.body, s.bucket)...)
	}
	slices.Sort(keys)
	objects, err := s.describe(ctx, slices.DeleteFunc(slices.Compact(keys), func(key string) bool { return !s.matches(key) }))
	if entered := s.addToLedger(ctx, objects); err != nil || entered != nil {
		return cmp.Or(err, entered)
	}
	return s.queue.delete(ctx, messages)
}

// describe fetches current object metadata, because notifications can be stale. Missing objects and
// invalid keys get size 0.
func (s *Source) describe(ctx context.Context, keys []string) ([]objstore.Info, error) {
	objects := make([]objstore.Info, len(keys))
	var g safego.Group
	g.SetLimit(prefetchFiles)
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
