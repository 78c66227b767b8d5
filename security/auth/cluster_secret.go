package auth

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"net"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"
)

const (
	authHeader   = "authorization"
	bearerPrefix = "Bearer "
)

// clusterToken sends the cluster secret with every call.
type clusterToken string

var _ credentials.PerRPCCredentials = clusterToken("")

// ClusterToken returns call credentials that send the cluster secret, for
// grpc.WithPerRPCCredentials. An empty secret sends nothing.
func ClusterToken(secret string) credentials.PerRPCCredentials { return clusterToken(secret) }

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (t clusterToken) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	if t == "" {
		return nil, nil
	}
	return map[string]string{authHeader: bearerPrefix + string(t)}, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials. The
// secret may travel without TLS inside a private network; that is the
// operator's choice.
func (t clusterToken) RequireTransportSecurity() bool { return false }

// ServerOptions returns gRPC options that reject calls without the cluster secret before reading
// their messages. An authenticated connection releases its PreAuthLimiter slot.
func ServerOptions(secret string) []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.Creds(limiterCredentials{insecure.NewCredentials()}),
		grpc.ConnectionTimeout(PreAuthTimeout),
		grpc.MaxHeaderListSize(maxCallHeaderBytes),
		grpc.InTapHandle(func(ctx context.Context, _ *tap.Info) (context.Context, error) {
			if err := checkCall(ctx, secret); err != nil {
				return nil, err
			}
			if p, ok := peer.FromContext(ctx); ok {
				if g, ok := p.AuthInfo.(pendingConnInfo); ok {
					g.admit(connectionOwner{})
				}
			}
			return ctx, nil
		}),
	}
}

func checkCall(ctx context.Context, secret string) error {
	md, _ := metadata.FromIncomingContext(ctx)
	for _, v := range md.Get(authHeader) {
		if token, ok := strings.CutPrefix(v, bearerPrefix); ok && SecretEqual(token, secret) {
			return nil
		}
	}
	return status.Error(codes.Unauthenticated, "the cluster secret is missing or wrong")
}

// maxCallHeaderBytes limits the headers of a gRPC call. Nodes send only the secret and a few short values.
const maxCallHeaderBytes = 8 << 10

// limiterCredentials makes a connection's PreAuthLimiter slot available to its RPCs, so that the
// first authenticated RPC can release the slot.
type limiterCredentials struct {
	credentials.TransportCredentials
}

// pendingConnInfo is the AuthInfo of a pendingConn.
type pendingConnInfo struct {
	credentials.AuthInfo
	*pendingConn
}

// ServerHandshake implements credentials.TransportCredentials.
func (l limiterCredentials) ServerHandshake(c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := l.TransportCredentials.ServerHandshake(c)
	if pc, ok := c.(*pendingConn); ok && err == nil {
		info, pc.frames = pendingConnInfo{info, pc}, newFrameLimiter()
	}
	return conn, info, err
}

// SecretEqual compares secrets in constant time. An empty secret never matches.
func SecretEqual(a, b string) bool {
	if b == "" {
		return false
	}
	x, y := sha256.Sum256([]byte(a)), sha256.Sum256([]byte(b))
	return subtle.ConstantTimeCompare(x[:], y[:]) == 1
}
