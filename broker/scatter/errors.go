package scatter

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
)

// errStale means that a leaf's route is out of date, for example because a segment no longer
// exists.
var errStale = errors.New("the table's segments changed during the query")

// missingSegments is implemented by errors that name segments which a server
// lacks.
type missingSegments interface{ MissingSegments() []string }

// behindPartition is implemented by errors that can report a lagging replica. Behind describes the
// partition in which the replica has not yet ingested rows that earlier queries saw. It returns ""
// if the error has another cause.
type behindPartition interface{ Behind() string }

// unserved is an error that lists segments for which no server is known.
type unserved []string

func (u unserved) Error() string             { return unavailable(u).Error() }
func (u unserved) MissingSegments() []string { return u }

const partialHint = "Use SET allow_partial = on to get a partial result from the available segments."

// unavailable returns the client error for unreadable segments.
func unavailable(names []string) error {
	return sqlerr.New(sqlerr.IOError, "%d segments are not available: %s", len(names), abbreviate(names)).WithHint(partialHint)
}

// abbreviate joins up to five names.
func abbreviate(names []string) string {
	shown := names[:min(len(names), 5)]
	text := strings.Join(shown, ", ")
	if len(names) > len(shown) {
		text += fmt.Sprintf(" and %d more", len(names)-len(shown))
	}
	return text
}

// wrapServerError turns a transport error into a connection failure that names the server.
func wrapServerError(ctx context.Context, instance string, err error) error {
	var se *sqlerr.Error
	var miss missingSegments
	if errors.As(err, &se) || errors.As(err, &miss) || ctx.Err() != nil {
		return err
	}
	return sqlerr.New(sqlerr.ConnectionFailure, "server %s: %w", instance, err)
}

// explainOutOfMemory wraps rel.ErrTooManyGroups in the out-of-memory error of a fragment that finalizes groups.
// It returns other errors unchanged.
func explainOutOfMemory(f *plan.Fragment, err error) error {
	told, ok := errors.AsType[*sqlerr.Error](err)
	if !ok || told.Code != sqlerr.OutOfMemory || f.Pushdown == nil || len(f.Leaf.GroupBy) == 0 {
		return err
	}
	explained := *told
	explained.Err = errors.Join(told.Err, rel.ErrTooManyGroups)
	return &explained
}

// isOutage reports whether err is caused by an unavailable server or segment rather than by the
// query.
func isOutage(err error) bool {
	var miss missingSegments
	if errors.As(err, &miss) {
		return true
	}
	switch sqlerr.Code(err) {
	case sqlerr.ConnectionFailure, sqlerr.IOError, sqlerr.DataCorrupted:
		return true
	}
	return false
}

// isReplicaSpecific reports whether err would recur on the same server but perhaps not on another
// replica: an unsupported fragment or an internal error.
func isReplicaSpecific(err error) bool {
	var refused *unsupportedFragmentError
	return errors.As(err, &refused) || !isOutage(err) && sqlerr.Code(err) == sqlerr.InternalError
}

// outage converts the last error from the servers of unavailable segments into the error for the
// client.
func outage(err error) error {
	var behind behindPartition
	if errors.As(err, &behind) && behind.Behind() != "" {
		return sqlerr.New(sqlerr.IOError, "%s", behind.Behind()).WithHint(partialHint)
	}
	var miss missingSegments
	if errors.As(err, &miss) {
		return unavailable(miss.MissingSegments())
	}
	return err
}

// timeoutError returns a statement timeout that names the servers still outstanding.
func timeoutError(instances []string) error {
	return sqlerr.New(sqlerr.QueryCanceled, "canceling statement due to statement timeout").
		WithDetail("Still waiting for a complete response from %s.", abbreviate(instances))
}
