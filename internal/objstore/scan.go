package objstore

import (
	"context"
	"errors"
)

// pageKeys is the number of keys that one request to S3 lists.
const pageKeys = 1000

var errSeek = errors.New("the listing continues at a later key")

// Scan is like Store.ListAfter, for a caller that needs few of many objects. If visit returns a key,
// Scan skips the objects up to and including that key, at a cost of at most two requests.
func Scan(ctx context.Context, store Store, prefix, after string, visit func(Info) (skipTo string)) error {
	for {
		skipped := 0
		err := store.ListAfter(ctx, prefix, after, func(info Info) error {
			if info.Key > after {
				after, skipped = visit(info), 0
			} else if skipped++; skipped == pageKeys {
				return errSeek
			}
			return nil
		})
		if !errors.Is(err, errSeek) {
			return err
		}
	}
}

// EndOf returns a key that follows every key in a directory, whose name ends with a slash.
func EndOf(dir string) string { return dir[:len(dir)-1] + string(rune('/'+1)) }
