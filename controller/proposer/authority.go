package proposer

import "context"

type authorityKey struct{}

// WithAuthority returns a context for the commands of a request. check reports whether the local state still
// authorizes the request. Propose calls it before each attempt.
func WithAuthority(ctx context.Context, check func() error) context.Context {
	return context.WithValue(ctx, authorityKey{}, check)
}

// checkAuthority runs the check of WithAuthority on the leader's state. The leader does not authorize the commands that
// it is forwarded, and this controller may have been cut off from it when it accepted the request.
func (p *Proposer) checkAuthority(ctx context.Context) error {
	check, ok := ctx.Value(authorityKey{}).(func() error)
	if !ok {
		return nil
	}
	if !p.IsLeader() {
		if err := p.CatchUp(ctx); err != nil {
			return err
		}
	}
	return check()
}
