package httpapi

import (
	"context"
	"net/http"
	"time"
)

// A client sets LatestHeader to LatestValue to request a linearizable read. Otherwise a controller
// responds from its local state, which may be stale, for example during a network partition.
const (
	LatestHeader = "Alluvium-Read"
	LatestValue  = "latest"
)

// catchUpForRead catches up with the leader if the request asks for a linearizable read. It also does for a route
// that returns rows, which a revoked user must not get from a controller that is cut off.
func (ro *router) catchUpForRead(rt *Route, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(LatestHeader) == LatestValue || exposesRows[rt.Path] {
			if err := ro.srv.Cluster.CatchUp(r.Context()); err != nil {
				WriteError(w, err)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// catchUpTimeout limits how long a follower waits to catch up with the leader before it handles a
// mutating request.
const catchUpTimeout = time.Second

// catchUpForWrite catches up with the leader before a mutating request, so that a stale follower
// does not reject a valid change. If there is no leader, the request proceeds anyway, because it
// may be the one that repairs the cluster.
func (ro *router) catchUpForWrite(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if srv := ro.srv; srv.Cluster.Node != nil && !srv.Cluster.IsLeader() {
			ctx, cancel := context.WithTimeout(r.Context(), catchUpTimeout)
			if index, err := srv.Cluster.LatestIndex(ctx); err == nil {
				srv.Cluster.Node.WaitIndex(ctx, index) // best effort: the request proceeds after a timeout
			}
			cancel()
		}
		next.ServeHTTP(w, r)
	})
}
