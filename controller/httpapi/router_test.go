package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
)

// A read from a stalled upload times out. After a complete upload, the idle timeout must not cancel
// the request.
func TestStalledUpload(t *testing.T) {
	got := make(chan error, 2)
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, err := io.ReadAll(&idleTimeoutBody{ReadCloser: r.Body, conn: http.NewResponseController(w), timeout: 50 * time.Millisecond})
		got <- err
		time.Sleep(100 * time.Millisecond)
		got <- r.Context().Err()
	})
	srv := &httptest.Server{Listener: memnet.Listen(), Config: &http.Server{Handler: handler}}
	srv.Start()
	defer srv.Close()
	f := func(length int, fails bool) {
		t.Helper()
		conn, err := memnet.Dial(t.Context(), srv.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		fmt.Fprintf(conn, "PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\nabc", length)
		if err := <-got; fails != errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%d bytes: %v", length, err)
		}
		if err := <-got; !fails && err != nil {
			t.Errorf("the request was canceled after its body was read: %v", err)
		}
	}
	f(10, true)
	f(3, false)
}

// A user's reads take turns, and those that the client abandons while they wait never start.
func TestReadsOfOneUserTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := &Server{}
		srv.Mount(nil)
		var started atomic.Int64
		finish := make(chan struct{})
		route := &Route{Method: http.MethodGet, Handle: func(*http.Request) (any, error) {
			started.Add(1)
			<-finish
			return "done", nil
		}}
		ctx, abandon := context.WithCancel(t.Context())
		for range 100 {
			go srv.respond(route, httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
		}
		synctest.Wait()
		abandon()
		synctest.Wait()
		close(finish)
		if synctest.Wait(); started.Load() != concurrentReads {
			t.Errorf("%d handlers have started, want %d", started.Load(), concurrentReads)
		}
	})
}

func TestAbandonedRequestIsNotServed(t *testing.T) {
	ctx, abandon := context.WithCancel(t.Context())
	abandon()
	handler := (&Server{}).chargeRequest(&Route{}, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the handler ran") }))
	handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
}

func TestCanceledRequestReportsTheCause(t *testing.T) {
	ctx, abort := context.WithCancelCause(t.Context())
	route := &Route{Method: http.MethodPut, Handle: func(r *http.Request) (any, error) {
		abort(errors.New("out of memory"))
		return nil, r.Context().Err()
	}}
	_, err := (&Server{}).respond(route, httptest.NewRequestWithContext(ctx, http.MethodPut, "/", nil))
	if !errors.Is(err, api.ErrUnavailable) || !strings.Contains(err.Error(), "out of memory") {
		t.Errorf("got %v, want status 503 with the cause", err)
	}
}

// A response stays in memory until the client has read it, so the router must also charge one that its handler has encoded.
func TestResponsesAreCharged(t *testing.T) {
	text := strings.Repeat("a", 2<<20)
	for _, response := range []any{text, json.RawMessage(`"` + text + `"`)} {
		srv := &Server{Memory: resource.NewPool(1 << 20)}
		route := &Route{Method: http.MethodGet, Handle: func(*http.Request) (any, error) { return response, nil }}
		w := httptest.NewRecorder()
		srv.chargeRequest(route, srv.handler(route)).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
		if w.Code != http.StatusServiceUnavailable || srv.Memory.Used() != 0 {
			t.Errorf("%T: status %d, and %d bytes are still charged", response, w.Code, srv.Memory.Used())
		}
	}
}

func TestErrorsDoNotGrowWithRequests(t *testing.T) {
	w := httptest.NewRecorder()
	WriteError(w, api.Errorf(http.StatusNotFound, "path %s not found", strings.Repeat("<", 65_000)))
	if w.Code != http.StatusNotFound || w.Body.Len() > 32<<10 {
		t.Errorf("status %d with %d bytes", w.Code, w.Body.Len())
	}
}

func TestLongErrorIsCompleteIfItCanBeCharged(t *testing.T) {
	message := strings.Repeat("a", 1<<20)
	for poolBytes, wantComplete := range map[int64]bool{1 << 20: false, 64 << 20: true} {
		srv := &Server{Memory: resource.NewPool(poolBytes)}
		route := &Route{Method: http.MethodGet, Handle: func(*http.Request) (any, error) { return nil, api.Errorf(http.StatusBadRequest, "%s", message) }}
		w := httptest.NewRecorder()
		srv.chargeRequest(route, srv.handler(route)).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
		if w.Code != http.StatusBadRequest || strings.Contains(w.Body.String(), message) != wantComplete {
			t.Errorf("a pool of %d bytes: status %d with %d bytes", poolBytes, w.Code, w.Body.Len())
		}
	}
}
