package auth

import "context"

type capturedUserKey struct{}

// CaptureUser returns a context in which a Gate stores the authenticated name in *user, so that
// outer middleware can attribute a later rejection.
func CaptureUser(ctx context.Context, user *string) context.Context {
	return context.WithValue(ctx, capturedUserKey{}, user)
}

func storeCapturedUser(ctx context.Context, l *Login) {
	if user, ok := ctx.Value(capturedUserKey{}).(*string); ok {
		*user = l.Principal.User
	}
}
