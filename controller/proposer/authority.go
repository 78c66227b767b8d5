package proposer

import (
	"context"
	"net/http"

	"github.com/alluviumdb/alluvium/api"
)

type authorityKey struct{}

// WithAuthority returns a context for the commands of a request. check reports whether the local state still
// authorizes the request. Propose calls it before each attempt.
func WithAuthority(ctx context.Context, check func() error) context.Context {
	return context.WithValue(ctx, authorityKey{}, check)
}

// RecheckAuthority runs the check of WithAuthority, if ctx has one, on the local state.
func RecheckAuthority(ctx context.Context) error {
	if check, ok := ctx.Value(authorityKey{}).(func() error); ok {
		return check()
	}
	return nil
}

// ForCleanup returns a context for the commands that undo a failed request. They must be proposed even if the request
// has been canceled or has lost its authority.
func ForCleanup(ctx context.Context) context.Context {
	return context.WithValue(context.WithoutCancel(ctx), authorityKey{}, nil)
}

// checkAuthority runs the check of WithAuthority on the leader's state. The leader does not authorize the commands that
// it is forwarded, and this controller may have been cut off from it when it accepted the request.
//
// uncertain is true if an earlier attempt may have committed. That attempt can itself have ended the authority, as a
// change of the user's own password does.
func (p *Proposer) checkAuthority(ctx context.Context, uncertain bool) error {
	check, ok := ctx.Value(authorityKey{}).(func() error)
	if !ok {
		return nil
	}
	if !p.IsLeader() {
		if err := p.CatchUp(ctx); err != nil {
			return err
		}
	}
	err := check()
	if err != nil && uncertain {
		return api.Errorf(http.StatusInternalServerError, "could not confirm whether the change was applied, and cannot send it again: %v", err)
	}
	return err
}
