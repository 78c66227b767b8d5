package obs

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// LogPanic logs a recovered panic and its stack under a random ID. It returns an error message for
// the client that contains the ID but no details of the panic.
func LogPanic(log *slog.Logger, where string, panicked any) string {
	raw := make([]byte, 6)
	rand.Read(raw) // crypto/rand.Read never fails
	id := hex.EncodeToString(raw)
	log.Error("internal error", "id", id, "where", where, "panic", fmt.Sprint(panicked), "stack", string(debug.Stack()))
	return "internal error " + id + "; see the log of this process for details"
}

// Recover is middleware that converts panics to HTTP 500 responses.
func Recover(next http.Handler, log *slog.Logger) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			p := recover()
			if p == nil {
				return
			}
			if p == http.ErrAbortHandler { //nolint:errorlint // net/http compares it like this
				panic(p)
			}
			text := LogPanic(log, r.Method+" "+r.URL.Path, p)
			// Do not reuse the connection, because the handler may have written a partial response.
			w.Header().Set("Connection", "close")
			writeJSON(w, http.StatusInternalServerError, map[string]any{"code": http.StatusInternalServerError, "error": text})
		}()
		next.ServeHTTP(w, r)
	})
}

// RecoverCalls returns gRPC options that convert handler panics to Internal errors.
func RecoverCalls(log *slog.Logger) []grpc.ServerOption {
	caught := func(method string, err *error) {
		if p := recover(); p != nil {
			*err = status.Error(codes.Internal, LogPanic(log, method, p))
		}
	}
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, h grpc.UnaryHandler) (res any, err error) {
			defer caught(info.FullMethod, &err)
			return h(ctx, req)
		}),
		grpc.ChainStreamInterceptor(func(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, h grpc.StreamHandler) (err error) {
			defer caught(info.FullMethod, &err)
			return h(srv, ss)
		}),
	}
}
