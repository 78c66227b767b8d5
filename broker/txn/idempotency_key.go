package txn

import (
	"context"
	"errors"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// ErrDuplicateRequest reports that nothing was written because the same request is already committed.
var ErrDuplicateRequest = errors.New("duplicate request: an earlier attempt is already committed")

// CommitOnce runs write and commits its changes to a table together with an idempotency key. digest
// is a hash of the request. If the key has already been committed, CommitOnce returns
// ErrDuplicateRequest, or an error with the code TokenReused if the earlier request had a different
// digest. No transaction may be open.
func (tx *Txn) CommitOnce(ctx context.Context, table uint32, key, digest []byte, write func() error) error {
	written := false
	err := tx.Atomically(ctx, func() error {
		if err := write(); err != nil {
			return err
		}
		err := tx.Apply(ctx, Change{Table: table, Request: &pb.RequestKey{Key: key, Digest: digest}})
		written = err == nil
		return err
	})
	if _, unsent := errors.AsType[unsentError](err); written && !unsent {
		return err
	}
	// If this request is a retry and the first attempt succeeded, the write can fail before it
	// reaches the commit, for example with a unique violation. Look up the idempotency key, and
	// return the write's error only if the key was never committed.
	check := Change{Table: table, Request: &pb.RequestKey{Key: key, Digest: digest, CheckOnly: true}}
	checkErr := tx.Apply(ctx, check)
	if code := sqlerr.Code(checkErr); errors.Is(checkErr, ErrDuplicateRequest) || code == sqlerr.TokenReused || code == sqlerr.TransactionUnknown {
		return checkErr
	}
	return err
}
